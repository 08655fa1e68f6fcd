package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/chaos/workload"
	"github.com/warrenmq/warren/test/cluster"
)

// transferWorkers is large, because each transaction waits for several log entries in a row.
const transferWorkers = 120

// transferRun is the state that the workers of the transfers proof share.
type transferRun struct {
	journal
	source  string
	targets []string
	period  time.Duration // between the transfers of one worker, at least

	attempts, committed, rolledBack, unknown atomic.Int64
}

// transfers moves each message of one queue into two others, with one transaction per message,
// while the leaders of the three queues are killed in turn.
func transfers(ctx context.Context, r *run) error {
	total := 100_000
	if r.short {
		total = 5_000
	}
	queues := []string{"source", "left", "right"}
	return withCluster(ctx, r, cluster.Options{}, func(w *cluster.Warren) error {
		if err := declareOnEachNode(ctx, w, queues); err != nil {
			return err
		}
		t := &transferRun{journal: journal{began: time.Now()}, source: queues[0], targets: queues[1:], period: r.killTime() * transferWorkers / time.Duration(total)}
		if err := t.fill(ctx, w.Nodes[0], t.source, total, nil, t.targets...); err != nil {
			return err
		}
		var workers []func(context.Context) error
		for i := range transferWorkers {
			workers = append(workers, func(ctx context.Context) error {
				return roam(ctx, w.Addrs(), i, func(ch *amqp.Channel) error { return t.work(ctx, ch) })
			})
		}
		working := inBackground(ctx, workers...)
		// The workers do not learn every outcome, so the progress is the length of a target queue.
		stalled := killLeaders(ctx, r, w, queues, func() int {
			count, _ := ready(ctx, w.Nodes[0], t.targets[0]) // an error counts as no progress
			return count
		}, total)
		working.stop()
		r.printf("%d messages; %d commits succeeded, %d had an unknown outcome, %d transactions were rolled back or aborted",
			total, t.committed.Load(), t.unknown.Load(), t.rolledBack.Load())
		return errors.Join(stalled, t.verify(ctx, r, w.Nodes[0]))
	})
}

// declareOnEachNode declares one queue through each node, and checks that their leaders differ.
func declareOnEachNode(ctx context.Context, w *cluster.Warren, queues []string) error {
	if err := limited(ctx, stallLimit, w.AwaitHome); err != nil {
		return err
	}
	led := map[*cluster.Node]string{}
	for i, q := range queues {
		if err := declare(ctx, w.Nodes[i], q); err != nil {
			return err
		}
		leader, err := w.QueueLeader(ctx, q)
		if err != nil {
			return err
		}
		if other, ok := led[leader]; ok {
			return fmt.Errorf("%s leads both %s and %s", leader.Name, other, q)
		}
		led[leader] = q
	}
	return nil
}

func (t *transferRun) work(ctx context.Context, ch *amqp.Channel) error {
	if err := ch.Tx(); err != nil {
		return err
	}
	deliveries, err := consumeWithPrefetch(ch, t.source, 2)
	if err != nil {
		return err
	}
	for d := range deliveries {
		next := time.Now().Add(t.period)
		if rand.IntN(20) == 0 {
			if err := t.transfer(ch, d, true); err != nil {
				return err
			}
		}
		if err := t.transfer(ch, d, false); err != nil {
			return err
		}
		waitUntil(ctx, next)
	}
	return amqp.ErrClosed
}

func (t *transferRun) transfer(ch *amqp.Channel, d amqp.Delivery, rollBack bool) error {
	e := history.Event{Type: history.Commit, Seq: numberOf(d), Queues: t.targets, Attempt: t.attempts.Add(1), Outcome: history.Refused, Detail: "no commit was sent"}
	defer func() { t.record(e) }()
	m := numbered(e.Seq)
	m.Headers = amqp.Table{"attempt": e.Attempt}
	for _, q := range t.targets {
		if err := ch.Publish("", q, false, false, m); err != nil {
			return err
		}
	}
	if err := d.Ack(false); err != nil {
		return err
	}
	if rollBack {
		t.rolledBack.Add(1)
		return ch.TxRollback()
	}
	err := ch.TxCommit()
	switch e.Outcome = workload.CommitOutcome(err); e.Outcome {
	case history.OK:
		t.committed.Add(1)
	case history.Refused:
		e.Detail = err.Error()
		t.rolledBack.Add(1)
	default:
		t.unknown.Add(1)
	}
	return err
}

// verify requires that each message is in both targets once, and no longer in the source.
func (t *transferRun) verify(ctx context.Context, r *run, n *cluster.Node) error {
	left := 0
	if err := consumeAll(ctx, n, t.source, func(amqp.Delivery) { left++ }); err != nil {
		return err
	}
	var errs []error
	if left > 0 {
		errs = append(errs, fmt.Errorf("%d messages are left in the source queue", left))
	}
	for _, q := range t.targets {
		count := 0
		// The flag is not recorded, so the check reports any second copy of a message.
		errs = append(errs, consumeAll(ctx, n, q, func(d amqp.Delivery) {
			attempt, _ := d.Headers["attempt"].(int64)
			t.record(history.Event{Type: history.Deliver, Queue: q, Seq: numberOf(d), Attempt: attempt})
			count++
		}))
		r.printf("%s holds %d messages", q, count)
	}
	return errors.Join(append(errs, t.check())...)
}
