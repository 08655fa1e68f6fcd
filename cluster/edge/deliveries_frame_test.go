package edge

import (
	"bytes"
	"math"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/lineage"
	pb "github.com/warrenmq/warren/proto"
)

func deliveriesOfSizes(sizes ...int) leader.Deliveries {
	ev := leader.Deliveries{Sub: math.MaxUint64}
	for i, size := range sizes {
		ev.List = append(ev.List, leader.Delivery{
			Seq: math.MaxUint64 - uint64(i), Returned: math.MaxUint32, Failed: uint32(i),
			Message: queue.Message{Exchange: "orders", RoutingKey: "new", Properties: []byte{0, 0}, Body: bytes.Repeat([]byte{byte(i + 1)}, size)},
		})
	}
	return ev
}

// generatedEvent converts ev to the generated protobuf type. It is the reference implementation for frameDeliveries.
func generatedEvent(term uint64, ev leader.Event) *pb.ConsumeEvent {
	d, ok := ev.(leader.Deliveries)
	if !ok {
		return toEvent(term, ev)
	}
	var b []byte
	for i := range d.List {
		b = appendDelivery(b, &d.List[i])
	}
	return &pb.ConsumeEvent{Term: term, Sub: d.Sub, Event: &pb.ConsumeEvent_Deliveries{Deliveries: b}}
}

// Nodes of version 0.1.0 decode the frame with the generated code.
func TestDeliveriesFrameMatchesGeneratedCode(t *testing.T) {
	const large = copiedBodyBytes + 1
	history := lineage.Point{Term: math.MaxUint64, Began: -2, Index: math.MaxUint64 - 2}
	for _, sizes := range [][]int{{}, {0}, {12}, {copiedBodyBytes}, {large}, {large, large}, {large, 0}, {2000, large, 2000, 2 << 20, 1}} {
		ev := deliveriesOfSizes(sizes...)
		frame := frameDeliveries(math.MaxUint64, history, ev).MarshalFrame()
		frameDeliveries(1, history, deliveriesOfSizes(sizes...)).MarshalFrame().Free() // must not overwrite the first frame's buffer
		var got pb.ConsumeEvent
		if err := proto.Unmarshal(frame.Materialize(), &got); err != nil || !proto.Equal(&got, withHistory(generatedEvent(math.MaxUint64, ev), history)) {
			t.Errorf("bodies of %d bytes: the generated code decodes another message, error %v", sizes, err)
		}
		frame.Free()
	}
}
