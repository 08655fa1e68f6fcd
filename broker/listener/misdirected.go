package listener

import (
	"bytes"
	"fmt"
)

// WrongProtocol identifies a client's protocol from its first bytes. If it recognizes a protocol other than the port's, it returns an error
// naming that protocol. The served argument is the port's protocol: "AMQP", "MQTT" or "STOMP".
func WrongProtocol(first []byte, served string) error {
	switch spoken := protocolOf(first); spoken {
	case "", served:
		return nil
	case "TLS":
		return fmt.Errorf("the client began a TLS handshake, but this listener expects %s; connect to a TLS port, or turn off TLS in the client", served)
	case "HTTP":
		return fmt.Errorf("the client sent an HTTP request, but this listener expects %s; for WebSocket, connect to a WebSocket port", served)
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
	}
	return ""
}
