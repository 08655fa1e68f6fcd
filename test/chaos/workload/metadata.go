package workload

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/history"
)

const (
	metadataPeriod = 400 * time.Millisecond
	// objectLifetime is the interval at which all clients switch to a new queue and exchange. Switching keeps the linearizability check
	// fast, because each object accumulates only a few operations with an unknown outcome.
	objectLifetime = 30 * time.Second
)

// changeMetadata declares, inspects and deletes objects through one node. Clients on the other nodes use the same objects.
func (c *Clients) changeMetadata(ctx context.Context, node int) {
	rng := rand.New(rand.NewPCG(c.seed, uint64(node)))
	verbs := []history.Verb{history.Create, history.Create, history.Inspect, history.Inspect, history.Delete}
	c.reconnecting(ctx, node, func(s *session) {
		for c.pace(ctx, time.Duration(rng.Int64N(int64(2*metadataPeriod)))) {
			if s.IsClosed() && s.reopenChannel() != nil {
				return
			}
			began := c.rec.Now()
			op := history.Operation{Verb: verbs[rng.IntN(len(verbs))], Variant: 1 + rng.IntN(2)}
			kind, send := "queue", queueOperation
			if rng.IntN(3) == 0 {
				kind, send = "exchange", exchangeOperation
			}
			op.Object = fmt.Sprintf("%s-%d", kind, began/objectLifetime)
			err := s.do(func(ch *amqp.Channel) error { return send(ch, op) })
			e := history.Event{Type: history.Metadata, Node: node, Since: began, Operation: &op}
			if op.Outcome = outcome(err); op.Outcome == history.Unknown {
				e.Detail = err.Error()
			}
			c.rec.Record(e)
			if op.Outcome == history.Unknown {
				sleep(ctx, time.Second)
				return
			}
		}
		<-ctx.Done()
	})
}

// InspectEverywhere passively declares an object through each node and records the results. It fails if the nodes disagree.
func (c *Clients) InspectEverywhere(ctx context.Context, object string) error {
	send := queueOperation
	if strings.HasPrefix(object, "exchange") {
		send = exchangeOperation
	}
	var outcomes []history.Outcome
	for node := 1; node <= len(c.hosts); node++ {
		began, op := c.rec.Now(), history.Operation{Object: object, Verb: history.Inspect, Variant: 1}
		err := c.request(ctx, node, func(ch *amqp.Channel) error { return send(ch, op) })
		op.Outcome = outcome(err)
		c.rec.Record(history.Event{Type: history.Metadata, Node: node, Since: began, Operation: &op})
		outcomes = append(outcomes, op.Outcome)
		if op.Outcome == history.Unknown || op.Outcome != outcomes[0] {
			return errors.Join(fmt.Errorf("the nodes answered %v to a passive declare of %s", outcomes, object), err)
		}
	}
	return nil
}

func (s *session) reopenChannel() error {
	return s.do(func(*amqp.Channel) error {
		ch, err := s.conn.Channel()
		if err == nil {
			s.Channel = ch
		}
		return err
	})
}

func queueOperation(ch *amqp.Channel, op history.Operation) (err error) {
	switch op.Verb {
	case history.Create:
		_, err = ch.QueueDeclare(op.Object, true, false, false, false, amqp.Table{queueType: "quorum", "x-max-length": int32(op.Variant)})
	case history.Inspect:
		_, err = ch.QueueDeclarePassive(op.Object, true, false, false, false, nil)
	case history.Delete:
		_, err = ch.QueueDelete(op.Object, false, false, false)
	}
	return err
}

func exchangeOperation(ch *amqp.Channel, op history.Operation) error {
	kind := []string{amqp.ExchangeDirect, amqp.ExchangeFanout}[op.Variant-1]
	switch op.Verb {
	case history.Create:
		return ch.ExchangeDeclare(op.Object, kind, true, false, false, false, nil)
	case history.Inspect:
		return ch.ExchangeDeclarePassive(op.Object, kind, true, false, false, false, nil)
	}
	return ch.ExchangeDelete(op.Object, false, false)
}

// outcome classifies an AMQP error. It also checks the reply text, because 404 and 406 can mean that the queue is only unavailable, not
// missing or in conflict.
func outcome(err error) history.Outcome {
	switch e := brokerError(err); {
	case err == nil:
		return history.OK
	case e.Code == amqp.NotFound && strings.HasPrefix(e.Reason, "NOT_FOUND - no "):
		return history.NotFound
	case e.Code == amqp.PreconditionFailed && strings.Contains(e.Reason, "inequivalent"):
		return history.Conflict
	}
	return history.Unknown
}
