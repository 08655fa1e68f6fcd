//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	scheduledMessages = 1_000_000
	// fullScheduleDuration is the lowest -duration that uses all scheduledMessages. A shorter run schedules proportionally fewer.
	fullScheduleDuration = 2 * time.Second
	// dueEvery means that about 1 in dueEvery scheduled messages becomes due during the measurement.
	dueEvery = 250
	// countLimit is the time allowed for the HTTP API to report the expected number of scheduled messages.
	countLimit = 15 * time.Second
)

// measureScheduling publishes scheduled messages to a queue on a new cluster. The sample fails if a message is delivered early.
func measureScheduling(ctx context.Context, s *session, w Workload, r *Result) error {
	due := int(scheduledMessages / dueEvery * min(w.Measure, fullScheduleDuration) / fullScheduleDuration)
	var lateness atomic.Int64 // the longest delay past a due time; written only by the consumer
	v := &variant{
		consumers: make([]amqp.Table, 1),
		headers: func(n int) amqp.Table {
			delay := time.Hour + rand.N(time.Hour)
			if n%(dueEvery+1) == 0 {
				delay = time.Second + rand.N(time.Second)
			}
			at := time.Now().Add(delay).UnixMilli()
			return amqp.Table{"x-deliver-at": at, "due": at} // repeat the time in "due", in case the broker removes x-deliver-at
		},
		check: func(_ int, d *amqp.Delivery) error {
			at, ok := d.Headers["due"].(int64)
			if !ok {
				return fmt.Errorf("message %s lost its due header", d.MessageId)
			}
			late := time.Since(time.UnixMilli(at))
			if late < 0 {
				return fmt.Errorf("scheduling is not in effect: a message was delivered %v early", -late)
			}
			lateness.Store(max(lateness.Load(), int64(late)))
			return nil
		},
	}
	s, t := v.applyTo(s), w.topology()
	t.NoConsumer = true // most messages are not due for an hour, so the load must not wait for them
	if err := errors.Join(s.declare(ctx, t), wait.Sleep(ctx, idleDelay)); err != nil {
		return err
	}
	before, err := s.meter.RSS()
	if err != nil {
		return err
	}
	err = withLoad(ctx, s, w, t, func(ctx context.Context, l *load) error {
		consumer, err := l.connect(s, 0, 0, "")
		if err != nil {
			return err
		}
		var delivered atomic.Int64 // count deliveries separately, so that the load divides CPU time by publishes instead of deliveries
		err = consumer.Consume(ctx, t, 0, func(err error) {
			delivered.Add(1)
			if err != nil {
				l.fail(err)
			}
		})
		if err != nil {
			return err
		}
		if err := s.measureLoad(ctx, l, featureLimit, due*(dueEvery+1), r); err != nil {
			return err
		}
		for delivered.Load() < int64(due) {
			if err := wait.Sleep(ctx, quietInterval); err != nil {
				return fmt.Errorf("got %d of %d due messages: %w", delivered.Load(), due, err)
			}
		}
		return context.Cause(ctx)
	})
	if err != nil {
		return err
	}
	after, err := s.meter.RSS()
	if err != nil {
		return err
	}
	if err := wait.Sleep(ctx, settleDelay/(fullScheduleDuration/min(w.Measure, fullScheduleDuration))); err != nil {
		return err
	}
	atRest, err := s.meter.RSS()
	if err != nil {
		return err
	}
	for node := range before {
		r.RSSGrowthAtRest = max(r.RSSGrowthAtRest, atRest[node]-before[node])
		r.RSSGrowth = max(r.RSSGrowth, r.NodeRSS[node]-before[node], after[node]-before[node])
	}
	r.MaxLateness = time.Duration(lateness.Load())
	return s.awaitScheduled(ctx, t, due*dueEvery)
}

// awaitScheduled waits until the statistics of a topology's first queue show the given number of scheduled messages.
func (s *session) awaitScheduled(ctx context.Context, t Topology, want int) error {
	for deadline := time.Now().Add(countLimit); ; {
		var queue struct {
			Scheduled int `json:"messages_scheduled"`
		}
		err := callAPI(ctx, s.Processes().Nodes[t.Leader(0)], http.MethodGet, "/queues/%2F/"+t.Queue(0), "", &queue)
		if err != nil || queue.Scheduled == want {
			return err
		}
		if time.Now().After(deadline) || wait.Sleep(ctx, quietInterval) != nil {
			return fmt.Errorf("queue %s has %d scheduled messages instead of %d", t.Queue(0), queue.Scheduled, want)
		}
	}
}
