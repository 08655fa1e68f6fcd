package leader_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

// delivering returns a rig in which a consumer on edge "a" has received as many messages as its credit allows.
func delivering(t *testing.T, s queue.Settings, credit int, bodies ...string) *rig {
	r := newQueue(t, s)
	_, o := r.connect("a", subscription(1, consumer(credit)))
	o.take()
	r.publish(bodies...)
	o.take()
	return r
}

// resumeSlowly reattaches edge "a". After each request, it waits for the engine to become idle.
func (r *rig) resumeSlowly(requests ...leader.Request) *recorder {
	at, o := r.attach("a")
	for _, each := range append(requests, leader.Resumed{}) {
		request(r.t, at, each)
		synctest.Wait()
	}
	return o
}

func TestRequeuedMessageIsDeliveredFirstAfterAnEdgeReconnects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := delivering(t, queue.Settings{}, 1, "1", "2")
		o := r.resumeSlowly(leader.Resume{Sub: 1, Queue: q1, Consumer: consumer(2), Held: seqs(1, 1)}, settle(1, 1, leader.Requeue, 1, 1))
		want(t, "in order", o.take(), "settled 1", "1:1*", "1:2")
	})
}

func TestNewActiveConsumerGetsRequeuedMessagesFirstAfterAnEdgeReconnects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := delivering(t, queue.Settings{SingleActive: true}, 1, "1", "2")
		_, b := r.connect("b", subscription(2, consumer(9)))
		b.take()
		r.resumeSlowly(leader.Resume{Sub: 1, Queue: q1, Cancelled: true, Held: seqs(1, 1)}, settle(1, 1, leader.Requeue, 1, 1))
		want(t, "in order", b.take(), "2:active true", "2:1*", "2:2")
	})
}

func TestMaxLengthDoesNotDropMessagesLostInTransit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := delivering(t, queue.Settings{MaxLength: limit(1)}, 10, "1", "2", "3")
		o := r.resumeSlowly(leader.Resume{Sub: 1, Queue: q1, Consumer: consumer(10)})
		want(t, "all again", o.take(), "1:1", "1:2", "1:3")
	})
}

// If an edge reconnects to a new leader too late, its messages become ready again. It can still settle them until they are redelivered.
func TestEdgeCanStillSettleMessagesAfterReconnectingLateToANewLeader(t *testing.T) {
	for answer, events := range map[leader.Outcome][]string{leader.Fail: {"1:1*", "settled 1"}, leader.Ack: {"settled 1"}} {
		synctest.Test(t, func(t *testing.T) {
			r := delivering(t, queue.Settings{MaxPriority: 5, MaxLength: limit(100)}, 1, "1")
			r.changeLeader(resumes, "a")
			time.Sleep(time.Minute)
			for range 2 {
				o := r.resumeSlowly(leader.Resume{Sub: 1, Queue: q1, Consumer: consumer(5), Held: seqs(1, 1)}, settle(1, 1, answer, 1, 1))
				want(t, "late", slices.Sorted(slices.Values(o.take())), events...)
				if answer == leader.Fail {
					r.failed(1)
				}
			}
		})
	}
}

// A forced recovery may lose the tail of the log, including requeues. An edge can then report a higher requeue count than the log has.
func TestNewLeaderAcceptsAnAckEvenIfEarlierRequeuesAreMissingFromTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := delivering(t, queue.Settings{}, 1, "1")
		r.changeLeader(resumes, "a")
		ack := settleAgain(1, 1, leader.Ack, 1, 3)
		o := r.resumeSlowly(leader.Resume{Sub: 1, Queue: q1, Consumer: consumer(1), Held: ack.Spans}, ack)
		want(t, "nothing again", o.take(), "settled 1")
		r.wantMessages(0)
	})
}

// The group's disks have gone back to before message 2, which a consumer on another node still holds.
func TestAnAckFromAnAbandonedHistorySettlesNoNewMessage(t *testing.T) {
	for _, publishedFirst := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			r := delivering(t, queue.Settings{}, 1, "1")
			r.changeLeader(resumes, "a")
			synctest.Wait()
			if publishedFirst {
				r.publish("new")
			}
			o := r.resumeSlowly(leader.Resume{Sub: 1, Queue: q1, Consumer: consumer(5), Held: seqs(2, 2)}, settle(1, 1, leader.Ack, 2, 2))
			want(t, "canceled", o.take(), "1:cancelled "+leader.ErrNoQueue.Error(), "settled 1")
			if !publishedFirst {
				r.publish("new")
			}
			r.wantMessages(2)
		})
	}
}

func TestDuplicateAckReducesTheQueueSizeOnlyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &slowLog{}
		r := newRig(t, leader.Config{Log: log})
		r.configure(queue.Settings{MaxLengthBytes: limit(100)})
		at, o := r.connect("a", subscription(1, consumer(3)))
		r.publish("1", "2", "3", "4", "5", "6")
		o.take()
		log.hold(true)
		for n := uint64(1); n <= 3; n++ { // the third ack is not proposed until the first two are committed
			request(t, at, settle(1, n, leader.Ack, n, n))
			synctest.Wait()
		}
		r.resumeSlowly(leader.Resume{Sub: 1, Queue: q1, Consumer: consumer(0), Held: seqs(1, 3)}, settle(1, 3, leader.Ack, 1, 3))
		log.hold(false)
		synctest.Wait()
		r.state(func(q *queue.Queue) {
			if q.Messages() != 3 || q.Bytes() != 3 {
				t.Errorf("%d messages of %d bytes are left, want 3 of 3", q.Messages(), q.Bytes())
			}
		})
	})
}

// An auto-delete queue that has lost its last consumer must be reported as unused, which triggers its deletion. Without the report,
// queue.declare would keep waiting for that deletion.
func TestQueueIsMarkedUnusedIfAnEdgeReconnectsWithOnlyACanceledConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, queue.Settings{})
		r.resumeSlowly(leader.Resume{Sub: 1, Queue: q1, Cancelled: true, Get: true})
		if len(r.unused.list()) > 0 {
			t.Error("basic.get counts as a consumer")
		}
		r.resumeSlowly(leader.Resume{Sub: 2, Queue: q1, Cancelled: true})
		removal, err := r.engine.Removal(t.Context(), q1)
		if err != nil || !removal.Abandoned || len(r.unused.list()) != 1 {
			t.Errorf("Removal = %+v, %v, reported as unused: %v; want abandoned and reported", removal, err, r.unused.list())
		}
	})
}
