package leader_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

// After a confirm, a client sees only the newest messages, up to the limit.
func TestMaxLengthDropsTheHead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, overflowingAt(3))
		for i := range 10 {
			r.publish(fmt.Sprint(i))
			if c := r.counts(); c.Ready != min(uint64(i)+1, 3) {
				t.Fatalf("after %d messages: Counts = %+v", i+1, c)
			}
		}
		want(t, "the oldest are dropped", r.router.take(), "q1:0 maxlen", "q1:1 maxlen", "q1:2 maxlen", "q1:3 maxlen", "q1:4 maxlen", "q1:5 maxlen", "q1:6 maxlen")
		at, o := r.connect("a")
		r.publish("10", "11")
		request(t, at, leader.Get{Sub: 1, Queue: q1, NoAck: true})
		want(t, "a get finds the oldest that is left", o.take(), "1:got true 9 left 2")
	})
}

// Unacknowledged messages do not count, and a waiting consumer is served before the limit applies.
func TestMaxLengthCountsOnlyReadyMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, overflowingAt(2))
		at, o := r.connect("a", subscription(1, consumer(3)))
		o.take()
		r.publish("1", "2", "3", "4", "5", "6")
		want(t, "three credits", o.take(), "1:1", "1:2", "1:3")
		want(t, "three are left", r.router.take(), "q1:4 maxlen")
		if c := r.counts(); c.Ready != 2 || c.Unacked != 3 {
			t.Fatalf("Counts = %+v", c)
		}
		request(t, at, settle(1, 1, leader.Requeue, 1, 2))
		want(t, "requeued messages are dropped first", r.router.take(), "q1:1 maxlen", "q1:2 maxlen")
		request(t, at, settle(1, 2, leader.Ack, 3, 3))
		want(t, "both are committed", o.take(), "settled 1", "settled 2")
		request(t, at, leader.Credit{Sub: 1, Messages: 5}) // sent earlier, its deliveries would race with the commit of the ack
		want(t, "the rest", o.take(), "1:5", "1:6")
	})
}

func TestMaxLengthBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		r.publish(strings.Repeat("a", 40), strings.Repeat("b", 40))
		_, o := r.connect("a", subscription(1, consumer(1)))
		o.take()
		r.changeLeader(resumes, "a")
		at, _ := r.attach("a")
		request(t, at, leader.Resume{Sub: 1, Queue: q1, Consumer: consumer(0), Held: seqs(1, 1)}, leader.Resumed{})
		s := withDLX
		s.MaxLengthBytes = limit(100)
		r.configure(s)
		if c := r.counts(); c.Ready != 1 || c.Unacked != 1 {
			t.Fatalf("with 40 bytes held: Counts = %+v", c)
		}
		r.publish("cc", strings.Repeat("d", 58))
		if c := r.counts(); c.Ready != 3 {
			t.Fatalf("just full: Counts = %+v", c)
		}
		r.publish("e")
		want(t, "only the excess is dropped", r.router.take(), "q1:"+strings.Repeat("b", 40)+" maxlen")
		request(t, at, settle(1, 1, leader.Unseen, 1, 1))
		want(t, "the first is back", r.router.take(), "q1:"+strings.Repeat("a", 40)+" maxlen")
		r.publish(strings.Repeat("f", 101))
		if c := r.counts(); c.Ready != 0 {
			t.Fatalf("more than the limit by itself: Counts = %+v", c)
		}
	})
}

// A changed limit applies to the existing messages.
func TestMaxLengthChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		for range 10 {
			r.publish(make([]string, 1000)...)
		}
		r.configure(queue.Settings{MaxLength: limit(7)})
		if c := r.counts(); c.Ready != 7 {
			t.Fatalf("Counts = %+v", c)
		}
		r.configure(queue.Settings{MaxLength: limit(0)})
		if c := r.counts(); c.Ready != 0 {
			t.Fatalf("Counts = %+v", c)
		}
		r.wantMessages(0)
	})
}

// The engine serves the group's other queues only between passes, so one pass must not drop a whole backlog.
func TestLongBacklogIsDroppedInSteps(t *testing.T) {
	for name, s := range map[string]queue.Settings{"messages": {MaxLength: limit(7)}, "bytes": {MaxLengthBytes: limit(7)}} {
		subtest(t, name, func(t *testing.T) {
			const backlog = 200_000
			log := &slowLog{}
			r := newRig(t, leader.Config{Log: log})
			r.configure(s)
			log.hold(true)
			for range backlog / 1000 {
				r.publish(slices.Repeat([]string{"x"}, 1000)...)
			}
			synctest.Wait()
			if left := r.engine.Totals().Ready; left < backlog/4 { // the total subtracts a step twice, because slowLog has applied it
				t.Errorf("%d messages are left before the first removal is committed", left)
			}
			log.hold(false)
			synctest.Wait()
			r.wantMessages(7)
		})
	}
}

// With reject-publish, only ready messages count, so a delivery frees capacity at once.
func TestUnackedMessagesDoNotCountTowardTheRejectPublishLimit(t *testing.T) {
	for name, s := range map[string]queue.Settings{"messages": {MaxLength: limit(2)}, "bytes": {MaxLengthBytes: limit(2)}} {
		subtest(t, name, func(t *testing.T) {
			s.Overflow = queue.RejectPublish
			r := newQueue(t, s)
			at, o := r.connect("a", subscription(1, consumer(1)))
			refused := func(list ...queue.Message) string { defer synctest.Wait(); return fmt.Sprint(r.send(list...)) }
			if got := refused(plain("1"), plain("2"), plain("3")); got != "[2]" {
				t.Fatalf("refused %s: the consumer had nothing yet", got)
			}
			want(t, "1", o.take(), "1:subscribed <nil>", "1:1")
			if got := refused(plain("4"), plain("5")); got != "[1]" {
				t.Fatalf("refused %s: 1 is held", got)
			}
			request(t, at, settle(1, 1, leader.Ack, 1, 1))
			want(t, "acknowledged", o.take(), "settled 1")
			if got := refused(plain("6")); got != "[0]" {
				t.Fatalf("refused %s: 2 and 4 are ready", got)
			}
			request(t, at, leader.Credit{Sub: 1, Messages: 1})
			want(t, "2", o.take(), "1:2")
			request(t, at, settle(1, 2, leader.Requeue, 2, 2))
			o.take()
			if got := refused(plain("7")); got != "[0]" {
				t.Fatalf("refused %s: 2 is back", got)
			}
			request(t, at, leader.Get{Sub: 2, Queue: q1})
			want(t, "a get", o.take(), "2:got true 2* left 1")
			r.changeLeader(resumes, "a")
			r.connect("a") // the edge no longer holds message 2
			synctest.Wait()
			if got := refused(plain("8")); got != "[0]" {
				t.Fatalf("refused %s: nothing is held at the next leader", got)
			}
		})
	}
}

func TestUnackedTotalsAreCommittedBeforeDelivery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &slowLog{}
		r := newRig(t, leader.Config{Log: log})
		r.configure(queue.Settings{MaxLength: limit(1), Overflow: queue.RejectPublish})
		_, o := r.connect("a", subscription(2, consumer(5)))
		r.publish("1")
		want(t, "the first delivery", o.take(), "2:subscribed <nil>", "2:1")
		log.hold(true)
		r.publish("2")
		want(t, "not before it is committed", o.take())
		log.hold(false)
		want(t, "then", o.take(), "2:2")
	})
}

// The Raft lease is lost while a delivery waits for a commit. The delivery must not be sent, because another leader may have delivered the
// message.
func TestPendingDeliveryIsNotSentUntilTheLeaderRegainsItsLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &slowLog{}
		r := newRig(t, leader.Config{Log: log})
		r.configure(queue.Settings{MaxLength: limit(1), Overflow: queue.RejectPublish})
		_, o := r.connect("a", subscription(2, consumer(5)))
		r.publish("1")
		want(t, "the first delivery", o.take(), "2:subscribed <nil>", "2:1")
		log.hold(true)
		r.publish("2")
		want(t, "not before it is committed", o.take())
		log.leased(never)
		log.hold(false)
		want(t, "not without a lease", o.take())
		log.leased(nil)
		time.Sleep(time.Second)
		want(t, "with one again", o.take(), "2:2")
	})
}

// A policy removes the limit while a delivery waits for a commit of the unacknowledged totals. Deliveries must stay in order.
func TestDeliveriesStayOrderedWhenTheLimitIsRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &slowLog{}
		r := newRig(t, leader.Config{Log: log})
		r.configure(queue.Settings{MaxLength: limit(10), Overflow: queue.RejectPublish})
		_, o := r.connect("a", subscription(1, consumer(5)))
		r.publish("0")
		want(t, "the numbers are reserved", o.take(), "1:subscribed <nil>", "1:0")
		log.hold(true)
		r.publish("1")
		want(t, "the log does not know yet", o.take())
		configured := make(chan error, 1)
		go func() {
			configured <- r.engine.Configure(t.Context(), q1, queue.Settings{VHost: "/", Name: "q1"})
		}()
		synctest.Wait()
		r.publish("2")
		want(t, "after the limit is removed", o.take())
		log.hold(false)
		want(t, "in order", o.take(), "1:1", "1:2")
		must(t, <-configured)
		r.publish("3")
		want(t, "no commit is waited for", o.take(), "1:3")
	})
}
