package leader_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/budget"
)

func TestAConsumerKeepsItsTurnUntilItsEdgeResponds(t *testing.T) {
	for _, response := range []string{"granted", "refused", "late", "detached"} {
		subtest(t, response, func(t *testing.T) {
			r, preferred := newRig(t, leader.Config{}), consumer(10)
			preferred.Priority = 1
			at, first := r.connect("a", leader.Window{}, subscription(1, preferred))
			_, second := r.connect("b", subscription(1, consumer(10)))
			first.take()
			second.take()
			r.send(withTTL("m", 0))
			want(t, "before the response", append(first.take(), second.take()...))
			recipient := second
			switch response {
			case "granted":
				recipient = first
				request(t, at, leader.Reserved{ID: 1, Bytes: 1000})
			case "refused":
				request(t, at, leader.Reserved{ID: 1})
			case "late":
				time.Sleep(time.Second)
			case "detached":
				at.Detach()
			}
			want(t, "after the response", recipient.take(), "1:m")
		})
	}
}

func TestALargeMessageIsReadOnlyAfterItsReservation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, memory := new(readCounter), budget.New(1<<30)
		r := newRig(t, leader.Config{Log: log, Memory: memory})
		r.publish(strings.Repeat("x", 100<<10))
		at, _ := r.connect("a", leader.Ping{}, leader.Window{}, subscription(1, consumer(1)))
		check := func(when string, reads, bytes int64) {
			synctest.Wait()
			if held := memory.Status().Uses[budget.Reading].Bytes; log.reads.Load() != reads || held != bytes {
				t.Fatalf("%s: %d reads and %d bytes, want %d and %d", when, log.reads.Load(), held, reads, bytes)
			}
		}
		check("before the reservation", 0, 0)
		request(t, at, leader.Reserved{ID: 1, Bytes: 110 << 10})
		check("on the way to the edge", 1, 110<<10)
		time.Sleep(time.Minute)
		check("after the edge was evicted", 1, 0)
	})
}

func TestASmallDeliveryDoesNotPointIntoALargeEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		r.publish("small", strings.Repeat("x", 100<<10))
		_, o := r.connect("a", subscription(1, consumer(1)))
		delivered := o.lastDelivery().Message.Body
		var it queue.Item
		r.state(func(q *queue.Queue) { it, _ = q.Lookup(1) })
		stored, _, err := r.log.Message(it.Ref)
		must(t, err)
		if string(delivered) != "small" || &delivered[0] == &stored.Body[0] {
			t.Errorf("the delivered body %q is not a copy of the stored body", delivered)
		}
	})
}

func TestDeadLettersWaitForMemoryInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		memory, large := budget.New(1<<20), strings.Repeat("x", 20<<10)
		other := memory.Account(budget.Publishing, "/")
		other.Charge(1 << 20)
		r := newRig(t, leader.Config{Memory: memory})
		r.configure(overflowingAt(0))
		r.publish(large, "small")
		want(t, "without memory", r.router.take())
		other.Close()
		want(t, "with memory", r.router.take(), "q1:"+large+" maxlen", "q1:small maxlen")
		if held := memory.Status().Uses[budget.Publishing].Bytes; held != 0 {
			t.Errorf("%d bytes are still held", held)
		}
	})
}

func TestAConsumerStopsWaitingForAMessageThatHasExpired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		at, o := r.connect("a", leader.Window{Bytes: 1000}, subscription(1, consumer(10)))
		o.take()
		r.send(withTTL(strings.Repeat("x", 2000), time.Second), plain("small"))
		want(t, "behind the large message", o.take())
		request(t, at, leader.Reserved{ID: 1})
		time.Sleep(2 * time.Second)
		want(t, "after it has expired", o.take(), "1:small")
	})
}
