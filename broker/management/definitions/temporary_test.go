package definitions

import (
	"context"
	"errors"
	"sync"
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

// cleaningStore has an object that awaits cleanup. As in the cluster, a command waits until the cleanup has run.
type cleaningStore struct {
	*store
	cleanup func()
}

func (s cleaningStore) Apply(ctx context.Context, c topology.Command) (topology.Result, error) {
	s.cleanup()
	return s.store.Apply(ctx, c)
}

func TestImportRecreatesAnObjectThatAwaitsCleanup(t *testing.T) {
	exchange, queue := topology.DeleteExchange{VHost: "/", Name: "x"}, topology.DeleteQueue{VHost: "/", Name: "x"}
	for file, cleanup := range map[string]topology.Command{
		`{"exchanges":[{"name":"x","durable":false}]}`:    exchange,
		`{"exchanges":[{"name":"x","auto_delete":true}]}`: exchange,
		`{"queues":[{"name":"x","durable":false}]}`:       queue,
		`{"queues":[{"name":"x","auto_delete":true}]}`:    queue,
	} {
		s := &store{top: topology.New()}
		cfg := config(s, "/")
		if _, err := Import(t.Context(), cfg, []byte(file)); err != nil {
			t.Fatal(err)
		}
		clean := sync.OnceFunc(func() {
			if _, err := s.Apply(t.Context(), cleanup); err != nil {
				t.Error(err)
			}
		})
		cfg.Topology = cleaningStore{s, clean}
		report, err := Import(t.Context(), cfg, []byte(file))
		clean()
		if err != nil || len(report.Warnings) > 0 || (s.top.Exchange("/", "x") == nil && s.top.Queue("/", "x") == nil) {
			t.Errorf("%s: the object is missing, or the import reported %v and %q", file, err, report.Warnings)
		}
	}
}

func TestImportLeavesALiveTransientExchangeUnchanged(t *testing.T) {
	s := &store{top: topology.New()}
	importAs := func(kind string) ImportReport {
		report, _ := Import(t.Context(), config(s, "/"), []byte(`{"exchanges":[{"name":"x","durable":false,"type":"`+kind+`"}]}`))
		return report
	}
	importAs("fanout")
	existing := s.top.Exchange("/", "x")
	for kind, warnings := range map[string][]string{"fanout": nil, "topic": {"left unchanged"}, "x-unknown": {"left unchanged"}} {
		report := importAs(kind)
		wantNotes(t, report.Failed)
		wantNotes(t, report.Warnings, warnings...)
		if existing == nil || s.top.Exchange("/", "x") != existing {
			t.Errorf("%s: the exchange was replaced", kind)
		}
	}
	s.err = errors.New("no response")
	wantNotes(t, importAs("fanout").Failed, "still exists: no response")
}
