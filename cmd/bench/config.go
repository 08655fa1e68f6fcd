package bench

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/wire"
	streamclient "github.com/warrenmq/warren/internal/broker/stream/client"
)

// These limits on a Config bound the benchmark's memory use and prevent overflow in time calculations.
const (
	clientsMax     = 10_000 // maximum number of publishers, and also of consumers
	queuesMax      = 10_000
	unconfirmedMax = 10_000_000 // limit on the sum of all publishers' confirm windows
	bufferBytesMax = 1 << 30    // limit on (publishers * message size), because each publisher buffers a message
	countMax       = 1_000_000_000_000
	rateMin        = 0.001
	rateMax        = 10_000_000
	durationMax    = 30 * 24 * time.Hour
	shortStringMax = 255 // AMQP's limit for queue and virtual host names
	prefetchMax    = 65535
)

// QueueTypes lists the valid values of Config.QueueType.
var QueueTypes = []string{"quorum", "classic", "stream", "transient", "default"}

// Config describes a benchmark run. Validation errors refer to fields by their `warren bench` flag names.
type Config struct {
	URLs []string    // broker URLs; the clients are spread across them
	TLS  *tls.Config // configuration for amqps URLs; if nil, the system's certificate authorities are trusted

	Publishers int
	Consumers  int
	Queues     int      // number of queues with generated names; must be 0 if QueueNames is set
	QueueNames []string // names of the queues to use; missing queues are created
	QueueType  string   // one of QueueTypes
	KeepQueues bool     // do not delete the queues that the run created

	SizeBytes     int
	Rate          float64 // messages per second per publisher; 0 is unlimited
	ConfirmWindow int     // maximum unconfirmed messages per publisher; 0 disables confirms
	Prefetch      int     // 0 is unlimited
	AutoAck       bool
	AckEvery      int // maximum number of deliveries per acknowledgement

	// These fields apply only to the stream protocol, which uses neither QueueType nor Prefetch.
	BatchSize int  // maximum number of messages per Publish frame; 0 selects DefaultBatchSize
	Replay    bool // consume from the first offset, instead of only new messages

	Warmup   time.Duration
	Duration time.Duration // length of the run, excluding the warm-up; 0 is unlimited
	Count    int64         // messages per publisher, or total messages to consume in a consumer-only run; 0 is unlimited
	Timeout  time.Duration // maximum time to wait for the broker
}

// DefaultConfig returns the settings of `warren bench` without flags.
func DefaultConfig() Config {
	return Config{
		URLs:       []string{"amqp://localhost:5672"},
		Publishers: 1, Consumers: 1, Queues: 1, QueueType: "quorum",
		SizeBytes: 1024, ConfirmWindow: 256, Prefetch: 1000, AckEvery: 1,
		Duration: 10 * time.Second, Timeout: 15 * time.Second,
	}
}

// Validate returns an error for the first out-of-range or conflicting setting.
func (c *Config) Validate() error {
	for _, check := range []func() error{c.checkRanges, c.checkQueues, c.checkClients, c.checkProtocol} {
		if err := check(); err != nil {
			return err
		}
	}
	_, err := c.endpoints()
	return err
}

func (c *Config) checkRanges() error {
	if err := cmp.Or(
		inRange("publishers", c.Publishers, 0, clientsMax),
		inRange("consumers", c.Consumers, 0, clientsMax),
		inRange("size", c.SizeBytes, 0, wire.BodySizeMax),
		inRange("confirm", c.ConfirmWindow, 0, unconfirmedMax),
		inRange("prefetch", c.Prefetch, 0, prefetchMax),
		inRange("multi-ack-every", c.AckEvery, 1, prefetchMax),
		inRange("count", c.Count, 0, countMax),
		inRange("warmup", c.Warmup, 0, durationMax),
		inRange("duration", c.Duration, 0, durationMax),
		inRange("timeout", c.Timeout, time.Second, time.Hour),
	); err != nil {
		return err
	}
	if c.Rate != 0 && !(c.Rate >= rateMin && c.Rate <= rateMax) { // also rejects NaN
		return fmt.Errorf("--rate %v is out of range; use %v to %d, or 0 for no limit", c.Rate, rateMin, rateMax)
	}
	return nil
}

func inRange[T int | int64 | time.Duration](flag string, value, lowest, highest T) error {
	if value < lowest || value > highest {
		return fmt.Errorf("--%s %v is out of range; use %v to %v", flag, value, lowest, highest)
	}
	return nil
}

func (c *Config) checkQueues() error {
	switch {
	case !slices.Contains(QueueTypes, c.QueueType):
		return fmt.Errorf("--queue-type %q is unknown; use one of %s", c.QueueType, strings.Join(QueueTypes, ", "))
	case len(c.QueueNames) == 0:
		return inRange("queues", c.Queues, 1, queuesMax)
	case c.Queues != 0:
		return errors.New("--queues and --queue cannot be combined; repeat --queue to name several queues")
	case len(c.QueueNames) > queuesMax:
		return fmt.Errorf("--queue names %d queues; use at most %d", len(c.QueueNames), queuesMax)
	}
	for i, name := range c.QueueNames {
		if name == "" || len(name) > shortStringMax {
			return fmt.Errorf("--queue has a name of %d bytes; use 1 to %d", len(name), shortStringMax)
		}
		if slices.Contains(c.QueueNames[:i], name) {
			return fmt.Errorf("--queue %q is repeated; name each queue once", name)
		}
	}
	return nil
}

func (c *Config) checkClients() error {
	publishers := int64(c.Publishers)
	switch {
	case c.Publishers == 0 && c.Consumers == 0:
		return errors.New("--publishers and --consumers are both 0; set at least one of them")
	case c.Publishers == 0 && len(c.QueueNames) == 0:
		return errors.New("--publishers 0 would consume from a new, empty queue; name a queue with --queue")
	case c.Publishers == 0 && c.Rate != 0:
		return errors.New("--rate limits publishers, but --publishers is 0; remove --rate")
	case c.Publishers == 0 && c.Count != 0 && c.AutoAck:
		return errors.New("--autoack would remove more than --count messages from the queue; remove one of the two flags")
	case publishers*int64(c.ConfirmWindow) > unconfirmedMax:
		return fmt.Errorf("--publishers %d with --confirm %d allows more than %d unconfirmed messages; lower one of them",
			c.Publishers, c.ConfirmWindow, unconfirmedMax)
	case publishers*int64(c.SizeBytes) > bufferBytesMax:
		return fmt.Errorf("--publishers %d with --size %d needs more than %d MiB of buffers; lower one of them", c.Publishers, c.SizeBytes, bufferBytesMax>>20)
	case c.AutoAck && c.AckEvery > 1:
		return errors.New("--autoack sends no acknowledgements; remove --multi-ack-every")
	case c.QueueType == "stream" && c.Consumers > 0 && (c.AutoAck || c.Prefetch == 0):
		return errors.New("stream consumers need acknowledgements and a prefetch limit; remove --autoack and --prefetch 0")
	}
	return nil
}

// endpoints parses the URLs.
func (c *Config) endpoints() ([]endpoint, error) {
	if len(c.URLs) == 0 {
		return nil, errors.New("no broker to connect to; set --url")
	}
	endpoints := make([]endpoint, len(c.URLs))
	for i, raw := range c.URLs {
		var err error
		if endpoints[i], err = parseEndpoint(raw); err != nil {
			return nil, fmt.Errorf("URL %d of %d is invalid: %w", i+1, len(c.URLs), err)
		}
	}
	if c.TLS != nil && !slices.ContainsFunc(endpoints, func(e endpoint) bool { return e.uri.Secure() }) {
		return nil, errors.New("TLS files are set, but no URL uses TLS; start the URL with amqps:// or rabbitmq-stream+tls://")
	}
	return endpoints, nil
}

// timestamped reports whether messages are large enough to carry their send time.
func (c *Config) timestamped() bool { return c.SizeBytes >= stampBytes }

// endToEnd reports whether the run consumes the messages that it publishes.
func (c *Config) endToEnd() bool { return c.Publishers > 0 && c.Consumers > 0 }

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

// endpoint is a parsed URL.
type endpoint struct {
	uri    amqpclient.URI
	stream bool // the URL selects the stream protocol
}

// parseEndpoint parses amqp[s]://user:password@host:port/vhost?parameters, or the same with a scheme of the stream protocol. Its errors
// never quote the password.
func parseEndpoint(raw string) (endpoint, error) {
	stream := streamclient.IsURI(raw)
	parse := func(s string) (amqpclient.URI, error) { return amqpclient.ParseClientURI(s, "", false) }
	if stream {
		parse = streamclient.ParseURI
	}
	uri, err := parse(raw)
	switch {
	case err != nil:
		return endpoint{}, err
	case uri.Local():
		return endpoint{}, errors.New("no host; use amqp://user:password@host:port/vhost")
	case strings.Contains(uri.Address(), ","):
		return endpoint{}, errors.New("several hosts in one URL; repeat the entire URL for each host")
	case uri.User() == "" && !uri.HasPassword():
		uri = uri.WithCredentials("guest", "guest")
	}
	return endpoint{uri, stream}, nil
}

// String returns the URL without the password.
func (e endpoint) String() string {
	scheme := "amqp://"
	if e.stream {
		scheme = streamclient.Scheme(e.uri)
	} else if e.uri.Secure() {
		scheme = "amqps://"
	}
	if e.uri.Ambiguous() {
		return scheme + e.uri.Address()
	}
	return fmt.Sprintf("%s%s@%s/%s", scheme, url.User(e.uri.User()), e.uri.Address(), url.PathEscape(e.uri.VHost()))
}
