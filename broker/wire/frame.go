package wire

import (
	"encoding/binary"
)

// Frame types.
const (
	FrameMethod    uint8 = 1
	FrameHeader    uint8 = 2
	FrameBody      uint8 = 3
	FrameHeartbeat uint8 = 8
)

// FrameMinSize is the frame-max that every peer accepts.
const FrameMinSize = 4096

// FrameOverhead is the size of a frame's header and end marker.
const FrameOverhead = frameHeaderSize + 1

const (
	frameHeaderSize = 7
	frameEnd        = 0xCE
)

// Frame is one AMQP frame. Its payload points into the Reader's buffer.
type Frame struct {
	Type    uint8
	Channel uint16
	Payload []byte
}

// AppendFrame appends a whole frame.
func AppendFrame(dst []byte, frameType uint8, channel uint16, payload []byte) []byte {
	dst = append(dst, frameType, byte(channel>>8), byte(channel))
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(payload)))
	dst = append(dst, payload...)
	return append(dst, frameEnd)
}

// AppendHeartbeat appends a heartbeat frame.
func AppendHeartbeat(dst []byte) []byte {
	return append(dst, FrameHeartbeat, 0, 0, 0, 0, 0, 0, frameEnd)
}

// beginFrame appends a frame header with a placeholder size, which endFrame fills in.
func beginFrame(dst []byte, frameType uint8, channel uint16) []byte {
	return append(dst, frameType, byte(channel>>8), byte(channel), 0, 0, 0, 0)
}

func endFrame(dst []byte, start int) []byte {
	binary.BigEndian.PutUint32(dst[start+3:], uint32(len(dst)-start-frameHeaderSize))
	return append(dst, frameEnd)
}
