package peer

import (
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	pb "github.com/warrenmq/warren/proto"
)

// The fields of edge.proto that carry message bodies.
const (
	publishBatchField = 2 // field number in PublishRequest
	deliveriesField   = 3 // field number in ConsumeEvent
)

// marshalPublish encodes r without copying its batch. This is safe because a sealed batch is immutable.
func marshalPublish(r *pb.PublishRequest) (mem.BufferSlice, error) {
	head, err := proto.MarshalOptions{}.MarshalAppend(make([]byte, 0, 32), &pb.PublishRequest{Group: r.Group, Seq: r.Seq})
	if err != nil {
		return nil, err
	}
	head = protowire.AppendTag(head, publishBatchField, protowire.BytesType)
	head = protowire.AppendVarint(head, uint64(len(r.Batch)))
	return mem.BufferSlice{mem.SliceBuffer(head), mem.SliceBuffer(r.Batch)}, nil
}

// unmarshalPayload is like proto.Unmarshal, but copies one large field (payload) once instead of twice. It passes that field's bytes to
// set.
func unmarshalPayload(data mem.BufferSlice, m proto.Message, payload protowire.Number, set func([]byte)) error {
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
