package edge

import (
	"errors"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/transient"
	"github.com/warrenmq/warren/internal/broker/consume"
	"github.com/warrenmq/warren/internal/inflight"
)

// homeRig returns an edge with access to transient queue 1. The test can declare the queue's host process dead.
func homeRig(t *testing.T) (e *Edge, log *transient.Log, home Target, gone *atomic.Bool) {
	l := &local{}
	log = transient.NewLog(1<<30, func(touched []queue.ID) {
		if e, _, ok := l.Engine(0); ok {
			e.Applied(touched)
		}
	})
	t.Cleanup(l.lead(log, leader.Config{}))
	e, home, gone = newEdge(t, l), Target{Home: "self", Epoch: 2}, new(atomic.Bool)
	e.cfg.HomeAlive = func(leader.EdgeID) bool { return !gone.Load() }
	e.cfg.Locate = func(queue.ID) (Target, bool) { return home, true }
	must(t, e.Configure(t.Context(), 1, queue.Settings{Name: "q"}))
	return e, log, home, gone
}

func publishTo(t *testing.T, s *session, to confirm.Listener, tag uint64) {
	t.Helper()
	m := queue.Message{Body: []byte("m"), TTL: queue.NoTTL}
	must(t, s.add(t.Context(), []queue.ID{1}, 0, &m, confirm.Receipt{Confirms: to, Tag: tag}))
}

// The session and attachment for a dead process are freed, even if callers still refer to them. If the process turns out to be alive, the
// edge creates a new session and attachment.
func TestEdgeFreesItsTransientQueueSessionsWhenTheHostNodeDies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, log, home, gone := homeRig(t)
		synctest.Wait() // until Run has started its own goroutines
		before := runtime.NumGoroutine()
		o, h := &confirmRecorder{results: make(map[uint64]error)}, &hold{}
		s, err := e.session(home)
		if err != nil {
			t.Fatal(err)
		}
		publishTo(t, s, o, 0)
		if _, err = e.Consume(t.Context(), 1, leader.Consumer{Messages: -1, Bytes: 1 << 20}, inflight.Unlimited, h); err != nil {
			t.Fatal(err)
		}
		a, err := e.attachment(home)
		if err != nil {
			t.Fatal(err)
		}
		wantBodies(t, "while the home node is alive", h.take(), "m")

		gone.Store(true)
		time.Sleep(2 * followEvery)
		synctest.Wait()
		if len(e.sessions)+len(e.attachments) > 0 {
			t.Errorf("%d sessions and %d attachments are left", len(e.sessions), len(e.attachments))
		}
		if n := runtime.NumGoroutine(); n > before {
			t.Errorf("%d goroutines more than before", n-before)
		}
		if !errors.Is(h.cancelled, leader.ErrNoQueue) {
			t.Errorf("the consumer was told %v", h.cancelled)
		}
		publishTo(t, s, o, 1)
		time.Sleep(time.Second)
		wantOutcomes(t, "to a deleted queue", o, "ack", "ack")
		if err := a.add(&subscription{a: a, id: 9, queue: 1, sink: consume.SinkOf(h), state: subscribing}); !errors.Is(err, leader.ErrNoQueue) {
			t.Errorf("a consumer of a deleted queue: %v", err)
		}

		gone.Store(false)
		m := queue.Message{Body: []byte("n"), TTL: queue.NoTTL}
		must(t, e.Publish(t.Context(), []queue.ID{1}, &m, confirm.Receipt{Confirms: o, Tag: 2}))
		time.Sleep(time.Second)
		wantOutcomes(t, "after the home node returned", o, "ack", "ack", "ack")
		log.Locked(func(s *queue.State) {
			if n := s.Queue(1).Messages(); n != 2 {
				t.Errorf("%d messages in the queue, want 2: the first and the last", n)
			}
		})
	})
}

// Ending a session unblocks any publisher waiting for the session's budget.
func TestBlockedPublisherIsReleasedWhenItsSessionEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, _, home, gone := homeRig(t)
		e.cfg.UnconfirmedBytes = 100
		l := e.cfg.Local.(*local)
		engine, _, _ := l.Engine(0)
		l.set(nil) // the home node does not respond
		s, err := e.session(home)
		if err != nil {
			t.Fatal(err)
		}
		o, done := &confirmRecorder{results: make(map[uint64]error)}, make(chan struct{})
		go func() {
			defer close(done)
			for tag := range uint64(5) {
				publishTo(t, s, o, tag)
			}
		}()
		time.Sleep(time.Second)
		wantOutcomes(t, "while the leader does not respond", o, "", "", "", "", "")
		gone.Store(true)
		time.Sleep(time.Second)
		<-done
		wantOutcomes(t, "at the end", o, "ack", "ack", "ack", "ack", "ack")
		if n := s.unconfirmed.taken(); n != 0 {
			t.Errorf("%d bytes are kept", n)
		}
		l.set(engine)
	})
}

// A queue's Target is not cached if the queue is deleted during the lookup. A reset of the definitions clears the cache.
func TestLocationsOfDeletedQueuesAreNotCached(t *testing.T) {
	e := newEdge(t, &local{})
	e.cfg.Locate = func(id queue.ID) (Target, bool) {
		if id == 2 {
			e.Forget(id) // simulate a deletion right after the lookup
		}
		return Target{Home: "other", Epoch: 1}, true
	}
	for id := range queue.ID(3) {
		if _, ok := e.target(id + 1); !ok {
			t.Errorf("queue %d is not found", id+1)
		}
	}
	if _, kept := e.targets[2]; kept || len(e.targets) != 2 {
		t.Errorf("kept: %v", e.targets)
	}
	e.ForgetAll()
	if len(e.targets) != 0 {
		t.Errorf("still cached after a reset: %v", e.targets)
	}
}
