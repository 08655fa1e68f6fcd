//go:build system

package streams

import (
	"testing"

	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/stream"

	"github.com/warrenmq/warren/test/cluster"
)

func TestSmoke(t *testing.T) {
	w := start(t, cluster.Options{Size: 1, Args: []string{"--seeds", ""}})
	c := declare(t, plain(t, "n1", w.Nodes[0].Stream))
	c.publish(stream.NewProducerOptions().SetProducerName("p"), numbered(0, 100))
	c.publish(subBatches(codec.Zstd()), numbered(100, 200))
	consumer, in := c.consume(from(at.First()).SetConsumerName("c"))
	in.expect(t, 0, 200)
	check(t, consumer.StoreOffset())
	c.awaitOffset("c", 199)
}
