package workload

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/history"
)

const (
	dropPeriod = time.Second
	// closeLimit is shorter than Warren's timeout for deleting a connection's exclusive queues. After that timeout, Warren sends close-ok
	// and retries the deletion in the background.
	closeLimit = time.Second
)

// dropTemporaryQueues declares and drops temporary queues, and has every node look for each queue as soon as the drop is acknowledged.
// Names are never reused, so the history is not linearizable if any node finds such a queue.
func (c *Clients) dropTemporaryQueues(ctx context.Context) {
	var observers sync.WaitGroup
	defer observers.Wait()
	dropped := make([]chan string, len(c.hosts))
	for i := range dropped {
		dropped[i] = make(chan string, 8)
		observers.Go(func() { c.observeDropped(ctx, i+1, dropped[i]) })
	}
	rng := rand.New(rand.NewPCG(c.seed, 0))
	for round := 0; c.pace(ctx, dropPeriod); round++ {
		node, name, began := c.after(1, round), fmt.Sprintf("dropped-%d", round), c.rec.Now()
		if c.declareAndDrop(ctx, node, name, rng) != nil {
			continue
		}
		op := history.Operation{Object: name, Verb: history.Delete, Outcome: history.OK}
		c.rec.Record(history.Event{Type: history.Metadata, Node: node, Since: began, Operation: &op})
		for _, names := range dropped {
			select {
			case names <- name:
			default: // the observer's node is unavailable
			}
		}
	}
}

func (c *Clients) declareAndDrop(ctx context.Context, node int, name string, rng *rand.Rand) error {
	s, err := c.dial(ctx, node)
	if err != nil {
		return err
	}
	defer s.drop()
	exclusive := rng.IntN(3) > 0
	return s.do(func(ch *amqp.Channel) error {
		// The queue TTL removes an auto-delete queue whose deletion failed.
		if _, err := ch.QueueDeclare(name, false, !exclusive, exclusive, false, amqp.Table{"x-expires": int32(60_000)}); err != nil {
			return err
		}
		if exclusive && rng.IntN(2) == 0 {
			defer time.AfterFunc(closeLimit, s.drop).Stop()
			return s.conn.Close()
		}
		_, err := ch.QueueDelete(name, false, false, false)
		return err
	})
}

// observeDropped looks for dropped queues through one node. After a reconnect, it repeats the last queue, which a restarted node may have
// found again in its log.
func (c *Clients) observeDropped(ctx context.Context, node int, dropped <-chan string) {
	rng := rand.New(rand.NewPCG(c.seed, uint64(node)))
	var name string
	c.reconnecting(ctx, node, func(s *session) {
		closed := s.conn.NotifyClose(make(chan *amqp.Error, 1))
		for name == "" || c.lookFor(s, node, name, rng) {
			select {
			case name = <-dropped:
			case <-closed:
				return
			case <-ctx.Done():
				return
			}
		}
		sleep(ctx, time.Second)
	})
}

// lookFor records whether a queue exists, and reports whether the session is still usable. It sends only one kind of request, because the
// first request can bring the node up to date.
func (c *Clients) lookFor(s *session, node int, name string, rng *rand.Rand) bool {
	op := history.Operation{Object: name, Verb: history.Inspect}
	e := history.Event{Type: history.Metadata, Node: node, Since: c.rec.Now(), Operation: &op}
	returned := false
	err := s.do(func(ch *amqp.Channel) (err error) {
		switch rng.IntN(3) {
		case 0:
			_, err = ch.QueueDeclarePassive(name, false, false, false, false, nil)
		case 1:
			e.Name = "basic.get"
			_, _, err = ch.Get(name, true)
		default:
			e.Name = "mandatory publish"
			returned, err = publishMandatory(ch, name)
		}
		return err
	})
	switch op.Outcome = outcome(err); {
	case returned:
		op.Outcome = history.NotFound
	case brokerError(err).Code == amqp.ResourceLocked:
		op.Outcome = history.OK
	case op.Outcome == history.Unknown:
		e.Detail = err.Error()
	}
	c.rec.Record(e)
	return op.Outcome != history.Unknown && s.do((*amqp.Channel).Close) == nil && s.reopenChannel() == nil
}

// publishMandatory reports whether a message to the queue was returned before its confirm. Call it only once per channel.
func publishMandatory(ch *amqp.Channel, queue string) (returned bool, err error) {
	returns := ch.NotifyReturn(make(chan amqp.Return, 1))
	if err := ch.Confirm(false); err != nil {
		return false, err
	}
	confirm, err := ch.PublishWithDeferredConfirm("", queue, true, false, amqp.Publishing{})
	if err != nil {
		return false, err
	}
	if !confirm.Wait() {
		return false, errors.New("the message was not confirmed")
	}
	return len(returns) > 0, nil
}
