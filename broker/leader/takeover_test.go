package leader_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

// A new leader does not redeliver messages held by a live edge. It sets the redelivered flag on messages that the previous
// leader may have delivered.
func TestTakeoverWaitsForEdges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		_, o := r.connect("a", subscription(1, consumer(3)))
		r.publish("1", "2", "3", "4")
		want(t, "before", o.take(), "1:subscribed <nil>", "1:1", "1:2", "1:3")
		r.end()

		edges := []leader.EdgeID{{Node: "a", Epoch: 1}, {Node: "dead", Epoch: 1}, {Node: "idle", Epoch: 1}}
		r.start(leader.Config{
			Edges: func() []leader.EdgeID { return edges },
			Announce: func(_ context.Context, e leader.EdgeID) (bool, error) {
				switch e.Node {
				case "dead":
					return false, errors.New("refused")
				case "idle":
					return false, nil
				}
				return true, nil
			},
			EdgeGone: func(e leader.EdgeID) bool { return e.Node == "dead" },
		})
		_, b := r.connect("b", subscription(7, consumer(10)))
		want(t, "nothing before a has resumed", b.take(), "7:subscribed <nil>")

		// Edge "a" holds messages 1 and 3. It has acknowledged message 2, but does not know whether the old leader committed the ack.
		at, o := r.attach("a")
		request(t, at,
			leader.Resume{Sub: 1, Queue: q1, Consumer: consumer(0), Held: seqs(1, 3)},
			leader.Resumed{},
			leader.Settle{Sub: 1, Queue: q1, Number: 9, Answer: leader.Ack, Spans: seqs(2, 2)})
		want(t, "edge b gets the message that edge a does not hold", b.take(), "7:4*")
		want(t, "edge a gets its confirmation", o.take(), "settled 9")
		request(t, at, leader.Release{Sub: 1})
		want(t, "the messages of edge a are requeued", b.take(), "7:1*", "7:3*")
	})
}

// Messages published after a takeover are not flagged as redelivered, even if the old leader's delivery mark covers their numbers.
func TestMessagesPublishedAfterTakeoverAreNotMarkedRedelivered(t *testing.T) {
	for _, served := range []bool{true, false} { // whether the new leader serves the queue before the publish
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, leader.Config{})
			_, o := r.connect("a", subscription(1, consumer(1)))
			r.publish("1", "2")
			want(t, "before", o.take(), "1:subscribed <nil>", "1:1")
			r.changeLeader(resumes)
			synctest.Wait()
			at, o := r.attach("b")
			if served {
				request(t, at, leader.Resumed{}, subscription(1, consumer(9)))
				r.publish("3", "4")
			} else {
				r.publish("3", "4")
				request(t, at, leader.Resumed{}, subscription(1, consumer(9)))
			}
			want(t, "after", o.take(), "1:subscribed <nil>", "1:1*", "1:2*", "1:3", "1:4")
		})
	}
}

// A takeover waits for an unreachable edge only during the grace period.
func TestNewLeaderWaitsForAnUnreachableEdgeOnlyDuringTheGracePeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		r.publish("1")
		synctest.Wait()
		r.end()
		r.start(leader.Config{
			Edges:    func() []leader.EdgeID { return []leader.EdgeID{{Node: "lost", Epoch: 1}} },
			Announce: func(context.Context, leader.EdgeID) (bool, error) { return false, errors.New("timeout") },
			Grace:    5 * time.Second,
		})
		_, b := r.connect("b", subscription(7, consumer(10)))
		want(t, "at once", b.take(), "7:subscribed <nil>")
		time.Sleep(4900 * time.Millisecond)
		want(t, "within the grace", b.take())
		time.Sleep(200 * time.Millisecond)
		want(t, "after it", b.take(), "7:1")
	})
}

// Messages lost in a broken gRPC stream are sent again, without the redelivered flag.
func TestReattachToTheSameLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		at, o := r.connect("a", subscription(1, consumer(3)))
		r.publish("1", "2", "3", "4")
		o.take()
		at.Detach()
		at, o = r.attach("a")
		request(t, at, leader.Resume{Sub: 1, Queue: q1, Consumer: consumer(2), Held: seqs(1, 1)}, leader.Resumed{})
		want(t, "2 and 3 were lost on the way", o.take(), "1:2", "1:3")
	})
}

func TestSubscriptionsAreReleasedIfEdgeDoesNotReattach(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		at, o := r.connect("a", subscription(1, consumer(3)))
		r.publish("1")
		o.take()
		at.Detach()
		_, b := r.connect("b", subscription(2, consumer(3)))
		want(t, "held by a", b.take(), "2:subscribed <nil>")
		time.Sleep(6 * time.Second)
		want(t, "after the grace period", b.take(), "2:1*")
	})
}

// A detached edge gets no deliveries. No-ack deliveries to it would be lost, and other messages should go to a connected consumer.
func TestDetachedEdgeGetsNoDeliveries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		at, o := r.attach("a")
		c := leader.Consumer{NoAck: true, Messages: -1, Bytes: 1 << 20}
		request(t, at, leader.Resumed{}, subscription(1, c))
		o.take()
		at.Detach()
		r.publish("1", "2")
		synctest.Wait()
		at, o = r.attach("a")
		request(t, at, leader.Resume{Sub: 1, Queue: q1, Consumer: c}, leader.Resumed{})
		want(t, "after resuming", o.take(), "1:1", "1:2")
	})
}

// After its gRPC stream breaks, an edge resends an unconfirmed requeue.
func TestDuplicateRequeueIsCountedAsOneFailure(t *testing.T) {
	for name, known := range map[string]bool{"the leader knows that it is committed": true, "it does not": false} {
		subtest(t, name, func(t *testing.T) {
			log := &slowLog{}
			r := newRig(t, leader.Config{Log: log})
			r.configure(queue.Settings{Quorum: true})
			r.publish("1")
			at, o := r.connect("a", subscription(1, consumer(1)))
			want(t, "first", o.take(), "1:subscribed <nil>", "1:1")
			log.hold(!known)
			request(t, at, settle(1, 1, leader.Fail, 1, 1))
			synctest.Wait()
			at.Detach()
			at, o = r.attach("a")
			request(t, at, leader.Resume{Sub: 1, Queue: q1, Consumer: consumer(1), Held: seqs(1, 1)}, leader.Resumed{})
			synctest.Wait()
			request(t, at, settle(1, 1, leader.Fail, 1, 1))
			synctest.Wait()
			log.hold(false)
			if got := o.take(); !slices.Contains(got, "1:1*") || !slices.Contains(got, "settled 1") {
				t.Errorf("again: %q", got)
			}
			r.failed(1)
		})
	}
}

// failed checks the failure count of the first message.
func (r *rig) failed(times uint32) {
	r.t.Helper()
	r.state(func(q *queue.Queue) {
		if it, ok := q.Lookup(1); !ok || it.Failed != times {
			r.t.Errorf("it failed %d times, want %d", it.Failed, times)
		}
	})
}

// The redelivery of a requeued message is lost in a broken gRPC stream. On reconnecting, the edge reports only the first delivery and
// resends the requeue request. The leader must send the message again after each reconnection.
func TestLostRedeliveryIsSentAgainWhenTheEdgeReconnects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, queue.Settings{Quorum: true})
		r.publish("1")
		at, o := r.connect("a", subscription(1, consumer(2)))
		want(t, "first", o.take(), "1:subscribed <nil>", "1:1")
		request(t, at, settle(1, 1, leader.Fail, 1, 1))
		for range 3 {
			want(t, "the lost events", slices.Sorted(slices.Values(o.take())), "1:1*", "settled 1")
			at, o = r.attach("a")
			request(t, at, leader.Resume{Sub: 1, Queue: q1, Consumer: consumer(1), Held: seqs(1, 1)}, settle(1, 1, leader.Fail, 1, 1), leader.Resumed{})
		}
		want(t, "again", slices.Sorted(slices.Values(o.take())), "1:1*", "settled 1")
		request(t, at, settleAgain(1, 2, leader.Fail, 1, 1))
		want(t, "without credit", o.take(), "settled 2")
		r.failed(2)
	})
}

// A retransmitted requeue is counted only once, even after a leader change or after the edge's grace period.
func TestDuplicateRequeueIsCountedAsOneFailureAcrossALeaderChange(t *testing.T) {
	for name, away := range map[string]time.Duration{"for a moment": 0, "for long": time.Minute} {
		subtest(t, name, func(t *testing.T) {
			log := &slowLog{}
			r := newRig(t, leader.Config{Log: log})
			r.configure(queue.Settings{Quorum: true})
			r.publish("1")
			_, o := r.connect("a", subscription(1, consumer(1)))
			want(t, "first", o.take(), "1:subscribed <nil>", "1:1")
			r.end()
			r.start(leader.Config{Log: log})
			resume := leader.Resume{Sub: 1, Queue: q1, Consumer: consumer(0), Held: seqs(1, 1)}
			at, _ := r.attach("a")
			request(t, at, resume, leader.Resumed{})
			synctest.Wait()
			log.hold(true)
			request(t, at, settle(1, 1, leader.Fail, 1, 1))
			synctest.Wait()
			at.Detach()
			log.hold(false)
			time.Sleep(away)
			resume.Consumer = consumer(1)
			r.attach("a") // this attachment breaks before its first request
			at, o = r.attach("a")
			request(t, at, resume, settle(1, 1, leader.Fail, 1, 1), leader.Resumed{})
			if got := o.take(); !slices.Contains(got, "1:1*") {
				t.Errorf("again: %q", got)
			}
			r.failed(1)
		})
	}
}

// One edge has requeued a message but got no confirmation, and a second edge now holds that message. Both tell the next leader that they
// hold it. The first edge's delivery is stale, so the second edge keeps the message even though it resumes last.
func TestNewLeaderHonorsTheLatestDeliveryWhenTwoEdgesHoldTheSameMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		r.publish("1")
		at, a := r.connect("a", subscription(1, consumer(1)))
		want(t, "first", a.take(), "1:subscribed <nil>", "1:1")
		_, b := r.connect("b", subscription(2, consumer(1)))
		request(t, at, settle(1, 1, leader.Fail, 1, 1))
		want(t, "second", b.take(), "2:subscribed <nil>", "2:1*")

		r.changeLeader(resumes, "a", "b")
		at, a = r.attach("a")
		request(t, at, leader.Resume{Sub: 1, Queue: q1, Consumer: consumer(1), Held: seqs(1, 1)}, settle(1, 1, leader.Fail, 1, 1), leader.Resumed{})
		bt, _ := r.attach("b")
		ack := settleAgain(2, 1, leader.Ack, 1, 1)
		request(t, bt, leader.Resume{Sub: 2, Queue: q1, Consumer: consumer(0), Held: ack.Spans}, leader.Resumed{})
		want(t, "the edge that requeued it", a.take(), "settled 1")
		r.failed(1)
		request(t, bt, ack)
		r.wantMessages(0)
	})
}
