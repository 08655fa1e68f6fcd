//go:build long

package move

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/cluster"
)

// pluginVolatile lists the fields that vary between brokers or test runs. The tests compare only the types of these fields.
var pluginVolatile = strings.Fields(`timestamp_in_ms x-opt-rabbitmq-sent-time x-routed-by connected_at node leader members cluster_state
	pid channel connection connection_name port peer_port client_properties timestamp`)

// pluginValue formats a field with its type.
func pluginValue(name string, v any) string {
	if text, _ := v.(string); slices.Contains(pluginVolatile, name) || strings.Contains(text, "127.0.0.1") {
		return fmt.Sprintf("%T", v)
	}
	table, ok := v.(amqp.Table)
	if !ok {
		return fmt.Sprintf("%T(%v)", v, v)
	}
	var fields []string
	for _, name := range slices.Sorted(maps.Keys(table)) {
		fields = append(fields, name+"="+pluginValue(name, table[name]))
	}
	return "{" + strings.Join(fields, " ") + "}"
}

// pluginLines formats messages for an order-independent comparison.
func pluginLines(messages []amqp.Delivery) (lines []string) {
	for _, d := range messages {
		lines = append(lines, fmt.Sprintf("%s %s mode=%d timestamp=%v type=%q body=%q %s",
			d.Exchange, d.RoutingKey, d.DeliveryMode, !d.Timestamp.IsZero(), d.ContentType, d.Body, pluginValue("", d.Headers)))
	}
	slices.Sort(lines)
	return lines
}

// withDocumentedDifferences applies the differences listed in docs/reference/differences.md to RabbitMQ's events.
func withDocumentedDifferences(events []amqp.Delivery) (kept []amqp.Delivery) {
	opened, tags := make(map[any]bool), ""
	for _, d := range events {
		h := d.Headers
		switch d.RoutingKey {
		case "vhost.down":
			continue
		case "parameter.set", "parameter.cleared":
			if slices.Contains([]any{"operator_policy", "vhost-limits", "exchange-delete-in-progress"}, h["component"]) {
				continue
			}
		case "binding.created":
			if h["source_name"] == "amq.rabbitmq.event" {
				continue
			}
		case "user.tags.set":
			before := tags
			if tags = fmt.Sprint(h["tags"]); tags == before {
				continue
			}
		case "connection.created":
			opened[h["pid"]] = true
		case "connection.closed":
			if !opened[h["pid"]] {
				continue
			}
		case "vhost.limits.set":
			if h["max-queues"] == nil { // when limits are cleared, Warren emits vhost.limits.cleared instead of this event
				continue
			}
		case "user.authentication.failure":
			h["error"] = "login refused; the node's log has the reason"
		case "binding.deleted":
			h["user_who_performed_action"] = "guest"
		}
		kept = append(kept, d)
	}
	return kept
}

func TestEventsTracesAndInterceptorsMatchRabbitMQ(t *testing.T) {
	config := filepath.Join(t.TempDir(), "warren.conf")
	check(t, os.WriteFile(config, []byte(pluginsConfig), 0o600))
	rabbit := RabbitMQWith(t, cluster.RabbitMQOptions{Plugins: []string{"rabbitmq_event_exchange", "rabbitmq_federation"}, Config: pluginsConfig})
	warren := Warren(t, cluster.Options{Size: 1, Args: []string{"--config", config}})
	warren.Ctl("plugins", "enable", "rabbitmq_event_exchange")
	compare := func(t *testing.T, ofRabbitMQ, ofWarren []amqp.Delivery) {
		t.Helper()
		want, got := pluginLines(ofRabbitMQ), pluginLines(ofWarren)
		for _, line := range want {
			if i := slices.Index(got, line); i >= 0 {
				got = slices.Delete(got, i, i+1)
			} else {
				t.Errorf("only RabbitMQ: %s", line)
			}
		}
		for _, line := range got {
			t.Errorf("only Warren:   %s", line)
		}
	}
	t.Run("events", func(t *testing.T) {
		r := rabbit.Nodes[0]
		want := pluginClient{t, rabbit}.events(func(limit string) error {
			return cluster.RabbitMQCtl(t.Context(), r.Name, r.Environment(), "set_disk_free_limit", limit)
		})
		got := pluginClient{t, warren}.events(func(limit string) error { return warren.Nodes[0].LimitDisk(t.Context(), limit) })
		compare(t, withDocumentedDifferences(want), got)
		for _, d := range got {
			if text := fmt.Sprint(d.Headers); strings.Contains(text, "secret-") || strings.Contains(text, "wrong") {
				t.Errorf("%s contains a password: %s", d.RoutingKey, text)
			}
		}
	})
	t.Run("traces", func(t *testing.T) {
		wantReceived, want := pluginClient{t, rabbit}.traces()
		gotReceived, got := pluginClient{t, warren}.traces()
		compare(t, wantReceived, gotReceived)
		compare(t, want, got)
	})
}
