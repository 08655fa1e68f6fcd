package leader_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

func TestDrainCompletesAfterDeliveriesAndRevokesCredit(t *testing.T) {
	noAck, filtered := consumer(0), consumer(0)
	noAck.NoAck, filtered.Filter = true, "TRUE"
	for name, test := range map[string]struct {
		settings queue.Settings
		consumer leader.Consumer
	}{
		"queue":   {consumer: consumer(0)},
		"no-ack":  {consumer: noAck},
		"filter":  {consumer: filtered},
		"browser": {consumer: browser(0, "")},
		"stream":  {queue.Settings{Stream: true}, reader(0, from(leader.FromFirst))},
		"limited": {queue.Settings{MaxLength: limit(9), Overflow: queue.RejectPublish}, consumer(0)},
	} {
		subtest(t, name, func(t *testing.T) {
			r := newQueue(t, test.settings)
			r.publish("a", "b", "c")
			at, o := r.connect("a", subscription(1, test.consumer))
			request(t, at, leader.Credit{Sub: 1, Messages: 1}, leader.Drain{Sub: 1})
			want(t, "with too little credit", messagesOnly(o.take()), "1:a", "1:drained 0, 2 ready")
			request(t, at, leader.Credit{Sub: 1, Messages: 5}, leader.Drain{Sub: 1, KeepCredit: true})
			want(t, "counting", o.take(), "1:b", "1:c", "1:drained 0, 0 ready")
			request(t, at, leader.Drain{Sub: 1})
			want(t, "with credit left", o.take(), "1:drained 3, 0 ready")
			r.publish("d")
			want(t, "after the drain", o.take())
		})
	}
}

func TestDrainWaitsUntilTheFilterHasScannedTheQueue(t *testing.T) {
	filtered := consumer(5)
	filtered.Filter = "routing_key = 'a'"
	for _, c := range []leader.Consumer{filtered, browser(5, filtered.Filter)} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, leader.Config{})
			r.publishKeys(append(slices.Repeat([]string{"b"}, 20_000), "a")...)
			_, o := r.connect("a", subscription(1, c), leader.Drain{Sub: 1})
			drained := "1:drained 4, 20000 ready"
			if c.Browse {
				drained = "1:drained 4, 0 ready"
			}
			want(t, "the last message", messagesOnly(o.take()), "1:a", drained)
		})
	}
}

func TestCreditDrainDoesNotCompleteWhileDeliveriesAreTemporarilyBlocked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &slowLog{}
		r := newRig(t, leader.Config{Log: log})
		r.publish("a", "b")
		at, o := r.connect("a", leader.Subscribe{Sub: 1, Queue: q1, Consumer: leader.Consumer{Messages: 5, Bytes: 1}}, leader.Drain{Sub: 1})
		want(t, "without byte credit", messagesOnly(o.take()), "1:a")
		log.hold(true)
		request(t, at, settle(1, 1, leader.Requeue, 1, 1), leader.Credit{Sub: 1, Bytes: 1 << 20})
		want(t, "before the requeue is committed", o.take())
		log.leased(never)
		log.hold(false)
		want(t, "without the lease", messagesOnly(o.take()))
		log.leased(nil)
		time.Sleep(time.Second)
		want(t, "in the end", o.take(), "1:a*", "1:b", "1:drained 2, 0 ready")
	})
}

func TestDrainOfAStandbyOrPausedConsumer(t *testing.T) {
	for _, settings := range []queue.Settings{{SingleActive: true}, {Paused: true}} {
		synctest.Test(t, func(t *testing.T) {
			r := newQueue(t, settings)
			r.publish("a")
			at, o := r.connect("a", subscription(1, consumer(0)), subscription(2, consumer(3)))
			o.take()
			request(t, at, leader.Drain{Sub: 2})
			want(t, "the drain", o.take(), "2:drained 3, 1 ready")
		})
	}
}

// A slow consumer is always out of byte credit. If a Drain with KeepCredit waited for byte credit, it might never report the count.
func TestReadyCountIsReportedEvenIfTheConsumerHasNoByteCredit(t *testing.T) {
	for stream, c := range map[bool]leader.Consumer{false: consumer(5), true: reader(5, from(leader.FromFirst))} {
		synctest.Test(t, func(t *testing.T) {
			r := newQueue(t, queue.Settings{Stream: stream})
			r.publish("a", "b")
			at, o := r.attach("a")
			c.Bytes = 1
			request(t, at, leader.Resumed{}, subscription(1, c))
			want(t, "within the byte credit", messagesOnly(o.take()), "1:a")
			request(t, at, leader.Drain{Sub: 1, KeepCredit: true})
			want(t, "the count", o.take(), "1:drained 0, 1 ready")
		})
	}
}

func TestDrainWithMessageGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := new(slowLog)
		g := newGroupRig(t, log, queue.Settings{})
		g.consume(1, 1)
		g.consume(2, 0)
		g.publishKeyed("a1 a2 b1")
		g.do(leader.Credit{Sub: 2, Messages: 5}, leader.Drain{Sub: 2})
		g.expect("a key of another consumer is not waited for", "1:a1 2:b1 2:drained 4, 1 ready")

		log.hold(true)
		g.answer(2, leader.Requeue, 3)
		g.do(leader.Credit{Sub: 2, Messages: 5}, leader.Drain{Sub: 2})
		g.expect("before the requeue is committed", "")
		log.hold(false)
		g.expect("after the requeue", "2:b1* 2:drained 4, 1 ready")

		log.hold(true)
		g.answer(1, leader.Ack, 1)
		g.do(leader.Credit{Sub: 2, Messages: 5}, leader.Drain{Sub: 2})
		log.hold(false)
		g.expect("after the acknowledgement that frees a key", "2:a2 2:drained 4, 0 ready")
	})
}

func TestCreditDrainFindsADeliverableMessageBehindABlockedMessageGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroupRig(t, nil, queue.Settings{})
		g.consume(1, 1)
		g.consume(2, 0)
		g.publishKeys(append(slices.Repeat([]string{"a"}, 10_000), "b")...)
		g.expect("the first of its key", "1:a")
		g.do(leader.Credit{Sub: 2, Messages: 5}, leader.Drain{Sub: 2})
		g.expect("the last message", "2:b 2:drained 4, 9999 ready")
	})
}
