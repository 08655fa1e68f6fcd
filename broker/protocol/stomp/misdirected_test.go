package stomp

import (
	"strings"
	"testing"
)

func TestClientOfAnotherProtocolGetsAnError(t *testing.T) {
	for first, want := range map[string]string{
		"GET /ws HTTP/1.1\r\nHost: a\r\n\r\n": "WebSocket",
		"AMQP\x00\x00\x09\x01":                "connect to the AMQP port",
	} {
		run(t, func(t *testing.T, r *rig) {
			c := r.dialRaw()
			must(c.Conn.Write([]byte(first)))
			if f := must(c.Read()); !strings.Contains(string(f.Body), want) {
				t.Errorf("%q: got %v, want %q", first, f, want)
			}
		})
	}
}
