//go:build system

package sim

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// expectAt checks that the deliveries so far equal the string before just ahead of the due time, and equal want a second later.
func (s *Script) expectAt(due time.Time, before, want string) {
	s.tb.Helper()
	time.Sleep(time.Until(due) - 20*time.Millisecond)
	if got := s.Deliveries(0, 0); got != before {
		s.tb.Fatalf("just before the due time, the deliveries are %q, want %q", got, before)
	}
	time.Sleep(time.Second)
	if got := s.Deliveries(0, 0); got != want {
		s.tb.Fatalf("a second after the due time, the deliveries are %q, want %q", got, want)
	}
}

func TestScheduledMessagesSurviveFailoverAndRestart(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		s := c.Connect("s", c.Machines[1])
		s.Must(&wire.QueueDeclare{Queue: "q", Durable: true}, &wire.ConfirmSelect{})
		leads := c.Leads("q")
		other := c.Machines[(leads+1)%3]
		first, second := time.Now().Add(20*time.Second), time.Now().Add(90*time.Second)
		s.publishIDs("", "q", wire.Table{"x-deliver-at": first.UnixMilli()}, "second")
		s.publishIDs("", "q", wire.Table{"x-deliver-at": strconv.FormatInt(first.UnixMilli(), 10)}, "first")
		s.publishIDs("", "q", wire.Table{"x-deliver-at": first}, "canceled")
		s.AwaitConfirms(5 * time.Second)
		s.Abort()

		var changed struct{ Count int }
		s.api(other, "PUT", "/api/queues/%2F/q/scheduled/second", fmt.Sprintf(`{"deliver_at":%d}`, second.UnixMilli()), &changed)
		c.Machines[leads].Kill()
		time.Sleep(10 * time.Second)
		s.api(other, "DELETE", "/api/queues/%2F/q/scheduled/canceled", "", &changed)
		var page struct{ Messages []struct{ Payload string } }
		s.api(other, "GET", "/api/queues/%2F/q/scheduled", "", &page)
		var shown struct {
			Messages  int
			Scheduled int `json:"messages_scheduled"`
		}
		s.api(other, "GET", "/api/queues/%2F/q", "", &shown)
		if got := fmt.Sprint(changed, page, shown); got != "{1} {[{first} {second}]} {0 2}" {
			t.Errorf("the count, the list and the queue are %s", got)
		}
		k := c.Connect("k", other)
		k.Must(&wire.BasicConsume{Queue: "q", ConsumerTag: "c", NoAck: true})
		k.expectAt(first, "", "first")
		k.Abort()

		other.Crash()
		c.Machines[(leads+2)%3].Crash()
		c.Start()
		if !c.AwaitReady(time.Minute) {
			return
		}
		k = c.Connect("k", other)
		k.Must(&wire.BasicConsume{Queue: "q", ConsumerTag: "c", NoAck: true})
		k.expectAt(second, "", "second")
	})
}

func TestSchedulingOnOtherQueueTypesAndExchanges(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		s := c.Connect("s", c.Machines[0])
		s.Must(&wire.QueueDeclare{Queue: "transient", Exclusive: true},
			&wire.QueueDeclare{Queue: "stream", Durable: true, Arguments: wire.Table{"x-queue-type": "stream"}},
			&wire.QueueDeclare{Queue: "full", Durable: true, Arguments: wire.Table{
				"x-max-length": int32(0), "x-overflow": "reject-publish-dlx", "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "transient",
			}},
			&wire.ExchangeDeclare{Exchange: "later", Type: "x-delayed-message", Durable: true, Arguments: wire.Table{"x-delayed-type": "fanout"}},
			&wire.QueueBind{Queue: "transient", Exchange: "later"},
			&wire.BasicQos{PrefetchCount: 10},
			&wire.BasicConsume{Queue: "transient", ConsumerTag: "t"}, &wire.BasicConsume{Queue: "stream", ConsumerTag: "s"})
		start := time.Now()
		at := func(seconds time.Duration) time.Time { return start.Add(seconds * time.Second) }
		s.publishIDs("", "full", wire.Table{"x-deliver-at": at(60).UnixMilli()}, "refused")
		s.publishIDs("", "transient", wire.Table{"x-deliver-at": at(5).UnixMilli()}, "a")
		s.publishIDs("", "stream", wire.Table{"x-deliver-at": at(10).UnixMilli()}, "b")
		s.publishIDs("later", "", wire.Table{"x-deliver-at": at(15).UnixMilli(), "x-delay": int32(8000)}, "both")
		s.publishIDs("later", "", wire.Table{"x-delay": int32(8000)}, "moved")
		s.publishIDs("later", "", wire.Table{"x-delay": int32(8000)}, "canceled")
		time.Sleep(2 * time.Second)
		var changed struct{ Count int }
		s.api(c.Machines[1], "PUT", "/api/exchanges/%2F/later/scheduled/moved", fmt.Sprintf(`{"deliver_at":%d}`, at(20).UnixMilli()), &changed)
		s.api(c.Machines[2], "DELETE", "/api/exchanges/%2F/later/scheduled/canceled", "", &changed)
		s.expectAt(at(5), "refused", "refused a")
		s.expectAt(at(10), "refused a", "refused a b")
		s.expectAt(at(15), "refused a b", "refused a b both")
		s.expectAt(at(20), "refused a b both", "refused a b both moved")
	})
}

func TestAScheduledMessageIsDeduplicatedOnlyWhenItIsPublished(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		s := c.Connect("s", c.Machines[0])
		s.Must(&wire.QueueDeclare{Queue: "q", Durable: true, Arguments: wire.Table{"x-message-deduplication": true}}, &wire.BasicConsume{Queue: "q", ConsumerTag: "c"})
		due := time.Now().Add(5 * time.Second)
		for _, id := range []string{"a", "a", "b"} {
			s.publishIDs("", "q", wire.Table{"x-deliver-at": due.UnixMilli()}, id)
		}
		s.expectAt(due, "", "a b")
	})
}
