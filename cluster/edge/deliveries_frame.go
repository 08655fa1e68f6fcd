package edge

import (
	"errors"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/cluster/peer"
	"github.com/warrenmq/warren/internal/lineage"
)

// copiedBodyBytes is the largest body size for which copying is cheaper than sending a separate buffer.
const copiedBodyBytes = 4 << 10

// headBytes is the most that precedes the payload of a frame: six tags and six varints.
const headBytes = 6 * (1 + 10)

// deliveriesFrame is an encoded ConsumeEvent with deliveries. It can be sent only once, because gRPC frees its buffers.
type deliveriesFrame mem.BufferSlice

var _ peer.Framed = deliveriesFrame(nil)

// MarshalFrame passes the buffers to gRPC.
func (f deliveriesFrame) MarshalFrame() mem.BufferSlice { return mem.BufferSlice(f) }

// UnmarshalFrame always fails. The type is only for sending, and receivers decode into pb.ConsumeEvent.
func (deliveriesFrame) UnmarshalFrame(mem.BufferSlice) error { return errors.ErrUnsupported }

// frameDeliveries encodes deliveries as a ConsumeEvent. It copies small bodies into a pooled buffer. Large bodies are referenced without a
// copy, which is safe because bodies are immutable.
func frameDeliveries(term uint64, history lineage.Point, ev leader.Deliveries) deliveriesFrame {
	size, referenced := 0, 0
	for i := range ev.List {
		size += deliverySize(&ev.List[i])
		if n := len(ev.List[i].Message.Body); n > copiedBodyBytes {
			referenced += n
		}
	}
	pooled := peer.Buffers().Get(headBytes + size - referenced)
	b := (*pooled)[:0] // never outgrows the pooled buffer, because deliverySize is exact
	b = appendEventHead(b, term, ev.Sub, history)
	b = protowire.AppendVarint(protowire.AppendTag(b, 3, protowire.BytesType), uint64(size))

	whole := mem.NewBuffer(pooled, peer.Buffers())
	defer whole.Free() // drop only this reference; each piece sliced from the buffer keeps it alive
	var pieces deliveriesFrame
	from := 0
	for i := range ev.List {
		b = appendDeliveryHead(b, &ev.List[i])
		body := ev.List[i].Message.Body
		if len(body) <= copiedBodyBytes {
			b = append(b, body...)
			continue
		}
		pieces = append(pieces, whole.Slice(from, len(b)), mem.SliceBuffer(body))
		from = len(b)
	}
	if from < len(b) {
		pieces = append(pieces, whole.Slice(from, len(b)))
	}
	return pieces
}

// frameGot returns the gRPC message for a Got event. A large body is referenced, not copied.
func frameGot(term uint64, history lineage.Point, ev leader.Got) any {
	body := ev.Delivery.Message.Body
	if !ev.OK || len(body) <= copiedBodyBytes {
		return withHistory(toEvent(term, ev), history)
	}
	got := protowire.AppendVarint(protowire.AppendTag(nil, 3, protowire.VarintType), ev.Remaining)
	got = protowire.AppendVarint(protowire.AppendTag(got, 2, protowire.BytesType), uint64(deliverySize(&ev.Delivery)))
	got = appendDeliveryHead(got, &ev.Delivery)
	b := appendEventHead(make([]byte, 0, headBytes+len(got)), term, ev.Sub, history)
	b = protowire.AppendVarint(protowire.AppendTag(b, 5, protowire.BytesType), uint64(len(got)+len(body)))
	return deliveriesFrame{mem.SliceBuffer(append(b, got...)), mem.SliceBuffer(body)}
}

// appendEventHead appends the fields that all events have.
func appendEventHead(b []byte, term, sub uint64, history lineage.Point) []byte {
	b = protowire.AppendVarint(protowire.AppendTag(b, 1, protowire.VarintType), term)
	b = protowire.AppendVarint(protowire.AppendTag(b, 2, protowire.VarintType), sub)
	b = protowire.AppendVarint(protowire.AppendTag(b, 13, protowire.VarintType), history.Term)
	b = protowire.AppendVarint(protowire.AppendTag(b, 14, protowire.VarintType), uint64(history.Began))
	return protowire.AppendVarint(protowire.AppendTag(b, 15, protowire.VarintType), history.Index)
}
