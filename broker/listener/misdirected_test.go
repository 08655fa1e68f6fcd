package listener

import (
	"strings"
	"testing"
)

func TestWrongProtocol(t *testing.T) {
	for _, c := range []struct{ first, served, want string }{
		{"\x16\x03\x01\x02\x00\x01", "MQTT", "TLS handshake, but this listener expects MQTT"},
		{"GET /mqtt HTTP/1.1\r\n", "MQTT", "WebSocket"},
		{"AMQP\x00\x00\x09\x01", "STOMP", "connect to the AMQP port"},
		{"CONNECT\n", "AMQP", "connect to the STOMP port"},
		{"STOMP\r\nh", "MQTT", "connect to the STOMP port"},
		{"\x10\x0d\x00\x04MQTT", "AMQP", "connect to the MQTT port"},
		{"\x10\x80\x01\x00\x06MQI", "AMQP", "connect to the MQTT port"},
		{"\x00\x00\x00\x9c\x00\x11\x00\x01", "AMQP", "uses the stream protocol, but this listener expects AMQP; connect to the stream port"},
		{"\x00\x00\x00\x9c\x00\x11\x00\x01", "the stream protocol", ""},
		{"\x00\x00\x00\x9c\x00\x11", "AMQP", ""},
		{"\x10\x0d\x00\x04MQTT", "MQTT", ""},
		{"CONNECT\n", "STOMP", ""},
		{"\x10", "STOMP", ""},
		{"", "MQTT", ""},
	} {
		err := WrongProtocol([]byte(c.first), c.served)
		if (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%q on the %s port: got %v, want %q", c.first, c.served, err, c.want)
		}
	}
}
