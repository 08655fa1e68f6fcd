package xdeath

import (
	"testing"

	"github.com/warrenmq/warren/broker/format10"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
)

func TestADeadLetterThatWasShoveledOverAMQP10HasADeath(t *testing.T) {
	entry := wire10.Map{
		{Key: wire10.Symbol("queue"), Value: "q"}, {Key: wire10.Symbol("reason"), Value: wire10.Symbol("rejected")},
		{Key: wire10.Symbol("exchange"), Value: "x"},
		{Key: wire10.Symbol("routing-keys"), Value: wire10.Array{Type: wire10.TypeString, Items: []any{"k", "cc"}}},
	}
	annotations := wire10.Map{{Key: wire10.Symbol("x-opt-deaths"), Value: wire10.Array{Type: wire10.TypeMap, Items: []any{entry}}}}
	sections := wire10.AppendValue(wire10.AppendDescriptor(nil, wire10.CodeMessageAnnotations), annotations)
	sections = wire10.AppendValue(wire10.AppendDescriptor(sections, wire10.CodeData), []byte("body"))
	m := &queue.Message{TTL: queue.NoTTL}
	if err := new(format10.Incoming).Read(sections, m); err != nil {
		t.Fatal(err)
	}
	want := Death{Reason: "rejected", Queue: "q", Exchange: "x", RoutingKey: "k", HasAddress: true, Unverified: true}
	if got, died := Latest(m); !died || got != want {
		t.Errorf("got %+v, %v", got, died)
	}
}

func TestAMalformedHeaderIsNoDeath(t *testing.T) {
	valid := wire.Table{"reason": "rejected", "queue": "q"}
	for _, header := range []any{
		nil, "text", valid, []any{}, []any{"text", valid}, []any{wire.Table{"reason": "rejected"}}, []any{wire.Table{"queue": "q"}},
		[]any{wire.Table{"reason": "rejected", "queue": "\xff"}},
	} {
		raw, err := (&wire.Properties{Headers: wire.Table{"x-death": header}}).Append(nil)
		if err != nil {
			t.Fatal(err)
		}
		if got, died := Latest(&queue.Message{Properties: raw}); died {
			t.Errorf("%v is read as %+v", header, got)
		}
	}
}
