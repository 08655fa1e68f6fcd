package node_test

import (
	"context"
	"fmt"
	"maps"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/tracing/tracetest"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/live"
)

// If a trace collector is configured, the node exports its spans as part of the message's trace.
func TestSpansJoinTheMessageTrace(t *testing.T) {
	t.Parallel()
	endpoint, spans := tracetest.Collect(t)
	n := live.Start(t, node.Config{Traces: endpoint}, "n1")[0]
	c, err := amqp.Dial("amqp://guest:guest@" + n.AMQP)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ch, err := c.Channel()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := ch.QueueDeclare("q", true, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	if _, err := ch.Consume("q", "", true, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	const parent = "0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331"
	for _, headers := range []amqp.Table{nil, {"traceparent": "00-" + parent + "-01"}} {
		if err := ch.PublishWithContext(t.Context(), "", "q", false, false, amqp.Publishing{Headers: headers}); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), live.Patience)
	defer cancel()
	got := make(map[string]string)
	for range 2 {
		select {
		case s := <-spans:
			got[s.Name] = fmt.Sprintf("%x-%x", s.TraceId, s.ParentSpanId)
		case <-ctx.Done():
			t.Fatalf("only %v came", got)
		}
	}
	if want := map[string]string{"publish amq.default": parent, "deliver q": parent}; !maps.Equal(got, want) {
		t.Errorf("spans %v, want %v", got, want)
	}
}
