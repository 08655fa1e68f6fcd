// Package forward moves messages from a source to a destination. Shovels, federation links and warrenctl migrate use it.
//
// In the default acknowledgement mode, a message is acknowledged at the source only after the destination has confirmed it. A failure can
// therefore duplicate a message but cannot lose it.
//
// Requeuing is not safe, because a quorum queue drops a message after too many requeues. To avoid requeues, Run opens the destination
// before it consumes, holds refused messages and publishes them again, keeps the source open while it reconnects to the destination, and
// forwards the prefetched messages before it stops.
//
// While the destination refuses messages, the source's consumer timeout can expire and end the source. If that source counts deliveries,
// Run does not return until the destination accepts a message. An earlier restart would only consume the same messages, time out again and
// raise their delivery counts.
//
// The package does not depend on a node, so that warrenctl can import it.
package forward

import (
	"cmp"
	"context"
	"errors"
	"math"
	"time"

	"github.com/warrenmq/warren/internal/budget"
)

// Message is a message in the encoding of AMQP 0-9-1, unless AMQP10 is set.
type Message struct {
	Tag                  uint64 // identifies the delivery at the source
	Exchange, RoutingKey string
	Redelivered          bool
	Properties, Body     []byte
	// AMQP10 is set if Body holds all sections of an AMQP 1.0 message. For such a message, Redelivered means an earlier delivery failed.
	AMQP10 bool
}

func (m *Message) size() int { return len(m.Properties) + len(m.Body) }

// Source delivers messages. Receive runs concurrently with the other methods.
type Source interface {
	// Receive waits for at least one message. After Cancel it returns the remaining deliveries and then io.EOF.
	Receive(ctx context.Context) ([]Message, error)
	// Ack acknowledges deliveries without blocking. It may reorder tags.
	Ack(tags []uint64) error
	// Cancel asks the source to stop delivering. It does not block.
	Cancel() error
	// Close requeues the unacknowledged deliveries. It returns nil if the source has received all acknowledgements.
	Close(ctx context.Context) error
}

// Destination accepts messages and numbers them in send order, starting at 1. Its methods are called concurrently.
type Destination interface {
	// Send publishes messages. It blocks under backpressure.
	Send(ctx context.Context, messages []Message) error
	// Confirms waits for at least one confirm. It fails once the destination has failed or is closed, and may
	// return confirms along with the error.
	Confirms(ctx context.Context) ([]Confirm, error)
	// Blocked reports whether the destination has a resource alarm. The returned channel is closed when this state changes.
	Blocked() (bool, <-chan struct{})
	// Close releases the destination, without waiting any longer than ctx allows.
	Close(ctx context.Context)
}

// OpenSource starts a consumer. With noAck, the source expects no acknowledgements.
type OpenSource func(ctx context.Context, prefetch int, noAck bool) (Source, error)

// OpenDestination connects to a destination and checks that publishing is possible.
type OpenDestination func(ctx context.Context) (Destination, error)

// Confirm is the destination's response to one message.
type Confirm struct {
	Seq     uint64
	Outcome Outcome
}

// Outcome is the destination's response to a message.
type Outcome uint8

// The outcomes.
const (
	Accepted Outcome = iota
	Nacked
	Unroutable
)

// AckMode selects when a message is acknowledged at the source.
type AckMode uint8

// The acknowledgement modes. Only OnConfirm survives every failure without loss.
const (
	OnConfirm AckMode = iota // after the destination has confirmed the message
	OnPublish                // after the message has been sent
	NoAck                    // never, because the source removes the message on delivery
)

// ParseAckMode parses the value of the key ack-mode.
func ParseAckMode(s string) (AckMode, bool) {
	mode, ok := map[string]AckMode{"on-confirm": OnConfirm, "on-publish": OnPublish, "no-ack": NoAck}[s]
	return mode, ok
}

// ErrSkip is returned by Config.Rewrite to acknowledge a message without forwarding it.
var ErrSkip = errors.New("message skipped")

// Config controls Run. The zero value forwards every message at least once until the context ends.
type Config struct {
	AckMode  AckMode
	Prefetch int // 0 means DefaultPrefetch; Limit and the rate limits can lower the value
	MaxBytes int // Run stops receiving while it holds this much; 0 means 64 MiB

	// Memory is an optional budget for unconfirmed messages. They are charged to the local virtual host MemoryVHost.
	Memory      *budget.Budget
	MemoryVHost string

	// Limit is the number of messages to move; 0 means no limit. With NoAck, the messages that are delivered
	// beyond the limit are forwarded too, because they cannot be requeued.
	Limit int64

	MessageRate, ByteRate float64 // per second; 0 means no limit
	KeepUnroutable        bool    // hold and retry unroutable messages instead of dropping them

	// Rewrite is called once before each message is sent. If it returns an error other than ErrSkip, Run holds the message and does not
	// send it. If ReconnectDelay is 0, Run returns the error instead.
	Rewrite func(*Message) error
	// Finished is called once a second while there is nothing to forward. If it returns true, Run ends successfully. Finished may run
	// concurrently with Rewrite and Report.
	Finished func(context.Context) (bool, error)
	// Report is called when both ends are open and whenever the statistics change. It must not block.
	Report func(Stats)

	// ReconnectDelay is the first delay before a failed destination is opened again. With 0, Run returns the failure.
	ReconnectDelay time.Duration
	// StopTimeout bounds the wait for confirms after the context has ended; 0 means 10 seconds.
	StopTimeout time.Duration
	// UrgentCauses lists the cancellation causes (see context.Cause) after which Run returns within 2 seconds.
	UrgentCauses []error
}

// DefaultPrefetch is the prefetch count that RabbitMQ's shovels and federation links use.
const DefaultPrefetch = 1000

// State says whether messages are moving.
type State uint8

// The states.
const (
	Running      State = iota
	Blocked            // the destination has a resource alarm
	Retrying           // nacked or unroutable messages are waiting to be sent again
	Reconnecting       // the destination has failed
)

// Stats describes one call of Run.
type Stats struct {
	Forwarded, Bytes int64 // accepted by the destination
	Dropped          int64 // unroutable or skipped
	Retries          int64
	Acked            int64 // settled at the source
	Pending          int   // number of messages received but not yet confirmed
	State            State
	Reason           string // why State is not Running
	Complete         bool   // Limit was reached, or Finished returned true
}

const (
	// burst is how much unused time a pacer may make up for by sending faster, for example after a timer fires late.
	burst = 50 * time.Millisecond
	// assumedMessageSize converts a byte rate into a prefetch count.
	assumedMessageSize = 4 << 10
)

// prefetch returns the prefetch count. Under a rate limit, it is about one second's worth of messages. With a larger count, deliveries
// could wait longer than the source's consumer timeout, and a shutdown would have many messages left to forward.
func (c *Config) prefetch() int {
	n := float64(min(cmp.Or(c.Prefetch, DefaultPrefetch), math.MaxUint16))
	for _, bound := range []float64{float64(c.Limit), c.MessageRate, c.ByteRate / assumedMessageSize} {
		if bound > 0 {
			n = min(n, math.Ceil(bound))
		}
	}
	return int(n)
}

// pacer spaces out messages so that neither the message rate limit nor the byte rate limit is exceeded.
type pacer struct {
	messageRate, byteRate float64
	next                  time.Time
}

// admit returns 0 and counts the message against the rate limits if it may be sent now. Otherwise it returns how long to wait.
func (p *pacer) admit(size int) time.Duration {
	var seconds float64
	if p.messageRate > 0 {
		seconds = 1 / p.messageRate
	}
	if p.byteRate > 0 {
		seconds = max(seconds, float64(size)/p.byteRate)
	}
	if seconds == 0 {
		return 0
	}
	now := time.Now()
	if wait := p.next.Sub(now); wait > 0 {
		return wait
	}
	if now.Sub(p.next) > burst {
		p.next = now.Add(-burst)
	}
	p.next = p.next.Add(time.Duration(min(seconds, math.MaxInt32) * float64(time.Second)))
	return 0
}
