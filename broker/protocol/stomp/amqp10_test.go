package stomp

import (
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire10"
)

func TestAMQP10MessagesAreConverted(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a := r.connect()
		a.send("SUBSCRIBE|id:1|destination:q")
		var id queue.ID
		r.View(func(t *topology.Topology) { id = t.Queue("/", "q").ID })

		section := func(code uint64, v any) []byte { return wire10.AppendValue(wire10.AppendDescriptor(nil, code), v) }
		application := section(wire10.CodeApplicationProperties, wire10.Map{{Key: "region", Value: "eu"}})
		const dataSections = 2
		m := queue.Message{
			RoutingKey: "q", Properties: []byte{0, 0}, TTL: queue.NoTTL,
			Body:       slices.Concat(section(wire10.CodeData, []byte("one ")), section(wire10.CodeData, []byte("body"))),
			Extensions: queue.Extensions{}.Append(queue.ExtensionAMQP10, append([]byte{dataSections, 0, 0, byte(len(application)), 0}, application...)),
		}
		if err := r.Publish(t.Context(), []queue.ID{id}, &m, confirm.Receipt{}); err != nil {
			t.Fatal(err)
		}
		a.expect("MESSAGE|region:eu||one body")
	})
}
