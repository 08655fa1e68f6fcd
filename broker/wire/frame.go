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
	start := len(dst)
	return endFrame(append(beginFrame(dst, frameType, channel), payload...), start)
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

// Greeting is the protocol indicated by the first 8 bytes from a client.
type Greeting uint8

const (
	GreetingUnknown      Greeting = iota
	GreetingAMQP091               // AMQP 0-9-1, or the compatible 0-9
	GreetingAMQP10                // AMQP 1.0, with or without SASL
	GreetingOtherVersion          // an AMQP 0-x version newer than 0-9-1
	GreetingHTTP                  // an HTTP request on the AMQP port
	GreetingTLS                   // a TLS handshake on the plain port
)

// ProtocolHeader starts an AMQP 0-9-1 connection. A server also sends it to reject an unsupported version.
const ProtocolHeader = "AMQP\x00\x00\x09\x01"

const (
	protocolIDSASL  = 3
	protocolHeader1 = "AMQP\x03\x01\x00\x00" // AMQP 1.0 with SASL
)

// ParseGreeting classifies the first 8 bytes of a connection.
func ParseGreeting(h [8]byte) Greeting {
	switch {
	case string(h[:]) == ProtocolHeader, string(h[:]) == "AMQP\x01\x01\x00\x09":
		return GreetingAMQP091
	case string(h[:4]) == "GET ":
		return GreetingHTTP
	case h[0] == 0x16 && h[1] == 0x03 && h[5] == 0x01: // handshake record, client hello
		return GreetingTLS
	case string(h[:4]) != "AMQP":
		return GreetingUnknown
	case h[5] == 1 && h[6] == 0 && h[7] == 0 && (h[4] == 0 || h[4] == protocolIDSASL):
		return GreetingAMQP10
	case h[4] == 0 && h[5] == 0 && h[6] >= 9:
		return GreetingOtherVersion
	}
	return GreetingUnknown
}

// Refusal returns the protocol header that a server sends before it disconnects a client with an unsupported greeting. The header matches
// RabbitMQ's, except that an AMQP 1.0 client gets the 0-9-1 header, because only a 0-9-1-only server refuses such a client.
func (g Greeting) Refusal() string {
	switch g {
	case GreetingOtherVersion, GreetingAMQP10:
		return ProtocolHeader
	default:
		return protocolHeader1
	}
}

// String names the greeting for the log.
func (g Greeting) String() string {
	switch g {
	case GreetingAMQP091:
		return "AMQP 0-9-1"
	case GreetingAMQP10:
		return "AMQP 1.0"
	case GreetingOtherVersion:
		return "unknown version of AMQP"
	case GreetingHTTP:
		return "HTTP request"
	case GreetingTLS:
		return "TLS handshake"
	default:
		return "unknown protocol"
	}
}
