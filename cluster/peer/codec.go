package peer

import (
	"fmt"

	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"

	pb "github.com/warrenmq/warren/proto"
)

// Framed is a message that implements its own protobuf encoding, to avoid copying large payloads through a single
// buffer. All other messages use generated code.
type Framed interface {
	// MarshalFrame returns the encoding. The referenced memory must not change until it is sent, and gRPC does not
	// report when that is.
	MarshalFrame() mem.BufferSlice
	// UnmarshalFrame decodes data, which the caller owns. To retain it, take a reference.
	UnmarshalFrame(data mem.BufferSlice) error
}

// codec is gRPC's protobuf codec with faster paths for Framed messages and for the messages that carry bodies
// between an edge and a leader.
type codec struct{ generated encoding.CodecV2 }

// Codec returns the gRPC codec for traffic between nodes.
func Codec() encoding.CodecV2 { return codec{encoding.GetCodecV2(proto.Name)} }

func (c codec) Marshal(v any) (mem.BufferSlice, error) {
	if f, ok := v.(Framed); ok {
		return f.MarshalFrame(), nil
	}
	if r, ok := v.(*pb.PublishRequest); ok && len(r.Batch) > inlineBytes {
		return marshalPublish(r)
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
		case *pb.ConsumeEvent:
			return unmarshalPayload(data, m, deliveriesField, func(b []byte) { m.Event = &pb.ConsumeEvent_Deliveries{Deliveries: b} })
		}
	}
	return c.generated.Unmarshal(data, v)
}

func (codec) Name() string { return proto.Name }
