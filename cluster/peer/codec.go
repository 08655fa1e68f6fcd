package peer

import (
	"bytes"
	"fmt"
	"io"
	"math/bits"
	"sync"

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

// maxPooledShift is the binary logarithm of the size of the largest pooled buffer.
const maxPooledShift = 20

// bufferPool is a mem.BufferPool with one size class for each power of two. Unlike gRPC's default pool, it does not zero reused buffers, so
// the caller must overwrite every byte that it uses.
type bufferPool struct {
	classes [maxPooledShift + 1]sync.Pool
}

// buffers is shared by all connections. The garbage collector empties it when the node is idle.
var buffers = new(bufferPool)

// Buffers returns the buffer pool for Framed messages. Buffers from the pool are not zeroed.
func Buffers() mem.BufferPool { return buffers }

// Get returns a buffer of the given length.
func (p *bufferPool) Get(length int) *[]byte {
	size := length
	if class := bits.Len(uint(max(length, 1) - 1)); class <= maxPooledShift {
		if b, ok := p.classes[class].Get().(*[]byte); ok {
			*b = (*b)[:length]
			return b
		}
		size = 1 << class
	}
	b := make([]byte, length, size)
	return &b
}

// Put returns a buffer to the pool. The buffer must no longer be referenced.
func (p *bufferPool) Put(b *[]byte) {
	if size := cap(*b); size > 0 && size <= 1<<maxPooledShift {
		p.classes[bits.Len(uint(size))-1].Put(b)
	}
}

// readOwned copies the next size bytes of r into new memory, which the caller may keep.
func readOwned(r *mem.Reader, size int) ([]byte, error) {
	if size > requestBytes && size <= r.Remaining() {
		// The scheduler can hardly interrupt bytes.Join, so a long copy would delay heartbeats. It can interrupt Read.
		b := make([]byte, size)
		_, err := io.ReadFull(r, b)
		return b, err
	}
	var room [32][]byte // enough for 512 KiB in HTTP/2 frames of 16 KiB; only a larger read has to grow the list
	parts, err := r.Peek(size, room[:0])
	if err != nil {
		return nil, err
	}
	b := bytes.Join(parts, nil) // unlike make, Join does not clear the memory first
	_, err = r.Discard(size)
	return b, err
}
