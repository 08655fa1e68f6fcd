package edge

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/transient"
	"github.com/warrenmq/warren/internal/inflight"
)

// counter counts confirms and deliveries without allocating. Read it after synctest.Wait.
type counter struct{ confirmed, delivered int }

func (c *counter) Confirmed(tags []uint64, _ error) { c.confirmed += len(tags) }
func (c *counter) Deliver(ds []leader.Delivery)     { c.delivered += len(ds) }
func (c *counter) Cancelled(error)                  {}

// gatedLog blocks proposals while mu is held, so that the number of batches does not depend on scheduling.
type gatedLog struct {
	*transient.Log
	mu sync.Mutex
}

func (l *gatedLog) Propose(batch []byte, done func([]queue.Result, error)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.Log.Propose(batch, done)
}

// The edge, the engine and the state machine allocate memory per batch, not per message.
func TestAllocationsFromPublishToAcknowledgement(t *testing.T) {
	const (
		messages = 1000
		runs     = 10
		limit    = messages / 4
	)
	synctest.Test(t, func(t *testing.T) {
		l := &local{}
		log := transient.NewLog(1<<30, func(touched []queue.ID) {
			engine, _, _ := l.Engine(1)
			engine.Applied(touched)
		})
		gated := &gatedLog{Log: log}
		defer l.lead(gated, leader.Config{})()
		e := newEdge(t, l)
		var count counter
		check := func(what string, f func()) {
			t.Helper()
			n := testing.AllocsPerRun(runs-1, func() { // AllocsPerRun adds one warm-up run
				f()
				time.Sleep(2 * leader.GatherInterval)
				synctest.Wait()
			})
			t.Logf("%s: %v allocations for %d messages", what, n, messages)
			if n > limit {
				t.Errorf("%s: more than %d allocations", what, limit)
			}
		}
		m := queue.Message{Exchange: "amq.direct", RoutingKey: "orders", Body: make([]byte, 12), TTL: queue.NoTTL}
		publish := func(to ...queue.ID) func() {
			return func() {
				gated.mu.Lock()
				defer gated.mu.Unlock()
				for i := range uint64(messages) {
					if err := e.Publish(t.Context(), to, &m, confirm.Receipt{Confirms: &count, Tag: i}); err != nil {
						t.Fatal(err)
					}
				}
			}
		}
		check("publish", publish(1))
		check("publish to ten queues", publish(2, 3, 4, 5, 6, 7, 8, 9, 10, 11))

		sub, err := e.Consume(t.Context(), 1, leader.Consumer{Bytes: 1 << 30}, inflight.Unlimited, &count)
		if err != nil {
			t.Fatal(err)
		}
		check("deliver", func() { sub.Credit(messages, 0) })
		first := uint64(1)
		check("acknowledge", func() {
			sub.Settle(leader.Ack, []queue.Range{{First: first, Last: first + messages - 1}})
			first += messages
		})

		var left uint64
		log.Locked(func(s *queue.State) { left = s.Queue(1).Messages() })
		if want := (counter{confirmed: 2 * runs * messages, delivered: runs * messages}); count != want || left != 0 {
			t.Errorf("got %+v with %d messages left, want %+v with none left", count, left, want)
		}
	})
}
