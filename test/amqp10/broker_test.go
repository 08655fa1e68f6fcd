package amqp10

import (
	"context"
	"testing"
	"time"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/compat/transcript"
)

// startBroker starts RabbitMQ when recording, and otherwise three Warren nodes.
func startBroker(t *testing.T) []*cluster.Node {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	var set *cluster.Set
	if *record != "" {
		var err error
		if set, err = cluster.RunRabbitMQWith(ctx, cluster.RabbitMQOptions{Size: 1, Prefix: *record, Plugins: []string{"rabbitmq_management"}}); err != nil {
			t.Fatal(err)
		}
	} else {
		w, err := cluster.Run(ctx, cluster.Options{Protocols: true})
		if err != nil {
			t.Fatal(err)
		}
		set = &w.Set
	}
	transcript.CloseAfter(t, set)
	return set.Nodes
}
