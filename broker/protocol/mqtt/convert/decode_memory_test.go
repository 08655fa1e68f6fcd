package convert

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/queue"
)

func TestDecoderDoesNotCacheLongTopics(t *testing.T) {
	topic := strings.Repeat("x", 60_000)
	for name, stored := range map[string]*queue.Message{"MQTT": encode(t, Message{Topic: topic}), "AMQP": {RoutingKey: topic}} {
		d := Decoder{Converter: converter}
		for range 2 {
			if m := d.Decode(stored); m.Topic != topic {
				t.Errorf("%s: got a topic of %d bytes, want %d", name, len(m.Topic), len(topic))
			}
		}
		if kept := len(d.key) + len(d.topic); kept > 0 {
			t.Errorf("%s: the decoder keeps %d bytes", name, kept)
		}
	}
}
