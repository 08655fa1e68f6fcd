package definitions

import (
	"encoding/json"
	"math"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/topology"
)

func TestTypedArgumentsAndEscapedNamesAreImportedExactly(t *testing.T) {
	for _, v := range []any{
		nil, true, int8(-128), uint8(255), int16(-2), uint16(2), int32(2), uint32(math.MaxUint32), int64(math.MinInt64),
		float32(0.1), float32(math.NaN()), 2.0, math.Copysign(0, -1), math.Inf(1), math.Float64frombits(0xfff8000000000000),
		topology.Decimal{Scale: 2, Value: -150}, time.Unix(-1, 0), "a:%41+\ufffd\xff", []byte("text"), []byte{},
		[]any{2.0, []any{}, map[string]any{"%": int8(1)}},
	} {
		want := topology.Binding{VHost: "/", Source: "amq.match", Destination: "amq.fanout", ToExchange: true, RoutingKey: "%\xfe", Arguments: topology.Arguments{"k\xff": v}}
		file, err := json.Marshal(map[string]any{"bindings": []any{EscapeNames(map[string]any{
			"source": want.Source, "destination": want.Destination, "destination_type": "exchange", "routing_key": want.RoutingKey,
			"typed_arguments": TypedArguments(want.Arguments),
		})}})
		if err != nil {
			t.Fatal(err)
		}
		s := &store{top: topology.New()}
		report, err := Import(t.Context(), config(s, "/"), file)
		if err != nil || report.WarningCount > 0 || !s.top.Bound(&want) {
			t.Errorf("%#v was not imported from %s: %v, %v", v, file, report.Warnings, err)
		}
	}
}

func TestEntryWithInvalidTypedArgumentsIsRejected(t *testing.T) {
	for _, typed := range []string{`[]`, `{"a":1}`, `{"a":"byte:128"}`, `{"a":"longstr"}`, `{"a":"int:1"}`, `{"%":"void:"}`, `{"A":"void:","%41":"void:"}`} {
		wantNotes(t, importInto(t, "/", `{"queues":[{"name":"q","typed_arguments":`+typed+`}]}`).Failed, "typed_arguments")
	}
}

func TestFederationExchangesAreImportedWithTheirBindings(t *testing.T) {
	report := importInto(t, "/", `{"exchanges":[{"name":"federation: x B","type":"x-federation-upstream","arguments":{"x-max-hops":1}}],
		"bindings":[{"source":"amq.topic","destination":"federation: x B","destination_type":"exchange"}]}`)
	if report.Accepted != 2 {
		t.Errorf("got %+v, want 2 accepted entries", report)
	}
}

func FuzzTypedArguments(f *testing.F) {
	f.Add(`{"a%FF":["double:2","float:#7fc00000",{"b":"decimal:15e-1"}],"c":"timestamp:1","d":"binary:%00"}`)
	identity := func(v any) string { return (&topology.Binding{Arguments: topology.Arguments{"": v}}).Identity() }
	f.Fuzz(func(t *testing.T, text string) {
		parsed, _ := spec.ParseJSON([]byte(text))
		v, err := decodeTyped(parsed)
		if err != nil {
			return
		}
		again, err := decodeTyped(encodeTyped(v))
		if err != nil || identity(again) != identity(v) {
			t.Errorf("%#v came back as %#v, %v", v, again, err)
		}
	})
}
