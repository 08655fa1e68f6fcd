package wire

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
