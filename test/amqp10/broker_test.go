package amqp10

import (
	"context"
	"testing"
	"time"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/compat/transcript"
)

// startBroker starts three Warren nodes. When transcripts are being recorded, it starts RabbitMQ instead.
func startBroker(t *testing.T) []*cluster.Node {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	return transcript.StartBroker(ctx, t, *record, "rabbitmq_management")
}
