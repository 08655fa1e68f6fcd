package workload

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/history"
)

const (
	// jobsRate is low enough to pace a backlog, and high enough not to prolong the drain by more than a few seconds.
	jobsRate = 20
	// A long job takes longJobSteps steps, which together last longer than history.JobTimeout.
	longJobSteps = 6
	longJobStep  = history.JobTimeout / 4
)

// addControls gives some work queues a delivery rate or a backoff. It also adds a queue of long jobs, which has all controls.
func (t *seamTopology) addControls(rng *rand.Rand, prefix string, nodes int) {
	for _, q := range t.work {
		q.initial = withControls(q.initial, rng)
	}
	jobs := &seamQueue{
		name: prefix + "jobs", key: prefix + "jobs", kind: pick(rng, "classic", "quorum"), home: 1 + rng.IntN(nodes), byPolicy: oneIn(rng, 2), consumed: true,
	}
	jobs.initial = jobs.defaults()
	jobs.initial.Grouped, jobs.initial.DeliveryRate, jobs.initial.Backoff, jobs.initial.Extendable = oneIn(rng, 3), jobsRate, true, true
	t.all = append(t.all, jobs)
}

func withControls(s history.Settings, rng *rand.Rand) history.Settings {
	s.DeliveryRate, s.Backoff = pick(rng, 0, 0, jobsRate, 40.5), oneIn(rng, 3)
	return s
}

// consumeJobs is like the loop of overAMQP, but holds some deliveries for longer than the consumer timeout.
func (c *seamConsumer) consumeJobs(ctx context.Context, s *session, deliveries <-chan amqp.Delivery) error {
	if err := s.Confirm(false); err != nil {
		return err
	}
	for d := range deliveries {
		if oneIn(c.rng, 4) {
			if err := c.runLongJob(ctx, s, d); err != nil {
				return err
			}
		}
		if err := c.settleAMQP(s, d); err != nil {
			return err
		}
	}
	return errors.New("the consumer has ended")
}

// runLongJob extends the consumer timeout before each step. The first extension may be refused, because a fault can delay a delivery.
func (c *seamConsumer) runLongJob(ctx context.Context, s *session, d amqp.Delivery) error {
	var extended time.Duration
	for step := range longJobSteps {
		sent := c.c.rec.Now()
		confirm, err := s.PublishWithDeferredConfirm("", "amq.warren.extend-timeout", false, false, amqp.Publishing{Body: fmt.Append(nil, d.DeliveryTag)})
		if err != nil {
			return err
		}
		if !confirm.Wait() {
			if step > 0 && !s.IsClosed() {
				seq, _ := c.identify(c.q, d.Body)
				c.record(history.Event{Type: history.SeamExtensionRefused, Queue: c.q.name, Seq: seq, Node: c.node, Since: extended})
			}
			return errors.New("the extension was not confirmed")
		}
		extended = sent
		if !sleep(ctx, longJobStep) {
			return ctx.Err()
		}
	}
	return nil
}
