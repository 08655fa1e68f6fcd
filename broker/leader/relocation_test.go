package leader_test

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/transient"
)

// holdDelayingLog commits nothing from the first step of a move onward, until resume is called.
type holdDelayingLog struct {
	*transient.Log
	mu      sync.Mutex
	delayed []func()
	resumed bool
}

func (l *holdDelayingLog) Propose(batch []byte, done func([]queue.Result, error)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	commands, _ := queue.Decode(batch) // the log reports a malformed batch
	relocates := slices.ContainsFunc(commands, func(c queue.Command) bool { _, is := c.(queue.Relocate); return is })
	if !l.resumed && (relocates || len(l.delayed) > 0) {
		l.delayed = append(l.delayed, func() { l.Log.Propose(batch, done) })
		return
	}
	l.Log.Propose(batch, done)
}

func (l *holdDelayingLog) resume() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.resumed = true
	for _, propose := range l.delayed {
		propose()
	}
}

// The edge must keep the settlement, because the hold may precede it in the log. It must not leave before the hold is committed, because
// this leader may fail first. The next leader would then serve the queue without knowing who has the message.
func TestAGetThatIsSettledDuringAHoldIsResumed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &holdDelayingLog{}
		r := newRig(t, leader.Config{Log: log})
		r.publish("1")
		at, o := r.connect("a", leader.Get{Sub: 1, Queue: q1})
		want(t, "get", o.take(), "1:got true 1 left 0")
		held := make(chan error, 1)
		go func() { held <- r.engine.Hold(t.Context(), q1, 1) }()
		synctest.Wait()
		request(t, at, settle(1, 1, leader.Ack, 1, 1), leader.Release{Sub: 1})
		want(t, "before the hold is committed", o.take())
		log.resume()
		must(t, <-held)
		if got := o.take(); len(got) == 0 || got[0] != "1:cancelled "+leader.ErrRelocated.Error() {
			t.Errorf("the edge has got %q", got)
		}
	})
}

func TestAQueueServesAgainIfOneEntryHoldsAndReturnsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, queue.Settings{})
		must(t, r.engine.Hold(t.Context(), q1, 1))
		must(t, r.engine.Relocate(t.Context(), queue.Relocate{Queue: q1, Number: 1, Step: queue.Arrive}, queue.Revise{Queue: q1}))
		time.Sleep(time.Second)
		r.connect("a", subscription(1, consumer(1)))
		synctest.Wait()
		entry := queue.EncodeCommands(queue.Relocate{Queue: q1, Number: 2, Step: queue.Hold}, queue.Relocate{Queue: q1, Number: 2, Step: queue.Arrive})
		r.log.Propose(entry, func([]queue.Result, error) {})
		time.Sleep(time.Second)
		r.log.Locked(func(s *queue.State) {
			if now, _ := s.Relocation(q1); now.Number != 2 || now.Phase != queue.Present {
				t.Errorf("the group has %+v", now)
			}
		})
	})
}

func TestAHeldQueueForwardsItsDeadLettersBeforeItIsDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, withDLX)
		at, o := r.connect("a", subscription(1, consumer(1)))
		r.publish("1")
		o.take()
		r.router.hold()
		request(t, at, settle(1, 1, leader.Reject, 1, 1))
		want(t, "rejected", r.router.take(), "q1:1 rejected")
		must(t, r.engine.Hold(t.Context(), q1, 1))
		must(t, r.engine.Forget(t.Context(), q1))
		time.Sleep(time.Second)
		if got := r.router.take(); !slices.Equal(got, []string{"q1:1 rejected"}) {
			t.Errorf("after the deletion, the dead letters are %q", got)
		}
		r.router.answer(nil)
		time.Sleep(time.Second)
		r.log.Locked(func(s *queue.State) {
			if _, recorded := s.Relocation(q1); recorded || s.Queue(q1) != nil {
				t.Error("the queue is still there")
			}
		})
	})
}

// Below level 7, a hold has no notes. The leader of the group where the queue arrives has been running for longer than the delay.
func TestAMoveRestartsRetryDelays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		settings := retrying(queue.RetryAll)
		r := newQueue(t, settings)
		time.Sleep(time.Minute)
		r.publish("1", "2")
		at, o := r.connect("a", subscription(1, consumer(1)))
		o.take()
		request(t, at, settle(1, 1, leader.Requeue, 1, 1))
		o.take()
		time.Sleep(900 * time.Millisecond)
		must(t, r.engine.Hold(t.Context(), q1, 1))
		must(t, r.engine.Relocate(t.Context(), queue.Relocate{Queue: q1, Number: 1, Step: queue.Arrive}, queue.Revise{Queue: q1, Settings: settings}))
		synctest.Wait()
		_, o = r.connect("b", subscription(1, consumer(9)))
		want(t, "the message that was not requeued", o.take(), "1:subscribed <nil>", "1:2*")
		time.Sleep(999 * time.Millisecond)
		want(t, "during the delay", o.take())
		time.Sleep(time.Millisecond)
		want(t, "after the delay", o.take(), "1:1*")
	})
}

// After a revert, a group can drop an idle queue that its leader has never served. The queue then arrives with later messages.
func TestAQueueThatLeftUnservedArrivesWithItsMark(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, queue.Settings{})
		r.commit(queue.Mark{Queue: q1, Seq: 100})
		r.changeLeader(nil)
		synctest.Wait()
		r.commit(queue.Relocate{Queue: q1, Number: 1, Step: queue.Leave})
		r.commit(queue.Relocate{Queue: q1, Number: 2, Step: queue.Arrive}, queue.Relocate{Queue: q1, Number: 2, Step: queue.Serve})
		r.commit(queue.Configure{Queue: q1, Settings: queue.Settings{VHost: "/", Name: "q1"}})
		var copied queue.Builder
		copied.Add([]queue.ID{q1}, new(plain("1")))
		r.log.Propose(copied.Seal(r.session, 1), func(_ []queue.Result, err error) { must(t, err) })
		r.commit(queue.Mark{Queue: q1, Seq: 1}, queue.Relocate{Queue: q1, Number: 3, Step: queue.Hold}, queue.Relocate{Queue: q1, Number: 3, Step: queue.Arrive})
		time.Sleep(time.Second)
		_, o := r.connect("a", subscription(1, consumer(1)))
		want(t, "a message that the source has delivered", o.take(), "1:subscribed <nil>", "1:1*")
	})
}
