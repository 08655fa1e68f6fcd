package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/cluster"
)

// journal collects events for the checks of test/chaos. All messages come from one client.
type journal struct {
	began  time.Time
	mu     sync.Mutex
	events []history.Event
}

func (j *journal) record(e history.Event) {
	j.mu.Lock()
	defer j.mu.Unlock()
	e.At, e.Client = time.Since(j.began), "proof"
	j.events = append(j.events, e)
}

// fill publishes messages with the numbers from 0 to count-1, which must arrive in all destinations.
// If key is not nil, it gives the correlation ID of each message.
func (j *journal) fill(ctx context.Context, n *cluster.Node, queue string, count int, key func(seq int) string, destinations ...string) error {
	return onPatientChannel(ctx, n.AMQP, func(ch *amqp.Channel) (err error) {
		if err := ch.Confirm(false); err != nil {
			return err
		}
		confirms := make([]*amqp.DeferredConfirmation, count)
		for seq := range count {
			m := numbered(seq)
			if key != nil {
				m.CorrelationId = key(seq)
			}
			j.record(history.Event{Type: history.Publish, Seq: seq, Key: m.CorrelationId, Queues: destinations})
			if confirms[seq], err = ch.PublishWithDeferredConfirm("", queue, false, false, m); err != nil {
				return fmt.Errorf("fill %s: %w", queue, err)
			}
		}
		for seq, confirm := range confirms {
			if !confirm.Wait() {
				return fmt.Errorf("message %d for %s was not confirmed", seq, queue)
			}
			j.record(history.Event{Type: history.Confirm, Seq: seq})
		}
		return nil
	})
}

// check returns the first violations. Every confirmed message must have been delivered by now.
func (j *journal) check() error {
	j.record(history.Event{Type: history.Checkpoint, Since: time.Since(j.began), Final: true})
	j.record(history.Event{Type: history.End})
	found := history.Check(j.events)
	if len(found) == 0 {
		return nil
	}
	errs := []error{fmt.Errorf("%d violations", len(found))}
	for _, v := range found[:min(5, len(found))] {
		errs = append(errs, fmt.Errorf("%s at %.3f s: %s", v.Kind, v.At.Seconds(), v.Detail))
	}
	return errors.Join(errs...)
}
