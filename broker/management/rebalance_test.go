package management

import (
	"context"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/topology"
)

// fakeBalancer returns a fixed assignment and moves no leader.
type fakeBalancer struct {
	targets   map[uint64]string
	loads     map[uint64]GroupLoad
	transfers int
}

func (b *fakeBalancer) SpreadLeaders(_ context.Context, loads map[uint64]GroupLoad) (map[uint64]string, error) {
	b.loads = loads
	return b.targets, nil
}
func (b *fakeBalancer) Transfer(uint64, string)  { b.transfers++ }
func (b *fakeBalancer) Ineligible(string) string { return "" }

// rebalanceWorld returns a fixture with a classic queue, a quorum queue and a stream in group 7. Node n1 leads the group.
func rebalanceWorld(t *testing.T) *world {
	w := newWorld(t)
	for _, kind := range []string{"classic", "quorum", "stream"} {
		q := topology.Queue{VHost: "/", Name: "q." + kind, Durable: true, Group: 7, Arguments: map[string]any{"x-queue-type": kind}}
		if _, err := w.top.Apply(topology.DeclareQueue{Queue: q}); err != nil {
			t.Fatal(err)
		}
	}
	w.groups = []GroupPlan{{ID: 7, Replicas: []string{"n1"}, Preferred: "n1"}}
	w.sight = LocalView{Node: "n1", Groups: []GroupMember{{Group: 7, Leading: true}}}
	w.balancer.targets = map[uint64]string{7: "n1"}
	return w
}

func TestRebalanceCanBeLimitedByQueueTypeAndNamePatterns(t *testing.T) {
	for body, selected := range map[string]int{
		`{}`: 3, `{"type":"all","vhost_pattern":".*","queue_pattern":".*"}`: 3, `{"type":"stream"}`: 1,
		`{"queue_pattern":"classic|quorum"}`: 2, `{"type":"quorum","queue_pattern":"classic"}`: 0, `{"vhost_pattern":"^other$"}`: 0,
	} {
		w := rebalanceWorld(t)
		code, answer := w.do("POST /api/warren/rebalance " + body)
		if want := map[uint64]GroupLoad{7: {selected, "n1"}}; code != 200 || !strings.Contains(answer, `"complete":true`) || !reflect.DeepEqual(w.balancer.loads, want) {
			t.Errorf("%s: %d %s with loads %v, want %v", body, code, answer, w.balancer.loads, want)
		}
		if unpinned := len(w.replicas.told) > 0; unpinned != (selected == 3) {
			t.Errorf("%s: unpinned all groups: %v", body, unpinned)
		}
	}
	for body, want := range map[string]string{`{"type":"some"}`: "not supported", `{"queue_pattern":"("}`: "queue_pattern: ", `{"vhost_pattern":1}`: "must be a string"} {
		if code, answer := rebalanceWorld(t).do("POST /api/warren/rebalance " + body); code != 400 || !strings.Contains(answer, want) {
			t.Errorf("%s: %d %s, want 400 with %q", body, code, answer, want)
		}
	}
}

func TestRebalanceReportsPendingTransfers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := rebalanceWorld(t)
		w.server.cfg.Timeout = 10 * time.Second // each request polls until it runs out of time
		w.rewire()
		w.balancer.targets[7] = "n2"
		want := `"pending":[{"group":7,"queues":3,"leader":"n1","target":"n2","reason":"the group is still being copied to n2"}]`
		if code, answer := w.do("POST /api/warren/rebalance"); code != 200 || !strings.Contains(answer, want) || !strings.Contains(answer, `"complete":false`) {
			t.Errorf("%d %s, want 200 with %s", code, answer, want)
		}
		if got := w.warnings("POST /api/rebalance/queues {}"); !strings.Contains(got, "group 7: the group is still being copied to n2") {
			t.Errorf("warnings of the RabbitMQ route: %q", got)
		}
		if w.balancer.transfers < 10 {
			t.Errorf("the transfer was requested %d times", w.balancer.transfers)
		}
		w.balancer.targets, w.sight = nil, LocalView{Node: "n1"}
		if got := w.warnings("POST /api/rebalance/queues {}"); !strings.Contains(got, "the group has no leader") {
			t.Errorf("warnings without a leader: %q", got)
		}
		w.elsewhere = func() error { return leader.ErrUnavailable }
		if code, answer := w.do("POST /api/rebalance/queues"); code != 503 {
			t.Errorf("without a majority: %d %s", code, answer)
		}
	})
}
