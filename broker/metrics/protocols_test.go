package metrics

import (
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/stats"
)

func TestMetricsAreReportedPerProtocolAndInTotal(t *testing.T) {
	s, cfg := newServer(t)
	if _, body := get(s, "/metrics", "text/plain"); strings.Contains(body, `protocol="mqtt`) {
		t.Error("a protocol that never started has metrics")
	}
	cfg.Stats.ForProtocol("stomp").Consumers.Add(1)
	mqtt := cfg.Stats.ForProtocol("mqtt50")
	mqtt.Messages(stats.NoQueue).Add(stats.Publish, 4)
	mqtt.Messages(stats.MQTTQoS0).Add(stats.DeliverNoAck, 3)
	mqtt.Connections.Add(5)
	mqtt.Consumers.Add(2)
	mqtt.Subscribers.Add(4)
	cfg.Stats.AddDeadLetters(stats.MQTTQoS0, stats.Disabled, stats.MaxLen, 6)

	_, body := get(s, "/metrics", "text/plain")
	lines := strings.Split(body, "\n")
	for _, want := range []string{
		`rabbitmq_global_messages_received_total{protocol="amqp091"} 7`,
		`rabbitmq_global_messages_received_total{protocol="mqtt50"} 4`,
		`rabbitmq_global_messages_received_total{protocol="stomp"} 0`,
		`rabbitmq_channel_messages_published_total 11`,
		`rabbitmq_global_messages_delivered_total{protocol="mqtt50",queue_type="rabbit_mqtt_qos0_queue"} 3`,
		`rabbitmq_global_messages_dead_lettered_maxlen_total{dead_letter_strategy="disabled",queue_type="rabbit_mqtt_qos0_queue"} 6`,
		`rabbitmq_global_consumers{protocol="mqtt50"} 4`,
		`rabbitmq_consumers 3`,
		`rabbitmq_message_size_bytes_count{protocol="stomp"} 0`,
		`warren_protocol_connections{protocol="mqtt50"} 5`,
	} {
		if !slices.Contains(lines, want) {
			t.Errorf("missing: %s", want)
		}
	}
}

func TestStreamErrorsAreReportedByResponseCode(t *testing.T) {
	s, cfg := newServer(t)
	counts := &cfg.Stats.ForProtocol("stream").StreamErrors
	counts[0x02].Add(3)
	counts[0x12].Add(4)
	_, body := get(s, "/metrics", "text/plain")
	for _, want := range []string{
		`rabbitmq_global_stream_error_stream_does_not_exist_total{protocol="stream"} 3`,
		`rabbitmq_global_stream_error_publisher_does_not_exist_total{protocol="stream"} 4`,
		`rabbitmq_global_stream_error_access_refused_total{protocol="stream"} 0`,
	} {
		if !strings.Contains(body, "\n"+want+"\n") {
			t.Errorf("missing: %s", want)
		}
	}
	if n := strings.Count(body, "\nrabbitmq_global_stream_error_"); n != 17 {
		t.Errorf("%d series, want RabbitMQ's 17", n)
	}
}
