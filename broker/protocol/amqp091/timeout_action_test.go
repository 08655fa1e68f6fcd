package amqp091_test

import (
	"cmp"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
)

func withAction(value any) wire.Table {
	if value == nil {
		return nil
	}
	return wire.Table{"x-consumer-timeout-action": value}
}

func TestH11TheMostSpecificTimeoutActionApplies(t *testing.T) {
	for name, test := range map[string]struct {
		name, product           string
		node                    policy.TimeoutAction
		policy, queue, consumer any
		closes                  bool
	}{
		"none":                    {},
		"node":                    {node: "close", closes: true},
		"policy":                  {policy: "close", closes: true},
		"queue":                   {queue: []byte(" close"), closes: true},
		"consumer":                {consumer: []byte("close "), closes: true},
		"policy over node":        {node: "close", policy: "cancel"},
		"queue over policy":       {policy: "close", queue: "cancel"},
		"consumer over queue":     {queue: "close", consumer: "cancel"},
		"Dramatiq":                {name: "default.DQ", closes: true},
		"Remoulade":               {name: "default.DQ", product: "AMQPStorm", closes: true},
		"Celery":                  {name: "default.DQ", product: "py-amqp"},
		"Dramatiq with a setting": {name: "default.DQ", node: "cancel"},
		"Celery with a policy":    {product: "py-amqp", policy: "close", closes: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, q := coretest.New(t), cmp.Or(test.name, "q")
				b.SetLevel(level.Sixth)
				cfg := amqptest.NewConfig(b)
				cfg.ConsumerTimeout, cfg.ConsumerTimeoutAction = time.Minute, test.node
				ln, broker, stop := servePipes(t, cfg)
				defer stop()
				c, startOk := amqptest.NewClient(t, ln.dial()), amqptest.DefaultStartOk()
				startOk.ClientProperties["product"] = cmp.Or(test.product, "Pika Python Client Library")
				c.Login(startOk)
				c.OpenVHost("/")
				c.Channel(1)
				c.Declare(1, &wire.QueueDeclare{Queue: q, Arguments: withAction(test.queue)})
				fill(c, 1, q, 0, 2)
				c.Consume(1, &wire.BasicConsume{Queue: q, Arguments: withAction(test.consumer)})
				expectDeliveries(t, c, 1, 0, 2, false)
				if test.policy != nil { // it also applies to a running consumer
					p := policy.Policy{Name: "p", Pattern: "q", ApplyTo: "queues", Definition: map[string]any{"consumer-timeout-action": test.policy}}
					if _, err := b.Apply(t.Context(), topology.SetPolicy{VHost: "/", Policy: p}); err != nil {
						t.Fatal(err)
					}
				}
				time.Sleep(time.Minute)
				if test.closes {
					c.ExpectChannelClose(1, 406, timedOutAfterAMinute)
				} else {
					amqptest.Expect[*wire.BasicCancel](c, 1)
				}
				c.Channel(2)
				if ready, consumers := c.Counts(2, q); ready != 2 || consumers != 0 || b.Failures("/", q) != 0 {
					t.Errorf("%d ready, %d consumers, %d failed deliveries; want 2, 0, 0", ready, consumers, b.Failures("/", q))
				}
				if q == "q" {
					expectOneTimeoutOfQ(t, broker)
				}
			})
		})
	}
}

func TestAnInvalidTimeoutActionIsRefused(t *testing.T) {
	_, c := open(t)
	c.Declare(1, &wire.QueueDeclare{Queue: "q"})
	for value, quoted := range map[any]string{"Close": `"Close"`, "": `""`, int32(1): "1"} {
		for _, m := range []wire.Method{
			&wire.QueueDeclare{Queue: "q", Arguments: withAction(value)}, &wire.BasicConsume{Queue: "q", Arguments: withAction(value)},
		} {
			c.Send(1, m)
			c.ExpectChannelClose(1, 406,
				"PRECONDITION_FAILED - invalid arg 'x-consumer-timeout-action' for queue 'q' in vhost '/': "+quoted+" is not one of cancel and close")
			c.Channel(1)
		}
	}
}
