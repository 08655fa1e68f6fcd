package amqp10_test

import (
	"context"
	"testing"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire10"
)

// watchedQueues reports the outcomes that reach the queues.
type watchedQueues struct {
	core.Queues
	outcomes chan leader.Outcome
}

type watchedSubscription struct {
	core.Subscription
	outcomes chan leader.Outcome
}

func (q watchedQueues) Subscribe(ctx context.Context, id queue.ID, c leader.Consumer, sink core.Deliveries) (core.Subscription, error) {
	sub, err := q.Queues.Subscribe(ctx, id, c, sink)
	return watchedSubscription{sub, q.outcomes}, err
}

func (s watchedSubscription) Settle(outcome leader.Outcome, ranges []queue.Range) {
	s.outcomes <- outcome
	s.Subscription.Settle(outcome, ranges)
}

func TestJMSReleasedOutcomeIsNotAClientRequeueIfTheLinkHasNoCredit(t *testing.T) {
	for name, row := range map[string]struct {
		level  uint64
		credit uint32
		want   leader.Outcome
	}{
		"a stopped link returns its prefetch": {level.Fourth, 1, leader.Interrupt},
		"a listener has thrown":               {level.Fourth, 10, leader.Requeue},
		"during a rolling upgrade":            {level.Third, 1, leader.Requeue},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, r *rig) {
				outcomes := make(chan leader.Outcome, 8)
				r.coreCfg.Queues = watchedQueues{r.coreCfg.Queues, outcomes}
				r.SetLevel(row.level)
				r.fillQueue("a")
				c, _ := r.attachConsumer(jmsLink)
				c.Credit(0, 0, row.credit)
				c.ExpectBodies("a")
				c.Settle(0, 0, wire10.Released{})
				if got := <-outcomes; got != row.want {
					t.Errorf("the queue got outcome %d, want %d", got, row.want)
				}
			})
		})
	}
}
