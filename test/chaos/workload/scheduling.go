package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/history"
)

const (
	// defaultLateness is the maximum lateness of a scheduled message: Warren's guarantee of 1 s, plus a margin for a busy machine.
	defaultLateness = 5 * time.Second
	// maxDelay is the longest delay requested when publishing or rescheduling a message.
	maxDelay        = 4 * time.Second
	schedulePeriod  = 400 * time.Millisecond
	delayedExchange = "delayed"
)

// scheduling returns a workload that publishes scheduled messages to a queue, a stream queue and a delayed exchange. It cancels or
// reschedules some of the messages.
func (c *Clients) scheduling() feature {
	f := feature{queues: []queue{
		{name: "scheduled", home: 3, args: amqp.Table{queueType: "quorum"}, readers: on(history.Rules{Lateness: c.Lateness}, 1)},
		{name: "scheduled-stream", home: 1, args: amqp.Table{queueType: "stream"}, readers: on(history.Rules{Lateness: c.Lateness, Stream: "scheduled-stream"}, 2)},
		// Set DeadLetters to allow unflagged duplicates, because a delayed exchange forwards at least once, as dead-lettering does.
		{name: "delayed", home: 2, readers: on(history.Rules{Lateness: c.Lateness, DeadLetters: true, RelativeTimes: true}, 3)},
	}}
	schedulers := []*scheduler{
		{queue: "scheduled", node: 2, key: "scheduled", resource: "/api/queues/%2F/scheduled"},
		{queue: "scheduled-stream", node: 3, key: "scheduled-stream", resource: "/api/queues/%2F/scheduled-stream"},
		{queue: "delayed", node: 1, exchange: delayedExchange, resource: "/api/exchanges/%2F/" + delayedExchange},
	}
	for _, s := range schedulers {
		s.Clients = c
		f.clients = append(f.clients, s.run)
	}
	f.setUp = func(ctx context.Context) error {
		for _, s := range schedulers {
			c.rec.Record(history.Event{Type: history.Publisher, Client: s.queue, Node: s.node})
		}
		return c.declareExchange(ctx, delayedExchange, "x-delayed-message", amqp.Table{"x-delayed-type": "fanout"}, "delayed")
	}
	return f
}

// scheduler publishes the scheduled messages for one queue.
type scheduler struct {
	*Clients
	queue         string
	node          int
	exchange, key string
	resource      string // HTTP API path of the queue or exchange that holds the messages
}

func (s *scheduler) run(ctx context.Context) {
	rng := rand.New(rand.NewPCG(s.seed, uint64(s.node)))
	// Favor short delays, so that cancel and reschedule requests often race with the message becoming due.
	delay := func() time.Duration { return time.Duration(rng.Float64() * rng.Float64() * float64(maxDelay)) }
	p := &publisher{Clients: s.Clients, name: s.queue, node: s.node, customize: func(seq int, m *message) {
		d := delay()
		due, epoch := s.timeAfter(d)
		m.due, m.MessageId, m.Headers = due, fmt.Sprint(seq), amqp.Table{"x-deliver-at": epoch}
		if s.exchange != "" {
			m.Headers = amqp.Table{"x-delay": d.Milliseconds()}
		}
	}}
	defer p.waiters.Wait()
	for s.pace(ctx, schedulePeriod) {
		if p.connect(ctx) != nil {
			continue
		}
		r := p.publish(s.exchange, s.key, s.queue)
		action, node, newDelay := rng.IntN(4), 1+rng.IntN(len(s.hosts)), delay()
		p.waiters.Go(func() {
			if action > 1 || !r.wait() {
				return
			}
			e := history.Event{Type: history.Cancel, Client: p.name, Seq: r.seq, Node: node}
			path := fmt.Sprintf("%s/scheduled/%d", s.resource, r.seq)
			if action == 0 {
				s.recordCall(ctx, e, http.MethodDelete, path, "")
				return
			}
			due, epoch := s.timeAfter(newDelay)
			e.Type, e.Due = history.Reschedule, due
			s.recordCall(ctx, e, http.MethodPut, path, fmt.Sprintf(`{"deliver_at":%d}`, epoch))
		})
	}
}

// timeAfter returns now+d in two forms: as a history timestamp and as Unix milliseconds.
func (c *Clients) timeAfter(d time.Duration) (time.Duration, int64) {
	return c.rec.Now() + d, time.Now().Add(d).UnixMilli()
}
