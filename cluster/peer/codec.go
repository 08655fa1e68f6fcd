package peer

import (
	"fmt"

	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"

	pb "github.com/warrenmq/warren/proto"
)

// Framed is a message with its own protobuf encoding, which avoids copying large payloads into one contiguous buffer. All other messages
// use generated code.
type Framed interface {
	// MarshalFrame returns the encoded message. The referenced memory must not change afterward, because gRPC sends it asynchronously and
	// does not report when it has finished.
	MarshalFrame() mem.BufferSlice
	// UnmarshalFrame decodes data. The caller owns data, so an implementation must take a reference to retain it.
	UnmarshalFrame(data mem.BufferSlice) error
}

// codec extends gRPC's protobuf codec with fast paths. They cover Framed messages and the transfer of message bodies between an edge and a
// leader.
type codec struct{ generated encoding.CodecV2 }

// Codec returns the gRPC codec for traffic between nodes.
func Codec() encoding.CodecV2 { return codec{encoding.GetCodecV2(proto.Name)} }

func (c codec) Marshal(v any) (mem.BufferSlice, error) {
	if f, ok := v.(Framed); ok {
		return f.MarshalFrame(), nil
	}
	if r, ok := v.(*pb.PublishRequest); ok && len(r.Batch) > inlineBytes {
		return marshalPayload(&pb.PublishRequest{Group: r.Group, Seq: r.Seq}, publishBatchField, r.Batch)
	}
	if r, ok := v.(*pb.TransactionStepRequest); ok && len(r.Messages) > inlineBytes {
		return marshalPayload(&pb.TransactionStepRequest{Group: r.Group, Command: r.Command, KeepAlive: r.KeepAlive}, stepMessagesField, r.Messages)
	}
	return c.generated.Marshal(v)
}

func (c codec) Unmarshal(data mem.BufferSlice, v any) error {
	if f, ok := v.(Framed); ok {
		if err := f.UnmarshalFrame(data); err != nil {
			return fmt.Errorf("unmarshal %T: %w", v, err)
		}
		return nil
	}
	if data.Len() > inlineBytes {
		switch m := v.(type) {
		case *pb.PublishRequest:
			return unmarshalPayload(data, m, publishBatchField, func(b []byte) { m.Batch = b })
		case *pb.TransactionStepRequest:
			return unmarshalPayload(data, m, stepMessagesField, func(b []byte) { m.Messages = b })
		case *pb.ConsumeEvent:
			return unmarshalPayload(data, m, deliveriesField, func(b []byte) { m.Event = &pb.ConsumeEvent_Deliveries{Deliveries: b} })
		}
	}
	return c.generated.Unmarshal(data, v)
}

func (codec) Name() string { return proto.Name }
