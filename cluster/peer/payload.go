package peer

import (
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// The protobuf fields that carry message bodies.
const (
	publishBatchField = 2 // field number in PublishRequest
	deliveriesField   = 3 // field number in ConsumeEvent
	stepMessagesField = 3 // field number in TransactionStepRequest
)

// marshalPayload encodes m and one more field. It does not copy that field's payload, which must be immutable.
func marshalPayload(m proto.Message, field protowire.Number, payload []byte) (mem.BufferSlice, error) {
	head, err := proto.MarshalOptions{}.MarshalAppend(make([]byte, 0, 32), m)
	if err != nil {
		return nil, err
	}
	head = protowire.AppendTag(head, field, protowire.BytesType)
	head = protowire.AppendVarint(head, uint64(len(payload)))
	return mem.BufferSlice{mem.SliceBuffer(head), mem.SliceBuffer(payload)}, nil
}

// unmarshalPayload is like proto.Unmarshal, but copies one large field (payload) once instead of twice. It passes that field's bytes to
// set.
func unmarshalPayload(data mem.BufferSlice, m proto.Message, payload protowire.Number, set func([]byte)) error {
	if data.Len() > 2*connWindow {
		data.Ref() // keeps this many buffers from returning to the pool, where they would survive the next garbage collection
	}
	r := data.Reader()
	defer r.Close()
	b, err := readOwned(r, r.Remaining())
	if err != nil {
		return err
	}
	proto.Reset(m)
	for len(b) > 0 {
		number, kind, size := protowire.ConsumeField(b)
		if size < 0 {
			return protowire.ParseError(size)
		}
		field := b[:size:size]
		b = b[size:]
		if number == payload && kind == protowire.BytesType {
			_, _, tagSize := protowire.ConsumeTag(field)
			value, _ := protowire.ConsumeBytes(field[tagSize:]) // ConsumeField has checked the length
			set(value)
		} else if err := (proto.UnmarshalOptions{Merge: true}).Unmarshal(field, m); err != nil {
			return err
		}
	}
	return nil
}
