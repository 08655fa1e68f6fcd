package mqtt

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
)

func TestLogExplainsARefusal(t *testing.T) {
	for first, want := range map[string]string{
		"\x16\x03\x01\x02\x00\x01":                                   "TLS handshake",
		"GET /ws HTTP/1.1\r\nHost: a\r\n\r\n":                        "WebSocket",
		"\x10\x14\x00\x04MQTT\x04\x82\x00\x00\x00\x01x\x00\x05guest": `error="login refused: the client sent a user name without a password`,
	} {
		run(t, func(t *testing.T, r *rig) {
			var log strings.Builder
			r.coreCfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
			c := r.dial(packet.V311)
			c.write([]byte(first))
			for range c.packets { // read until the server closes the connection
			}
			r.stop()
			if !strings.Contains(log.String(), want) {
				t.Errorf("%q: the log lacks %q:\n%s", first, want, &log)
			}
		})
	}
}
