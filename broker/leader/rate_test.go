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

func atRate(rate float64) queue.Settings {
	return queue.Settings{Controls: queue.Controls{DeliveryRate: rate}}
}

// publishDistinct publishes n messages, each with its own routing key.
func (r *rig) publishDistinct(n int) {
	list := make([]queue.Message, n)
	for i := range list {
		list[i] = plain(fmt.Sprint(i + 1))
		list[i].RoutingKey = fmt.Sprint(i + 1)
	}
	r.send(list...)
}

func countPrefix(events []string, prefix string) (n int) {
	for _, e := range events {
		if strings.HasPrefix(e, prefix) && !strings.Contains(e, "subscribed") {
			n++
		}
	}
	return n
}

func TestDeliveryRateIsSharedFairlyByEveryDispatcher(t *testing.T) {
	noAck, filtered, grouped := consumer(1000), consumer(1000), atRate(4)
	noAck.NoAck, filtered.Filter, grouped.GroupKey = true, "TRUE", queue.GroupByRoutingKey
	for name, test := range map[string]struct {
		settings queue.Settings
		consumer leader.Consumer
	}{"plain": {atRate(4), consumer(1000)}, "no-ack": {atRate(4), noAck}, "filtered": {atRate(4), filtered}, "grouped": {grouped, consumer(1000)}} {
		subtest(t, name, func(t *testing.T) {
			r := newQueue(t, test.settings)
			_, a := r.connect("a", subscription(1, test.consumer))
			_, b := r.connect("b", subscription(1, test.consumer))
			synctest.Wait()
			r.publishDistinct(100)
			time.Sleep(2900 * time.Millisecond)
			if x, y := countPrefix(a.take(), "1:"), countPrefix(b.take(), "1:"); x != 6 || y != 6 {
				t.Errorf("the consumers got %d and %d messages in 2.9 s, want 6 each", x, y)
			}
		})
	}
}

func TestDeliveryRateLimitsBurstsAndChangesAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, atRate(100))
		_, o := r.connect("a", subscription(1, consumer(1000)))
		expect := func(when string, want int) {
			t.Helper()
			if got := countPrefix(o.take(), "1:"); got != want {
				t.Errorf("%s: %d deliveries, want %d", when, got, want)
			}
		}
		time.Sleep(2 * time.Second)
		r.publishDistinct(100)
		expect("after an idle time", 11)
		r.configure(atRate(0.5))
		time.Sleep(2100 * time.Millisecond)
		expect("at a lower rate", 1)
		r.configure(atRate(100))
		time.Sleep(100 * time.Millisecond)
		expect("at a higher rate", 10)
		r.changeLeader(resumes)
		_, o = r.connect("b", subscription(1, consumer(1000)))
		expect("after a leader change", 1)
		r.configure(queue.Settings{})
		expect("without a limit", 99)
	})
}

func TestGetsAlternateWithConsumersUnderADeliveryRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, atRate(4))
		r.publishDistinct(100)
		at, o := r.connect("a", subscription(1, consumer(1000)))
		for i := range 290 {
			time.Sleep(10 * time.Millisecond)
			request(t, at, leader.Get{Sub: uint64(i) + 2, Queue: q1})
			synctest.Wait()
		}
		events := o.take()
		if consumed, got := countPrefix(events, "1:"), strings.Count(strings.Join(events, ""), "got true"); consumed != 6 || got != 6 {
			t.Errorf("%d deliveries and %d gets in 2.9 s, want 6 each", consumed, got)
		}
	})
}

func TestAVeryLowDeliveryRateDelaysNeitherDrainsNorBrowsersNorLengthLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		settings := atRate(0.01)
		settings.MaxLength = limit(2)
		r := newQueue(t, settings)
		at, o := r.connect("a", subscription(1, consumer(5)))
		synctest.Wait()
		r.publish("a", "b", "c", "d")
		synctest.Wait()
		request(t, at, leader.Drain{Sub: 1})
		want(t, "the drain", messagesOnly(o.take()), "1:a", "1:drained 4, 2 ready")
		request(t, at, subscription(2, browser(5, "")))
		want(t, "the browser", messagesOnly(o.take()), "2:c", "2:d")
		request(t, at, leader.Get{Sub: 3, Queue: q1})
		want(t, "the get", o.take(), "3:got false  left 0")
	})
}

func TestGetsWaitInOrderForTheirTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, atRate(0.25))
		r.publishDistinct(10)
		at, o := r.connect("a")
		for sub := range uint64(4) {
			request(t, at, leader.Get{Sub: sub + 1, Queue: q1, RateWait: time.Hour})
		}
		for i, wanted := range [][]string{{"1:got true"}, {"2:got true"}, {"3:got true", "4:got false"}} {
			events := o.take()
			if !slices.EqualFunc(events, wanted, strings.HasPrefix) {
				t.Errorf("after %d s: %q, want %q", 4*i, events, wanted)
			}
			time.Sleep(4010 * time.Millisecond)
		}
	})
}

func TestAQueueThatIsPausedUnderAWaitingGetExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		settings := atRate(0.25)
		settings.Expires = limit(60_000)
		r, _ := queueWithContact(t, settings)
		r.publishDistinct(10)
		r.connect("a", leader.Get{Sub: 1, Queue: q1, NoAck: true}, leader.Get{Sub: 2, Queue: q1, NoAck: true, RateWait: time.Hour})
		synctest.Wait()
		settings.Paused = true
		r.configure(settings)
		time.Sleep(2 * time.Minute)
		if len(r.expired.list()) == 0 {
			t.Error("the queue did not expire")
		}
	})
}

func TestADrainWaitsForOneMessageUnderADeliveryRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueue(t, atRate(1))
		at, o := r.connect("a", subscription(1, consumer(5)))
		synctest.Wait()
		r.publish("a", "b", "c", "d")
		synctest.Wait()
		request(t, at, leader.Drain{Sub: 1})
		want(t, "before its turn", messagesOnly(o.take()), "1:a")
		time.Sleep(1100 * time.Millisecond)
		want(t, "after its turn", messagesOnly(o.take()), "1:b", "1:drained 3, 2 ready")
	})
}
