package outbox

import (
	"fmt"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/events"
	"github.com/warrenmq/warren/broker/format10"
	"github.com/warrenmq/warren/broker/wire10"
)

func TestAMQP10EventsCarryTheirFieldsAsAnnotations(t *testing.T) {
	e := wantedEvents()
	e.AMQP10 = true
	e.Publish("queue.created", events.Fields{
		"auto_delete": true, "members": []string{"n1"}, "arguments": events.Table(map[string]any{"x-max-length": int32(5), "password": "hunter2"}),
	})
	e.Publish("queue.created", events.Fields{"name": "q", "arguments": events.Table(map[string]any{"a": strings.Repeat("a", maxBytes)})})
	for i, want := range []string{
		"[{x-opt-arguments [{password [redacted]} {x-max-length 5}]} {x-opt-auto-delete true} {x-opt-members [n1]}]",
		"[{x-opt-name q} {x-opt-truncated true}]",
	} {
		m := &e.waiting[i].message
		got, err := wire10.Raw(format10.SectionsOf(m, new([]byte)).Annotations).Decode()
		if err != nil || fmt.Sprint(got) != want || !format10.Is(m) || m.RoutingKey != "queue.created" {
			t.Errorf("event %d with key %q: got %v, %v; want %s", i, m.RoutingKey, got, err, want)
		}
	}
}
