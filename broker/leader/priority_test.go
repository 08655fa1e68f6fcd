package leader_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

func TestPrioritiesAreStrictAndInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, queue.Settings{MaxPriority: 3})
		r.send(plain("1"), withPriority("2", 1), withPriority("3", 3), withPriority("4", 9), withPriority("5", 1))
		at, o := r.connect("a", subscription(1, consumer(3)))
		want(t, "9 counts as 3", o.take(), "1:subscribed <nil>", "1:3", "1:4", "1:2")
		r.send(withPriority("6", 2), withPriority("7", 3))
		o.take()
		request(t, at, settle(1, 1, leader.Requeue, 4, 4), settle(1, 2, leader.Unseen, 2, 2), leader.Credit{Sub: 1, Messages: 10})
		// Message 2 came back undelivered (Unseen). A priority queue then flags every message up to 2 as redelivered, including message 1.
		want(t, "requeued messages keep their priority", o.take(), "settled 2", "1:4*", "1:7", "1:6", "1:2*", "1:5", "1:1*")
	})
}

// Messages without a priority get the queue's default priority, as in RabbitMQ's quorum queues.
func TestMessagesWithoutAPriorityGetTheDefault(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, queue.Settings{Quorum: true, MaxPriority: 31, DefaultPriority: 4})
		zero := plain("1")
		zero.HasPriority = true
		r.send(zero, plain("2"), withPriority("3", 3), withPriority("4", 5), withPriority("5", 4))
		_, o := r.connect("a", subscription(1, consumer(9)))
		want(t, "the default priority is 4", o.take(), "1:subscribed <nil>", "1:4", "1:2", "1:5", "1:3", "1:1")
	})
}

func TestMessagesOvertakenByPriorityAreNotMarkedRedelivered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, queue.Settings{MaxPriority: 1})
		at, o := r.connect("a", subscription(1, consumer(1)))
		r.send(plain("1"), withPriority("2", 1), plain("3"), withPriority("4", 1))
		want(t, "first", o.take(), "1:subscribed <nil>", "1:2")
		request(t, at, settle(1, 1, leader.Ack, 2, 2), leader.Credit{Sub: 1, Messages: 10})
		want(t, "the others", o.take(), "1:4", "1:1", "1:3", "settled 1")
	})
}

// A length limit drops the message that is next in delivery order. A TTL expires messages anywhere in the queue.
func TestPrioritiesWithLimitsAndTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := withDLX
		s.MaxPriority, s.MaxLength = 2, limit(3)
		r := newQueue(t, s)
		r.send(plain("1"), withPriority("2", 2), withPriority("3", 1), withPriority("4", 2))
		want(t, "the next to be delivered", r.router.take(), "q1:2 maxlen")
		m := withPriority("5", 1)
		m.TTL = time.Second
		r.send(m)
		want(t, "and again", r.router.take(), "q1:4 maxlen")
		time.Sleep(1100 * time.Millisecond)
		want(t, "after its TTL", r.router.take(), "q1:5 expired")
		_, o := r.connect("a", subscription(1, consumer(9)))
		want(t, "remaining messages", o.take(), "1:subscribed <nil>", "1:3", "1:1")
	})
}

func TestPrioritiesAfterATakeover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, queue.Settings{MaxPriority: 5})
		_, o := r.connect("a", subscription(1, consumer(2)))
		r.send(withPriority("1", 1), withPriority("2", 5), withPriority("3", 3), withPriority("4", 4))
		want(t, "two", o.take(), "1:subscribed <nil>", "1:2", "1:4")
		r.changeLeader(resumes, "a")
		synctest.Wait() // let the engine start first, so that new messages are not flagged as redelivered
		at, o := r.attach("a")
		request(t, at, leader.Resume{Sub: 1, Queue: q1, Consumer: consumer(0), Held: seqs(2, 2)}, leader.Resumed{})
		r.send(withPriority("5", 4))
		o.take()
		_, b := r.connect("b", subscription(7, consumer(9)))
		want(t, "the rest, flagged as far as an earlier leader may have delivered them", b.take(), "7:subscribed <nil>", "7:4*", "7:5", "7:3*", "7:1*")
		request(t, at, leader.Release{Sub: 1})
		want(t, "the message of edge a", b.take(), "7:2*")
	})
}
