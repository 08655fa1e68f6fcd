package bench

import (
	"encoding/binary"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// stampBytes is the size of the timestamp at the start of a body: the benchmark run's ID (4 bytes) and the scheduled send time (8 bytes).
// The time counts from that run's start, so consumers ignore timestamps with another run's ID.
const stampBytes = 12

func putStamp(body []byte, runID uint32, due time.Duration) {
	binary.BigEndian.PutUint32(body, runID)
	binary.BigEndian.PutUint64(body[4:], uint64(due))
}

func parseStamp(body []byte) (runID uint32, due time.Duration) {
	return binary.BigEndian.Uint32(body), time.Duration(binary.BigEndian.Uint64(body[4:]))
}

// Encoded message properties. Each value holds the property flags followed by the delivery mode.
const (
	transientProperties  = "\x10\x00\x01"
	persistentProperties = "\x10\x00\x02"
)

// bodyOffset is the offset of the body in the output of wire.AppendContent. The body follows the header frame (class, weight, body size and
// properties) and the 7-byte header of the first body frame.
const bodyOffset = wire.FrameOverhead + 12 + len(persistentProperties) + 7

// bodySize returns the body size from a content header's payload. wire.Reader has already checked the payload length.
func bodySize(header []byte) uint64 { return binary.BigEndian.Uint64(header[4:]) }

// parseDeliver reads the payload of basic.deliver. Unlike wire.ParseMethod, it does not allocate.
func parseDeliver(payload []byte) (tag uint64, redelivered, ok bool) {
	const consumerTagAt = 4 // offset of the consumer tag, which follows the class and method IDs
	if len(payload) <= consumerTagAt {
		return 0, false, false
	}
	tagAt := consumerTagAt + 1 + int(payload[consumerTagAt])
	if len(payload) <= tagAt+8 {
		return 0, false, false
	}
	return binary.BigEndian.Uint64(payload[tagAt:]), payload[tagAt+8]&1 != 0, true
}
