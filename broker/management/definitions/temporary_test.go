package definitions

import (
	"context"
	"errors"
	"testing"

	"github.com/warrenmq/warren/broker/topology"
)

const (
	replyQueue   = `"queues":[{"name":"reply","durable":false,"auto_delete":true}]`
	replyBinding = `"bindings":[{"source":"amq.direct","destination":"reply","destination_type":"queue","routing_key":"k"}]`
)

// deletingStore has a bound temporary queue whose deletion is acknowledged but not committed. Any command commits the deletion first.
type deletingStore struct {
	*store
	deleted *topology.Queue
}

// newDeletingStore returns a deletingStore. If the deletion is not announced to this node, the queue is in doubt.
func newDeletingStore(t *testing.T, announced bool) *deletingStore {
	t.Helper()
	s := &store{top: topology.New()}
	if _, err := Import(t.Context(), config(s, "/"), []byte("{"+replyQueue+","+replyBinding+"}")); err != nil {
		t.Fatal(err)
	}
	deleted := s.top.Queue("/", "reply")
	if announced {
		s.top.SetAnnouncedDeletions(equalTo(deleted.ID))
	}
	return &deletingStore{s, deleted}
}

func equalTo[T comparable](want T) func(T) bool { return func(got T) bool { return got == want } }

func (s *deletingStore) Apply(ctx context.Context, c topology.Command) (topology.Result, error) {
	if _, err := s.store.Apply(ctx, topology.DeleteQueue{VHost: "/", Name: "reply", ID: s.deleted.ID}); err != nil {
		return topology.Result{}, err
	}
	return s.store.Apply(ctx, c)
}

func (s *deletingStore) importFile(t *testing.T, file string) (ImportReport, error) {
	cfg := config(s.store, "/")
	cfg.Topology = s
	return Import(t.Context(), cfg, []byte(file))
}

func TestImportRecreatesADeletedTemporaryQueue(t *testing.T) {
	for _, announced := range []bool{true, false} {
		s := newDeletingStore(t, announced)
		if _, err := s.importFile(t, "{"+replyQueue+","+replyBinding+"}"); err != nil {
			t.Fatal(err)
		}
		if q := s.top.Queue("/", "reply"); q == nil || q.ID == s.deleted.ID || len(s.top.BindingsTo("/", "reply", false)) != 1 {
			t.Errorf("announced=%v: the import succeeded without creating the queue and its binding", announced)
		}
	}
}

func TestImportReportsABindingOfADeletedTemporaryQueue(t *testing.T) {
	for _, announced := range []bool{true, false} {
		report, err := newDeletingStore(t, announced).importFile(t, "{"+replyBinding+"}")
		if err == nil {
			t.Errorf("announced=%v: the import succeeded", announced)
		}
		wantNotes(t, report.Failed, "no queue 'reply'")
	}
}

func TestImportContinuesPastAnUnreachableTemporaryQueue(t *testing.T) {
	s := newDeletingStore(t, false)
	s.err = errors.New("no response")
	report, err := s.importFile(t, "{"+replyQueue+","+replyBinding+"}")
	if _, incomplete := errors.AsType[*ImportError](err); !incomplete {
		t.Errorf("got the error %v, want an ImportError", err)
	}
	wantNotes(t, report.Failed, "still exists: no response", "still exists: no response")
}

func TestQueueLimitOfAnImportIgnoresAnnouncedDeletions(t *testing.T) {
	s := newDeletingStore(t, true)
	limit := `{"parameters":[{"component":"vhost-limits","name":"limits","value":{"max-queues":1}}]}`
	if _, err := Import(t.Context(), config(s.store, "/"), []byte(limit)); err != nil {
		t.Fatal(err)
	}
	if _, err := s.importFile(t, `{"queues":[{"name":"q"}]}`); err != nil {
		t.Error(err)
	}
}

func TestImportLeavesALiveTemporaryQueueUnchanged(t *testing.T) {
	for _, existing := range []topology.Queue{{AutoDelete: true}, {Exclusive: true, Owner: "client"}} {
		existing.VHost, existing.Name = "/", "reply"
		s := &store{top: topology.New()}
		declared, err := s.Apply(t.Context(), topology.DeclareQueue{Queue: existing})
		if err != nil {
			t.Fatal(err)
		}
		binding := topology.Binding{VHost: "/", Source: "amq.direct", Destination: "reply", RoutingKey: "k"}
		if _, err := s.Apply(t.Context(), topology.Bind{Binding: binding, Connection: existing.Owner}); err != nil {
			t.Fatal(err)
		}
		file := `{"queues":[{"name":"reply","durable":false,"auto_delete":true,"paused":true}],` + replyBinding + "}"
		for range 2 {
			report, err := Import(t.Context(), config(s, "/"), []byte(file))
			if err != nil || s.top.Queue("/", "reply") != declared.Queue {
				t.Fatalf("exclusive=%v: the import changed the queue or failed: %v", existing.Exclusive, err)
			}
			if differs := len(report.Warnings) > 0; differs != existing.Exclusive {
				t.Errorf("exclusive=%v: got the warnings %q", existing.Exclusive, report.Warnings)
			}
		}
	}
}
