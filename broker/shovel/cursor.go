package shovel

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/forward"
	"github.com/warrenmq/warren/broker/internal/origin"
	"github.com/warrenmq/warren/broker/topology"
)

var errStreamReplaced = errors.New("the stream no longer has the messages that the shovel has read; it will be read again")

// subscription is a consumer on the source, plus the queue details that the source broker reported.
type subscription struct {
	forward.Source
	origin   origin.Origin
	reported bool // whether isStream is known for certain: the source broker reported its origin, or has no streams at all
	isStream bool // the source is certainly a stream; an offset header is no proof, since any publisher can set it
}

// subscribe opens the source. A non-nil start, which may be a probeStart, overrides the configured x-stream-offset.
type subscribe func(ctx context.Context, start any, prefetch int, noAck bool) (subscription, error)

// cursor wraps a shovel's source and tracks where to resume reading. A stream does not record acknowledgements, so the shovel must keep
// that position itself. The position never advances past an unacknowledged message.
type cursor struct {
	now func() time.Time // returns cluster time, because another node may resume from a saved timestamp

	subscribe  subscribe
	configured any  // the configured x-stream-offset, needed to resume from a saved start time; nil if no position was saved
	fixedStart bool // the configured x-stream-offset is a number, which the stream may not have reached
	filtered   bool
	protocol   string
	logger     *slog.Logger
	wentBack   func(next int64) // reports that the stream has other messages below the saved offset

	// Set by open.
	subscription
	noAck   bool
	checked bool       // whether receiveFirst has been called; only Receive uses this field
	recent  [64]uint64 // the content of the last messages, indexed by mark.passed

	mu      sync.Mutex
	head    mark             // position after the last delivery
	unacked []markedDelivery // oldest first; bounded by the prefetch count
}

// mark is a position in the source stream, together with the number of messages that this connection received before it.
type mark struct {
	position
	passed  int64
	repeats bool // the position was set back, so messages will be forwarded again
}

type markedDelivery struct {
	tag    uint64
	before mark
}

// newCursor returns a cursor at the saved position. If that position is zero, the cursor begins at the configured start.
func newCursor(d *Definition, saved position, now func() time.Time, logger *slog.Logger, wentBack func(next int64)) *cursor {
	c := &cursor{head: mark{position: saved}, now: now, logger: logger, wentBack: wentBack, filtered: d.filters(), protocol: d.source.protocol}
	_, c.fixedStart = topology.Integer(d.configuredStart())
	if saved.Source != "" {
		c.configured = d.configuredStart()
	} else if !d.hasTemporaryQueue() {
		c.head.position = position{Source: d.sourceFingerprint(), State: atTime, Since: now().Unix()}
	}
	return c
}

// safe returns the stream position from which the shovel can resume after a failure without missing a message.
func (c *cursor) safe() mark {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.unacked) > 0 {
		return c.unacked[0].before
	}
	return c.head
}

// tracks reports whether the source may be a stream. If so, the cursor must track its position.
func (c *cursor) tracks() bool { return c.safe().Source != "" && (c.isStream || !c.reported) }

// open subscribes to the source at the cursor's position. It is a forward.OpenSource. No other method may run concurrently.
func (c *cursor) open(ctx context.Context, prefetch int, noAck bool) (_ forward.Source, err error) {
	if err := c.probe(ctx); err != nil {
		return nil, err
	}
	at := &c.head.position
	start := at.start(c.configured, c.now())
	c.noAck = noAck
	c.subscription, err = c.subscribe(ctx, start, prefetch, noAck)
	switch {
	case start != nil && amqpclient.IsNotAStream(err):
		*at = position{Source: at.Source, State: inQueue}
		return c.open(ctx, prefetch, noAck)
	case err != nil || at.Source == "":
		return c.Source, err
	case !c.tracks():
		*at = position{Source: at.Source, State: inQueue}
		return c.Source, nil
	case !c.reported && at.Stream != "":
		at.Stream = "" // the source no longer reports its identity (older release), so verify it by the last message's digest
	case c.reported && (at.State == inQueue || (at.Stream != "" && at.Stream != c.origin.Stream)):
		c.logger.Warn("shovel's source was replaced by a new stream; reading it from its beginning")
		*at = at.rewound()
	case c.reported && !at.rereads():
		first := at.State == atTime && !c.fixedStart
		*at = position{Source: at.Source, State: atOffset, Stream: c.origin.Stream, Next: c.origin.Offset, Seen: at.Seen}
		if !first || at.Next == 0 {
			return c, nil
		}
		at.Seen = c.now().UnixMilli() // open again, so that the probe records the message before the start
	default:
		return c, nil
	}
	if err := c.Close(ctx); err != nil {
		return nil, fmt.Errorf("restart the stream consumer: %w", err)
	}
	return c.open(ctx, prefetch, noAck)
}

func (c *cursor) Receive(ctx context.Context) ([]forward.Message, error) {
	receive := c.Source.Receive
	if !c.checked {
		c.checked, receive = true, c.receiveFirst
	}
	messages, err := receive(ctx)
	seen := c.now().UnixMilli()
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range messages {
		if !c.noAck {
			c.unacked = append(c.unacked, markedDelivery{messages[i].Tag, c.head})
		}
		c.head.passed++
		if after, ok := locate(&messages[i]); ok {
			after.Source, after.Stream, after.Protocol, after.Seen = c.head.Source, c.origin.Stream, c.protocol, seen
			after.Recurring = c.noteRecurrence(after)
			c.head.position = after
		} else if !c.isStream {
			c.head.position = position{Source: c.head.Source, State: inQueue}
		}
	}
	return messages, err
}

// noteRecurrence adds the head's message to the recent ones, and returns Recurring for the position that follows. A new connection keeps
// the saved value until it has read enough messages to compare.
func (c *cursor) noteRecurrence(next position) bool {
	window := int64(len(c.recent))
	c.recent[c.head.passed%window] = c.head.content()
	return slices.Contains(c.recent[:], next.content()) || (c.head.Recurring && c.head.passed < window)
}

// receiveFirst receives the first messages after subscribing, and checks that the stream continues at the saved position.
func (c *cursor) receiveFirst(ctx context.Context) ([]forward.Message, error) {
	at := c.safe()
	messages, err := c.Source.Receive(ctx)
	if len(messages) == 0 {
		return nil, err
	}
	switch after, ok := locate(&messages[0]); {
	case !ok || at.Next == 0 || after.Next-1 == at.Next:
	case after.Next > at.Next:
		c.logger.Warn("shovel continues at a later stream offset than it saved; unless a filter skipped the messages in between, retention has removed them",
			"saved_offset", at.Next, "offset", after.Next-1)
	case !at.rereads() || !at.matches(after):
		return nil, c.rewind(0)
	case c.isStream: // skip the message that was reread for verification; in an ordinary queue it could be a new, identical message
		if err == nil && !c.noAck {
			err = c.Source.Ack([]uint64{messages[0].Tag})
		}
		messages = messages[1:]
		if len(messages) == 0 && err == nil {
			return c.Source.Receive(ctx)
		}
	}
	return messages, err
}

// rewind reports that the source has gone back, and sets the position back to the given offset.
func (c *cursor) rewind(offset int64) error {
	c.wentBack(c.safe().Next)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.head.position, c.head.repeats = c.head.rewound(), true
	c.head.Next = offset
	return errStreamReplaced
}

// Ack acknowledges deliveries at the source. The resume position advances even if that fails, because the destination has the messages.
func (c *cursor) Ack(tags []uint64) error {
	slices.Sort(tags)
	acked := func(d markedDelivery) bool {
		_, found := slices.BinarySearch(tags, d.tag)
		return found
	}
	c.mu.Lock()
	oldest := 0
	for oldest < len(c.unacked) && acked(c.unacked[oldest]) {
		oldest++
	}
	c.unacked = c.unacked[oldest:]
	if oldest < len(tags) {
		c.unacked = slices.DeleteFunc(c.unacked, acked)
	}
	c.mu.Unlock()
	return c.Source.Ack(tags)
}
