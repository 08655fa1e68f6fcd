package message

import (
	"encoding/binary"

	"github.com/warrenmq/warren/broker/wire"
)

// StreamOffset is the header that holds a message's position in its stream.
const StreamOffset = "x-stream-offset"

// WithDeliveryCounts returns properties with headers that say how often the message was delivered before, and how many
// of those deliveries failed. Properties that cannot be changed are returned as they are.
func WithDeliveryCounts(properties []byte, requeued, failed uint32) []byte {
	p, err := wire.SplitProperties(properties)
	if err != nil {
		return properties
	}
	p.SetHeader("x-acquired-count", encodeInt64(uint64(requeued)))
	if failed > 0 {
		p.SetHeader("x-delivery-count", encodeInt64(uint64(failed)))
	}
	const entry = 1 + len("x-delivery-count") + 9
	out, err := p.Join(make([]byte, 0, len(properties)+emptyTable+2*entry))
	if err != nil {
		return properties
	}
	return out
}

// WithStreamOffset returns properties with the StreamOffset header. Properties that cannot be changed are returned as they are.
func WithStreamOffset(properties []byte, offset uint64) []byte {
	p, err := wire.SplitProperties(properties)
	if err != nil {
		return properties
	}
	p.SetHeader(StreamOffset, encodeInt64(offset))
	const entry = 1 + len(StreamOffset) + 9
	out, err := p.Join(make([]byte, 0, len(properties)+emptyTable+entry))
	if err != nil {
		return properties
	}
	return out
}

// WithReplyTo returns properties with another reply-to, which has at most 255 bytes.
func WithReplyTo(properties []byte, replyTo string) ([]byte, error) {
	p, err := wire.SplitProperties(properties)
	if err != nil {
		return nil, err
	}
	p.ReplyTo = append([]byte{byte(len(replyTo))}, replyTo...)
	return p.Join(make([]byte, 0, len(properties)+len(replyTo)))
}

// WithoutHeader returns properties without a header.
func WithoutHeader(properties []byte, name string) ([]byte, error) {
	p, err := wire.SplitProperties(properties)
	if err != nil {
		return nil, err
	}
	p.DropHeader(name)
	return p.Join(make([]byte, 0, len(properties)))
}

func encodeInt64(n uint64) []byte { return binary.BigEndian.AppendUint64([]byte{'l'}, n) }
