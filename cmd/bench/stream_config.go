package bench

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	streamclient "github.com/warrenmq/warren/internal/stream/client"
)

// The defaults for the stream protocol are those of RabbitMQ's Stream PerfTest.
const (
	// DefaultBatchSize is the default of Config.BatchSize.
	DefaultBatchSize = 100
	// DefaultStreamWindow is the value of Config.ConfirmWindow that `warren bench` uses for the stream protocol.
	DefaultStreamWindow = 10_000
)

const batchSizeMax = 65535

// UsesStreamProtocol reports whether a URL selects the stream protocol.
func (c *Config) UsesStreamProtocol() bool { return slices.ContainsFunc(c.URLs, streamclient.IsURI) }

func (c *Config) batchSize() int { return cmp.Or(c.BatchSize, DefaultBatchSize) }

// checkProtocol rejects the settings that the selected protocol does not support.
func (c *Config) checkProtocol() error {
	if !c.UsesStreamProtocol() {
		if c.BatchSize != 0 || c.Replay {
			return errors.New("--batch-size and --replay need the stream protocol; start the URL with rabbitmq-stream://")
		}
		return nil
	}
	streams := max(c.Queues, len(c.QueueNames))
	switch {
	case slices.ContainsFunc(c.URLs, func(url string) bool { return !streamclient.IsURI(url) }):
		return errors.New("the URLs mix AMQP and the stream protocol; use one protocol")
	case c.AutoAck || c.AckEvery > 1:
		return errors.New("the stream protocol has no acknowledgements; remove --autoack and --multi-ack-every")
	case c.ConfirmWindow == 0:
		return errors.New("the stream protocol confirms every message; remove --confirm 0")
	case c.Replay && c.Publishers > 0:
		return errors.New("--replay reads existing messages; add --publishers 0, and name the stream with --queue")
	case c.Publishers%streams != 0 || c.Consumers%streams != 0:
		return fmt.Errorf("each stream protocol client uses one stream; set --publishers and --consumers to multiples of %d", streams)
	case int64(c.Publishers)*int64(c.SizeBytes)*int64(min(c.batchSize(), batchSizeMax)) > bufferBytesMax:
		return fmt.Errorf("--publishers, --size and --batch-size need more than %d MiB of buffers; lower one of them", bufferBytesMax>>20)
	}
	return inRange("batch-size", c.batchSize(), 1, batchSizeMax)
}
