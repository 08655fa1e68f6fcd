package definitions

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/topology"
)

// watchedStore records what a client could see of the super stream "s" after each command.
type watchedStore struct {
	store
	seen []int // numbers of partitions
}

func (s *watchedStore) Apply(_ context.Context, c topology.Command) (topology.Result, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if declare, ok := c.(topology.DeclareQueue); ok {
		declare.Queue.Group = 1
		c = declare
	}
	r, err := s.top.Apply(c)
	if s.top.Exchange("/", "s") != nil {
		partitions := 0
		for b := range s.top.EachBindingFrom("/", "s") {
			if strings.HasPrefix(b.Destination, "s-") {
				partitions++
			}
		}
		s.seen = slices.Compact(append(s.seen, partitions))
	}
	return r, err
}

// importSuperStream imports the super stream "s" with an ordinary queue and a source exchange. A failure is in the report.
func (s *watchedStore) importSuperStream(t *testing.T, streams, partitions int) ImportReport {
	queues := `{"name":"q"}`
	bindings := `{"source":"s","destination":"q","destination_type":"queue"},{"source":"amq.topic","destination":"s","destination_type":"exchange"}`
	for i := range streams {
		queues += fmt.Sprintf(`,{"name":"s-%d","arguments":{"x-queue-type":"stream"}}`, i)
	}
	for i := range partitions {
		bindings += fmt.Sprintf(`,{"source":"s","destination":"s-%d","destination_type":"queue","routing_key":"%[1]d",
			"arguments":{"x-stream-partition-order":%[1]d}}`, i)
	}
	cfg := config(&s.store, "/")
	cfg.Topology = s
	report, err := Import(t.Context(), cfg, fmt.Appendf(nil, `{"exchanges":[{"name":"s","type":"direct"}],"queues":[%s],"bindings":[%s]}`, queues, bindings))
	if (err != nil) != (report.FailedCount > 0) {
		t.Fatalf("%d entries failed, and the error is %v", report.FailedCount, err)
	}
	return report
}

func TestASuperStreamIsImportedWhole(t *testing.T) {
	s := &watchedStore{store: store{top: topology.New()}}
	report := s.importSuperStream(t, 2, 3)
	if s.seen != nil || report.FailedCount != 6 || !strings.Contains(fmt.Sprint(report.Failed), "no queue 's-2'") {
		t.Errorf("without one of the streams, clients see %v partitions, and these entries fail: %v", s.seen, report.Failed)
	}
	for _, n := range []int{3, 3, 6} {
		if report := s.importSuperStream(t, n, n); report.FailedCount > 0 || report.Accepted != 4+2*n {
			t.Errorf("%d partitions: %+v", n, report)
		}
	}
	if report := s.importSuperStream(t, 7, 8); report.FailedCount != 2 {
		t.Errorf("failed entries: %v, want only the two new bindings", report.Failed)
	}
	if !slices.Equal(s.seen, []int{3, 6}) {
		t.Errorf("clients see %v partitions, want 3 and then 6", s.seen)
	}
}

func TestASuperStreamIsImportedStepByStepBelowLevel5(t *testing.T) {
	s := &watchedStore{store: store{top: topology.New()}}
	s.top.SetLevel(level.Fourth)
	if report := s.importSuperStream(t, 2, 2); report.FailedCount > 0 || !slices.Equal(s.seen, []int{0, 1, 2}) {
		t.Errorf("clients see %v partitions, and these entries fail: %v", s.seen, report.Failed)
	}
}
