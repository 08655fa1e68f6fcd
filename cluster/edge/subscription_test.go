package edge

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/transient"
	"github.com/warrenmq/warren/internal/inflight"
)

// hold is a consumer that records its deliveries.
type hold struct {
	mu        sync.Mutex
	got       []leader.Delivery
	cancelled error
}

func (h *hold) Deliver(ds []leader.Delivery) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.got = append(h.got, ds...)
}

func (h *hold) Cancelled(err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.cancelled = err
}

func (h *hold) take() (list []leader.Delivery) {
	synctest.Wait()
	h.mu.Lock()
	defer h.mu.Unlock()
	list, h.got = h.got, nil
	return list
}

func bodies(ds []leader.Delivery) (list []string) {
	for _, d := range ds {
		flag := ""
		if d.Redelivered {
			flag = "*"
		}
		list = append(list, string(d.Message.Body)+flag)
	}
	return list
}

func wantBodies(t *testing.T, what string, got []leader.Delivery, want ...string) {
	t.Helper()
	if fmt.Sprint(bodies(got)) != fmt.Sprint(want) {
		t.Fatalf("%s: got %v, want %v", what, bodies(got), want)
	}
}

const rigQueue queue.ID = 5

// consumerRig is a single node whose group can change leaders while consumers are attached.
type consumerRig struct {
	t    *testing.T
	l    *local
	log  *transient.Log
	edge *Edge
	stop func()
}

func newConsumerRig(t *testing.T) *consumerRig {
	r := &consumerRig{t: t, l: &local{}}
	r.log = transient.NewLog(1<<30, func(touched []queue.ID) {
		if e, _, ok := r.l.Engine(1); ok {
			e.Applied(touched)
		}
	})
	r.edge = newEdge(t, r.l)
	r.lead()
	t.Cleanup(func() { r.stop() })
	must(t, r.edge.Configure(t.Context(), rigQueue, queue.Settings{Name: "q"}))
	return r
}

func (r *consumerRig) lead() { r.leadOver(r.log) }

func (r *consumerRig) leadOver(log leader.Log) {
	r.stop = r.l.lead(log, leader.Config{
		Edges: func() []leader.EdgeID { return []leader.EdgeID{r.edge.cfg.Self} },
		Announce: func(context.Context, leader.EdgeID) (bool, error) {
			_, term, _ := r.l.Engine(1)
			return r.edge.Announced(1, term, "self"), nil
		},
	})
}

// change simulates a leader change.
func (r *consumerRig) change() {
	r.stop()
	time.Sleep(50 * time.Millisecond)
	r.lead()
	time.Sleep(time.Second)
}

func (r *consumerRig) publish(list ...string) {
	for _, body := range list {
		m := queue.Message{Body: []byte(body), TTL: queue.NoTTL}
		if err := r.edge.Publish(r.t.Context(), []queue.ID{rigQueue}, &m, confirm.Receipt{}); err != nil {
			r.t.Fatal(err)
		}
	}
}

func (r *consumerRig) subscribe(messages int) (*Subscription, *hold) {
	h := &hold{}
	s, err := r.edge.Consume(r.t.Context(), rigQueue, leader.Consumer{Messages: messages, Bytes: 1 << 20}, inflight.Unlimited, h)
	if err != nil {
		r.t.Fatal(err)
	}
	return s, h
}

func one(seq uint64) []queue.Range { return []queue.Range{{First: seq, Last: seq}} }

// A consumer keeps its unacknowledged messages across a leader change. The new leader delivers the remaining messages and accepts the
// consumer's settlements.
func TestConsumersResumeAtTheNextLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newConsumerRig(t)
		s, h := r.subscribe(2)
		r.publish("1", "2", "3", "4")
		got := h.take()
		wantBodies(t, "within the credit", got, "1", "2")
		r.stop()
		s.Settle(leader.Ack, one(got[0].Seq)) // there is no leader
		s.Credit(1, 0)
		r.lead()
		time.Sleep(time.Second)
		wantBodies(t, "at the next leader", h.take(), "3*") // * means redelivered: the old leader might have sent message 3
		s.Settle(leader.Requeue, one(got[1].Seq))
		s.Credit(1, 0)
		time.Sleep(time.Second)
		wantBodies(t, "the requeued message", h.take(), "2*")
		c, err := r.edge.Counts(t.Context(), rigQueue)
		if err != nil || c != (leader.Counts{Ready: 1, Unacked: 2, Consumers: 1, Active: 1}) {
			t.Fatalf("Counts = %+v, %v", c, err)
		}
	})
}

// Acknowledgements are committed within one interval, whether the leader or the edge holds them. Urgent requests are not delayed.
func TestAcknowledgementsAreBatched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newConsumerRig(t)
		s, h := r.subscribe(10)
		r.publish("1", "2", "3", "4")
		got := h.take()
		wantBodies(t, "all", got, "1", "2", "3", "4")
		unacked := func(when string, want uint64) {
			t.Helper()
			synctest.Wait()
			if c, err := r.edge.Counts(t.Context(), rigQueue); err != nil || c.Unacked != want {
				t.Errorf("%s: %+v, %v, want %d unacknowledged", when, c, err, want)
			}
		}
		s.Settle(leader.Ack, one(got[0].Seq))
		unacked("the first waits at the leader", 4)
		s.Settle(leader.Ack, one(got[1].Seq))
		unacked("the second waits at the edge", 4)
		s.Settle(leader.Ack, one(got[2].Seq))
		unacked("for the third", 4)
		time.Sleep(leader.GatherInterval)
		unacked("and all go", 1)
		s.Settle(leader.Requeue, one(got[3].Seq))
		synctest.Wait()
		wantBodies(t, "a requeue is not delayed", h.take(), "4*")
	})
}

func TestCancelAndReleaseAcrossALeaderChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newConsumerRig(t)
		s, h := r.subscribe(1)
		r.publish("1", "2")
		wantBodies(t, "one", h.take(), "1")
		must(t, s.Cancel(t.Context()))
		r.change()
		_, other := r.subscribe(5)
		wantBodies(t, "1 is held though its consumer is cancelled", other.take(), "2*")
		s.Release(leader.Requeue)
		r.change()
		wantBodies(t, "released", other.take(), "1*")
		wantBodies(t, "nothing for the cancelled one", h.take())
	})
}

func TestMessageFetchedByBasicGetStaysUnackedUntilSettled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newConsumerRig(t)
		r.publish("1", "2")
		synctest.Wait()
		got, held, err := r.edge.Fetch(t.Context(), rigQueue, inflight.Get{})
		if err != nil || !got.OK || string(got.Delivery.Message.Body) != "1" || got.Remaining != 1 {
			t.Fatalf("Get = %+v, %v", got, err)
		}
		if again, _, err := r.edge.Fetch(t.Context(), rigQueue, inflight.Get{NoAck: true}); err != nil ||
			string(again.Delivery.Message.Body) != "2" {
			t.Fatalf("Get(noAck) = %+v, %v", again, err)
		}
		held.Settle(leader.Requeue, one(got.Delivery.Seq))
		synctest.Wait()
		if again, _, err := r.edge.Fetch(t.Context(), rigQueue, inflight.Get{NoAck: true}); err != nil || !again.Delivery.Redelivered {
			t.Fatalf("Get after the requeue = %+v, %v", again, err)
		}
		if none, held, err := r.edge.Fetch(t.Context(), rigQueue, inflight.Get{}); err != nil || none.OK || held != nil {
			t.Fatalf("Get of an empty queue = %+v, %v, %v", none, held, err)
		}
		synctest.Wait()
		if a, err := r.edge.attachment(Target{Group: 1}); err != nil || len(a.subs) != 0 || a.releasing != 0 {
			t.Fatalf("%d holders left, %d of them going, %v", len(a.subs), a.releasing, err)
		}
	})
}

func TestConsumersAreNotifiedOfQueueDeletion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newConsumerRig(t)
		_, h := r.subscribe(1)
		must(t, r.edge.ForgetQueue(t.Context(), rigQueue, Target{Group: 1}))
		synctest.Wait()
		if !errors.Is(h.cancelled, leader.ErrNoQueue) {
			t.Fatalf("cancelled: %v", h.cancelled)
		}
	})
}

// slowLog can withhold the results of proposals.
type slowLog struct {
	*transient.Log
	mu      sync.Mutex
	holding bool
	waiting []func()
}

func (l *slowLog) Propose(batch []byte, done func([]queue.Result, error)) {
	l.Log.Propose(batch, func(answers []queue.Result, err error) {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.holding {
			l.waiting = append(l.waiting, func() { done(answers, err) })
			return
		}
		done(answers, err)
	})
}

func (l *slowLog) hold(on bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.holding = on
	for _, answer := range l.waiting {
		answer()
	}
	l.waiting = nil
}

// A message is requeued without having reached the client (Unseen), and is delivered again. The link then breaks before the leader confirms
// the requeue. The message must stay with its current consumer.
func TestRedeliveredMessageStaysWithItsConsumerAfterAnEdgeReconnects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, log := newSlowRig(t)
		s, h := r.subscribe(2)
		r.publish("1", "2")
		got := h.take()
		wantBodies(t, "within the credit", got, "1", "2")
		log.hold(true)
		s.Settle(leader.Ack, one(got[1].Seq)) // the log withholds this ack's result, so the next settlement stays unconfirmed too
		s.Settle(leader.Unseen, one(got[0].Seq))
		s.Credit(1, 0)
		wantBodies(t, "redelivered after 2", h.take(), "1*")
		_, other := r.subscribe(5)
		r.breakLink()
		time.Sleep(time.Second)
		wantBodies(t, "no other consumer gets it", other.take())
		log.hold(false)
		time.Sleep(time.Second)
		wantBodies(t, "no other consumer gets it", other.take())
		s.Settle(leader.Ack, one(got[0].Seq))
		time.Sleep(time.Second)
		if c, err := r.edge.Counts(t.Context(), rigQueue); err != nil || c.Ready != 0 || c.Unacked != 0 {
			t.Fatalf("Counts = %+v, %v", c, err)
		}
	})
}

// If the link fails, the requeue of messages that never reached the client (Unseen) is not resent. Release must not wait for its commit.
func TestClosedConsumerIsCleanedUpEvenIfARequeueRequestIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, log := newSlowRig(t)
		s, h := r.subscribe(2)
		r.publish("1", "2")
		got := h.take()
		log.hold(true)
		s.Settle(leader.Ack, one(got[1].Seq))
		s.Settle(leader.Unseen, one(got[0].Seq))
		must(t, s.Cancel(t.Context())) // flushes all pending requests
		a := r.breakLink()
		time.Sleep(time.Second)
		s.Release(leader.Requeue)
		time.Sleep(time.Second)
		log.hold(false)
		time.Sleep(time.Second)
		a.mu.Lock()
		defer a.mu.Unlock()
		if len(a.subs) != 0 || len(a.unsettled) != 0 || a.releasing != 0 {
			t.Fatalf("%d subscriptions and %d settlements left", len(a.subs), len(a.unsettled))
		}
	})
}

// A leader may commit a delivery failure and stop before responding. The next leader must not count that failure again.
func TestFailedDeliveryIsCountedOnceAcrossALeaderChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, log := newSlowRig(t)
		must(t, r.edge.Configure(t.Context(), rigQueue, queue.Settings{Name: "q", Quorum: true}))
		s, h := r.subscribe(5)
		r.publish("1")
		got := h.take()
		log.hold(true)
		s.Settle(leader.Fail, one(got[0].Seq))
		wantBodies(t, "while the outcome is unknown", h.take())
		r.change()
		again := h.take()
		wantBodies(t, "at the next leader", again, "1*")
		if again[0].Failed != 1 || again[0].Returned != 1 {
			t.Errorf("failed %d times, returned %d times", again[0].Failed, again[0].Returned)
		}
		if err := s.Settled(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// newSlowRig returns a consumerRig with a single leader whose log is a slowLog.
func newSlowRig(t *testing.T) (*consumerRig, *slowLog) {
	l := &local{}
	log := &slowLog{}
	log.Log = transient.NewLog(1<<30, func(touched []queue.ID) {
		if e, _, ok := l.Engine(1); ok {
			e.Applied(touched)
		}
	})
	r := &consumerRig{t: t, l: l, log: log.Log, edge: newEdge(t, l)}
	r.stop = l.lead(log, leader.Config{})
	t.Cleanup(func() { r.stop() })
	must(t, r.edge.Configure(t.Context(), rigQueue, queue.Settings{Name: "q"}))
	return r, log
}

// breakLink breaks the link to the leader, without a leader change.
func (r *consumerRig) breakLink() *attachment {
	a, err := r.edge.attachment(Target{Group: 1})
	if err != nil {
		r.t.Fatal(err)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.link != nil {
		a.link.fail()
	}
	return a
}

// busy stops the leader from processing requests until goOn is called.
func (r *consumerRig) busy() (goOn func()) {
	log := &stalledLog{Log: r.log}
	r.stop()
	r.leadOver(log)
	time.Sleep(time.Second)
	stalled := make(chan struct{})
	log.until.Store(&stalled)
	r.publish("stall")
	synctest.Wait()
	return func() { close(stalled) }
}

type stalledLog struct {
	leader.Log
	until atomic.Pointer[chan struct{}]
}

func (l *stalledLog) Locked(f func(*queue.State)) {
	if until := l.until.Load(); until != nil {
		<-*until
	}
	l.Log.Locked(f)
}

func TestConsumerReleaseCompletesOnlyAfterTheLeaderProcessesIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newConsumerRig(t)
		s, _ := r.subscribe(2)
		goOn := r.busy()
		s.Release(leader.Requeue)
		brief, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := s.Released(brief); !errors.Is(err, leader.ErrUnavailable) {
			t.Errorf("before the leader has processed it: %v", err)
		}
		goOn()
		if err := s.Released(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// Without a leader, Subscription.Released returns at once. The next leader learns of the release before it delivers anything.
func TestConsumerReleaseCompletesImmediatelyWithoutALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newConsumerRig(t)
		during, _ := r.subscribe(2)
		after, _ := r.subscribe(2)
		r.stop()
		during.Release(leader.Requeue)
		synctest.Wait()
		after.Release(leader.Requeue)
		brief, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := errors.Join(during.Released(brief), after.Released(brief)); err != nil {
			t.Error(err)
		}
		r.lead()
	})
}
