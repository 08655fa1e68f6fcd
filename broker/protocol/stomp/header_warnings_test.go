package stomp

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
)

func TestIneffectiveHeadersCauseAWarning(t *testing.T) {
	const topic, exchange = "SUBSCRIBE|id:1|destination:/topic/k|", "SUBSCRIBE|id:1|destination:/exchange/amq.topic/k|"
	for frame, want := range map[string]string{
		topic + "durable:true":                                      `add=auto-delete:false`,
		topic + "persistent:true":                                   `add=auto-delete:false`,
		topic + "durable:true|auto_delete:false":                    "header=auto_delete use=auto-delete",
		topic + "durable:true|auto-delete:false":                    "",
		exchange + "durable:true":                                   `add="auto-delete:false exclusive:false"`,
		exchange + "durable:true|auto-delete:false":                 `add=exclusive:false`,
		exchange + "durable:true|auto-delete:false|exclusive:false": "",
		topic + "prefetch_count:1":                                  "header=prefetch_count use=prefetch-count",
		topic + "prefetch_count:1|prefetch-count:1|region:north":    "",
		topic + "persistent:yes":                                    "header=persistent value=yes",
		"SUBSCRIBE|id:1|destination:q|durable:true":                 "",
		"SEND|destination:q|persistent:yes":                         "header=persistent value=yes",
		"SEND|destination:q|persistent: True":                       "",
	} {
		var log bytes.Buffer
		run(t, func(t *testing.T, r *rig) {
			r.coreCfg.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
			a := r.connect()
			a.send(frame + "|receipt:r")
			a.expect("RECEIPT")
		})
		if got := log.String(); !strings.Contains(got, want) || (want == "" && strings.Contains(got, "STOMP")) {
			t.Errorf("%s: logged %q, want %q", frame, got, want)
		}
	}
}

func TestAckAndExpirationAreReadLikeOtherValues(t *testing.T) {
	for value, want := range map[string]string{" 5000 ": "5000", "5e3": "5000", "4999.5": "5000", "05000": "05000"} {
		run(t, func(t *testing.T, r *rig) {
			a := r.connect()
			a.send("SUBSCRIBE|id:1|destination:q|ack: client ", "SEND|destination:q|expiration:"+value)
			if m := a.expect("MESSAGE"); m.Header("expiration") != want || m.Header("ack") == "" {
				t.Errorf("expiration %q: got %v, want %s and an ack header", value, m, want)
			}
		})
	}
}
