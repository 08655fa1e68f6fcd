package convert

import (
	"bytes"
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/format10"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire10"
)

func TestDecodeConvertsAMQP10Messages(t *testing.T) {
	section := func(code uint64, v any) []byte { return wire10.AppendValue(wire10.AppendDescriptor(nil, code), v) }
	stored := queue.Message{RoutingKey: "a.b"}
	if err := new(format10.Incoming).Read(slices.Concat(
		section(wire10.CodeHeader, wire10.List{true}), section(wire10.CodeApplicationProperties, wire10.Map{{Key: "region", Value: "eu"}}),
		section(wire10.CodeData, []byte("one ")), section(wire10.CodeData, []byte("body"))), &stored); err != nil {
		t.Fatal(err)
	}
	m := new(Decoder).Decode(&stored)
	if m.Topic != "a/b" || m.QoS != 1 || string(m.Payload) != "one body" || !bytes.Contains(m.Properties, []byte("region\x00\x02eu")) {
		t.Errorf("got %+v", m)
	}
}
