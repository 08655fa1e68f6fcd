package message

import (
	"encoding/binary"

	"github.com/warrenmq/warren/broker/wire"
)

// StreamOffset is the header that holds a message's position in its stream.
const StreamOffset = "x-stream-offset"

// WithDeliveryCounts adds headers with the number of earlier deliveries and the number of failed deliveries. If the headers
// cannot be added, it returns properties unchanged.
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

// WithStreamOffset adds the StreamOffset header. If the header cannot be added, it returns properties unchanged.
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

// WithReplyTo returns properties with reply-to set to replyTo, which must be at most 255 bytes long.
func WithReplyTo(properties []byte, replyTo string) ([]byte, error) {
	p, err := wire.SplitProperties(properties)
	if err != nil {
		return nil, err
	}
	p.ReplyTo = append([]byte{byte(len(replyTo))}, replyTo...)
	return p.Join(make([]byte, 0, len(properties)+len(replyTo)))
}

// WithoutHeader returns properties with the named header removed.
func WithoutHeader(properties []byte, name string) ([]byte, error) {
	p, err := wire.SplitProperties(properties)
	if err != nil {
		return nil, err
	}
	p.DropHeader(name)
	return p.Join(make([]byte, 0, len(properties)))
}

func encodeInt64(n uint64) []byte { return binary.BigEndian.AppendUint64([]byte{'l'}, n) }
