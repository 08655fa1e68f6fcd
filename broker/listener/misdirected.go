package listener

import (
	"bytes"
	"fmt"
)

// WrongProtocol identifies a client's protocol from its first bytes. If it recognizes a protocol other than the port's, it returns an error
// naming that protocol. The served argument is the port's protocol: "AMQP", "MQTT", "STOMP" or "the stream protocol".
func WrongProtocol(first []byte, served string) error {
	switch spoken := protocolOf(first); spoken {
	case "", served:
		return nil
	case "TLS":
		return fmt.Errorf("the client began a TLS handshake, but this listener expects %s; connect to a TLS port, or turn off TLS in the client", served)
	case "HTTP":
		return fmt.Errorf("the client sent an HTTP request, but this listener expects %s; for WebSocket, connect to a WebSocket port", served)
	case "the stream protocol":
		return fmt.Errorf("the client uses %s, but this listener expects %s; connect to the stream port", spoken, served)
	default:
		return fmt.Errorf("the client uses %s, but this listener expects %s; connect to the %[1]s port", spoken, served)
	}
}

func protocolOf(first []byte) string {
	begins := func(prefix string) bool { return bytes.HasPrefix(first, []byte(prefix)) }
	switch {
	case begins("\x16\x03"):
		return "TLS"
	case begins("GET /"):
		return "HTTP"
	case begins("AMQP"):
		return "AMQP"
	case begins("CONNECT\n"), begins("CONNECT\r"), begins("STOMP\n"), begins("STOMP\r"):
		return "STOMP"
	case begins("\x10") && bytes.Contains(first[:min(len(first), 9)], []byte("MQ")): // CONNECT packet with protocol name "MQTT" or "MQIsdp"
		return "MQTT"
	case begins("\x00\x00") && len(first) >= 8 && string(first[4:8]) == "\x00\x11\x00\x01": // frame size, then PeerProperties in version 1
		return "the stream protocol"
	}
	return ""
}
