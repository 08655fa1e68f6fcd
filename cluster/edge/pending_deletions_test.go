package edge

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/transient"
)

// defined is the set of queues in the definitions.
type defined struct {
	mu   sync.Mutex
	gone []queue.ID
}

func (d *defined) locate(id queue.ID) (Target, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return Target{Group: 1}, !slices.Contains(d.gone, id)
}

func (d *defined) delete(id queue.ID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.gone = append(d.gone, id)
}

// confirmRecorder records the confirms that publishers receive.
type confirmRecorder struct {
	mu      sync.Mutex
	results map[uint64]error
}

func (o *confirmRecorder) Confirmed(tags []uint64, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, tag := range tags {
		o.results[tag] = err
	}
}

// of returns the outcome of a message: "ack", "nack", or "" if there is none yet.
func (o *confirmRecorder) of(tag uint64) string {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch err, ok := o.results[tag]; {
	case !ok:
		return ""
	case err == nil:
		return "ack"
	case errors.Is(err, ErrRefused):
		return "nack"
	default:
		return err.Error()
	}
}

// deletionRig returns an edge with three queues: 1 is normal, 2 is sealed, and 3 is full.
func deletionRig(t *testing.T) (*Edge, *defined, *confirmRecorder) {
	l, d := &local{}, &defined{}
	log := transient.NewLog(1<<30, func([]queue.ID) {})
	t.Cleanup(l.lead(log, leader.Config{}))
	e := newEdge(t, l)
	e.cfg.Locate = d.locate
	for id := range queue.ID(3) {
		s := queue.Settings{Name: "q"}
		if id == 2 {
			s.MaxLength, s.Overflow = queue.Limit{Set: true}, queue.RejectPublish
		}
		must(t, e.Configure(t.Context(), id+1, s))
	}
	if _, err := e.Seal(t.Context(), 2, false, false); err != nil {
		t.Fatal(err)
	}
	o := &confirmRecorder{results: make(map[uint64]error)}
	for i, to := range [][]queue.ID{{1}, {2}, {1, 2}, {2, 3}} {
		m := queue.Message{Body: []byte("m"), TTL: queue.NoTTL}
		must(t, e.Publish(t.Context(), to, &m, confirm.Receipt{Confirms: o, Tag: uint64(i)}))
	}
	time.Sleep(time.Second)
	wantOutcomes(t, "while the queue is being deleted", o, "ack", "", "", "nack")
	return e, d, o
}

func wantOutcomes(t *testing.T, when string, o *confirmRecorder, want ...string) {
	t.Helper()
	for tag, w := range want {
		if got := o.of(uint64(tag)); got != w {
			t.Errorf("%s, message %d: %q, want %q", when, tag, got, w)
		}
	}
}

// If a message is published during a queue's deletion, it is confirmed once the queue is gone (compatibility row I4).
func TestI4PublishToAQueueBeingDeletedIsConfirmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, d, o := deletionRig(t)
		d.delete(2)
		e.Forget(2)
		synctest.Wait() // the edge's periodic check may be delivering the confirms
		wantOutcomes(t, "at its end", o, "ack", "ack", "ack", "nack")
		m := queue.Message{Body: []byte("late"), TTL: queue.NoTTL}
		e.mu.Lock()
		e.targets[2] = Target{Group: 1} // simulate a message that is routed before the deletion but published after it
		e.mu.Unlock()
		must(t, e.Publish(t.Context(), []queue.ID{2}, &m, confirm.Receipt{Confirms: o, Tag: 9}))
		time.Sleep(time.Second)
		if got := o.of(9); got != "ack" {
			t.Errorf("after its end: %q, want ack", got)
		}
		if n := e.deletions.count + len(e.deletions.queues); n != 0 {
			t.Errorf("%d things are kept", n)
		}
	})
}

// A lagging node receives the definitions as a snapshot, so it is not notified of each deleted queue.
func TestDeletionIsDetectedWithoutANotification(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, d, o := deletionRig(t)
		d.delete(2)
		time.Sleep(2 * followEvery)
		wantOutcomes(t, "at its end", o, "ack", "ack", "ack", "nack")
	})
}

// If the deletion never completes, the messages are not confirmed.
func TestPublishIsNackedIfTheDeletionDoesNotComplete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, _, o := deletionRig(t)
		time.Sleep(deletionTimeout + 2*followEvery)
		wantOutcomes(t, "when it stays", o, "ack", "nack", "nack", "nack")
		if n := e.deletions.count + len(e.deletions.queues); n != 0 {
			t.Errorf("%d things are kept", n)
		}
	})
}

// Nacks reach their publishers even if the batch also has messages from channels without confirm mode.
func TestNackReachesItsPublisherEvenIfOnlyPartOfTheBatchUsesConfirms(t *testing.T) {
	o := &confirmRecorder{results: make(map[uint64]error)}
	complete([]confirm.Receipt{{}, {Confirms: o, Tag: 1}}, []int{0, 1}, nil)
	wantOutcomes(t, "both refused", o, "", "nack")
}
