package amqp091_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
)

// mostHeaders returns a table with the maximum allowed number of headers. The names are short to maximize the decoding cost per byte.
func mostHeaders() wire.Table {
	headers := wire.Table{}
	for i := range wire.TableEntriesMax {
		headers[fmt.Sprint(i)] = true
	}
	return headers
}

func getHeaders(c *amqptest.Client, queue string) wire.Table {
	c.Send(1, &wire.BasicGet{Queue: queue})
	amqptest.Expect[*wire.BasicGetOk](c, 1)
	p, _ := c.Message()
	return p.Headers
}

func TestMessageAtTheHeaderLimitCanBeRedeliveredAndRepublished(t *testing.T) {
	b, c := open(t)
	c.Declare(1, &wire.QueueDeclare{Queue: "q", Durable: true, Arguments: wire.Table{"x-queue-type": "quorum"}})
	c.Publish(1, &wire.BasicPublish{RoutingKey: "q"}, wire.Properties{Headers: mostHeaders()}, "m")
	getHeaders(c, "q")
	c.Send(1, &wire.BasicReject{DeliveryTag: 1, Requeue: true})
	got := getHeaders(c, "q")
	if len(got) != wire.TableEntriesMax+2 || got["x-delivery-count"] != int64(1) {
		t.Fatalf("%d headers, x-delivery-count %v", len(got), got["x-delivery-count"])
	}
	c.Publish(1, &wire.BasicPublish{RoutingKey: "q"}, wire.Properties{Headers: got}, "m")
	if again := getHeaders(c, "q"); len(again) != len(got) {
		t.Errorf("republished with %d headers, want %d", len(again), len(got))
	}

	b.View(func(t *topology.Topology) { t.SetLevel(level.First) })
	c.Publish(1, &wire.BasicPublish{RoutingKey: "q"}, wire.Properties{Headers: got}, "m")
	c.ExpectChannelClose(1, 406, "PRECONDITION_FAILED - a message with more than 1024 headers needs cluster level 2, "+
		"but the cluster is at level 1: finish upgrading all nodes, then try again")
}

func TestMessageAtTheHeaderLimitStillGetsAStreamOffsetHeader(t *testing.T) {
	_, c := open(t)
	c.Declare(1, &wire.QueueDeclare{Queue: "s", Durable: true, Arguments: wire.Table{"x-queue-type": "stream"}})
	c.Send(1, &wire.BasicQos{PrefetchCount: 1})
	amqptest.Expect[*wire.BasicQosOk](c, 1)
	c.Consume(1, &wire.BasicConsume{Queue: "s"})
	c.Publish(1, &wire.BasicPublish{RoutingKey: "s"}, wire.Properties{Headers: mostHeaders()}, "m")
	amqptest.Expect[*wire.BasicDeliver](c, 1)
	if p, _ := c.Message(); len(p.Headers) != wire.TableEntriesMax+1 || p.Headers["x-stream-offset"] != int64(0) {
		t.Errorf("%d headers, x-stream-offset %v", len(p.Headers), p.Headers["x-stream-offset"])
	}
}

func TestHeadersThatAreCostlyToDecodeAreStillRouted(t *testing.T) {
	_, c := open(t)
	c.Declare(1, &wire.QueueDeclare{Queue: "q"})
	c.Send(1, &wire.QueueBind{Queue: "q", Exchange: "amq.headers", Arguments: wire.Table{"7": true}})
	amqptest.Expect[*wire.QueueBindOk](c, 1)
	c.Publish(1, &wire.BasicPublish{Exchange: "amq.headers"}, wire.Properties{Headers: mostHeaders()}, "m")
	getHeaders(c, "q")
	c.Publish(1, &wire.BasicPublish{RoutingKey: "nowhere"}, wire.Properties{Headers: wire.Table{"BCC": slices.Repeat([]any{"q"}, 10_000)}}, "m")
	if got := getHeaders(c, "q"); len(got) != 0 {
		t.Error("BCC is delivered")
	}
}
