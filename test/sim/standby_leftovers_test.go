//go:build system

package sim

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

func TestAPendingExchangeTakesItsNameWhenTheOldOneHasDrained(t *testing.T) {
	withSingleNodes(t, func(p pairTest) {
		s := p.east.client()
		declare := func(queue string, delay int32) {
			s.fillQueue(queue, nil)
			s.Must(&wire.ExchangeDeclare{Exchange: "x", Type: "x-delayed-message", Durable: true, Arguments: wire.Table{"x-delayed-type": "fanout"}},
				&wire.QueueBind{Exchange: "x", Queue: queue})
			s.publishIDs("x", "", wire.Table{"x-delay": delay}, queue)
			s.AwaitConfirms(10 * time.Second)
		}
		declare("old", 300_000)
		s.fillQueue("events", wire.Table{"x-queue-type": "stream"}, "1")
		s.fillQueue("limited", nil, "2")
		s.fillQueue("empty", nil)
		p.followWithShift()
		heal := p.cutLink()
		s.Must(&wire.ExchangeDelete{Exchange: "x"},
			&wire.QueueDelete{Queue: "events"}, &wire.QueueDelete{Queue: "limited"}, &wire.QueueDelete{Queue: "empty"})
		declare("new", 600_000)
		s.fillQueue("events", wire.Table{"x-queue-type": "stream"})
		s.fillQueue("limited", wire.Table{"x-max-length": int32(1)})
		s.fillQueue("empty", wire.Table{"x-max-length": int32(1)})
		p.publishRandom(p.east, "backlog", 8<<20)
		p.west.SlowDisks(50 * time.Millisecond)
		heal()
		p.west.pollPeriod = 10 * time.Millisecond
		if !p.west.Await(time.Minute, "the standby has the new delayed message", func() bool {
			return strings.Contains(p.expectStatus(p.west, "GET", "/api/exchanges/%2F", nil, http.StatusOK), "warren.pending.") &&
				strings.Contains(p.expectStatus(p.west, "GET", "/api/queues/%2F/new", nil, http.StatusOK), `"messages_delayed":1`)
		}) {
			return
		}
		p.cutLink()
		p.promote()
		expectLeftovers := func(want ...string) {
			p.Helper()
			if got := p.status(p.west).Leftovers; !slices.EqualFunc(got, want, strings.Contains) {
				p.Errorf("the leftovers are %q, want %q", got, want)
			}
		}
		time.Sleep(time.Minute)
		expectLeftovers("warren.pending.", "offsets", "length limit")
		time.Sleep(6 * time.Minute)
		expectLeftovers("offsets", "length limit")
		s = p.west.client()
		s.publishIDs("x", "", nil, "later")
		s.AwaitConfirms(10 * time.Second)
		time.Sleep(4 * time.Minute)
		p.expectQueue(p.west, "old", "old")
		p.expectQueue(p.west, "new", "later new")
	})
}
