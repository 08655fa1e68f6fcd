package shovel

import (
	"cmp"
	"context"
	"time"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/internal/origin"
	"github.com/warrenmq/warren/broker/queue"
)

const (
	// rereadTimeout limits the wait for the last forwarded message. If nothing arrives from a source that does not report where its stream
	// ends, the shovel assumes that the stream has become shorter.
	rereadTimeout = 30 * time.Second
	// probeTimeout limits the wait for a message that need not exist.
	probeTimeout = 5 * time.Second
)

// probeStart is the x-stream-offset of a consumer that only inspects the stream. Such a consumer has no filters. It does not get the name
// src-consumer-name either, because Warren reports the origin only in a tag that it has generated.
type probeStart struct{ start any }

// probe rewinds the cursor if the source has gone back in time. It leaves the comparison of the last forwarded message to receiveFirst if
// that message is certain to arrive there.
func (c *cursor) probe(ctx context.Context) error {
	at := c.head.position
	if at.Next == 0 || (at.Seen == 0 && at.Digest == 0) {
		return nil
	}
	end, err := c.inspect(ctx, "next")
	switch {
	case amqpclient.IsNotAStream(err):
		return nil
	case err != nil:
		return err
	case end.reported && !end.isStream: // open handles this
		return nil
	case end.reported && at.Stream != "" && at.Stream != end.origin.Stream:
		return c.recognize(ctx, end.origin)
	case end.reported && at.Stream != "" && at.Appended != 0 && isLaterEpoch(end.origin.Offset, at.Next): // the gap could hide reused offsets
		return c.recognize(ctx, end.origin)
	case end.reported && end.origin.Offset < at.Next:
		return c.rewind(0)
	case end.reported && at.rereads() && at.Appended != 0 && !c.filtered:
		return nil
	}
	last, retained, err := c.readLast(ctx, end.reported)
	switch {
	case err != nil || !retained:
		return err
	case last.Next == 0 && !end.reported, last.Next != 0 && last.Next <= at.Next && !at.matches(last):
		return c.rewind(0)
	case at.Appended == 0 || last.Appended == 0 || last.Next != at.Next:
		if err := c.probeTimes(ctx, end.reported); err != nil {
			return err
		}
	}
	if last.Next == at.Next { // the position may lack these, because nothing is forwarded yet or the source has been upgraded
		c.head.Digest, c.head.Properties, c.head.Appended, c.head.Protocol = last.Digest, last.Properties, last.Appended, c.protocol
	}
	return nil
}

// recognize adopts a stream's new identity if only its cluster ID has changed, as in a forced boot, and also checks a stream after
// recover_queues. Another cluster can have the same queue ID, so the proof is the last forwarded message with its append time.
// Without that time, open reads the stream from its beginning.
func (c *cursor) recognize(ctx context.Context, end origin.Origin) error {
	at := c.head.position
	if at.Appended == 0 || !origin.SameQueueID(at.Stream, end.Stream) {
		return nil
	}
	if end.Offset < at.Next {
		return c.rewind(0)
	}
	switch last, retained, err := c.readLast(ctx, true); {
	case err != nil || !retained:
		return err
	case last.Appended != 0 && at.matches(last):
	case origin.SameBeforeForcedBoot(at.Stream, end.Stream):
		if err := c.resumeAfterSurvivor(ctx, cmp.Or(last.Next, end.Offset+1)-1); err != nil {
			return err
		}
	default:
		return c.rewind(0)
	}
	c.head.Stream = end.Stream
	return nil
}

// resumeAfterSurvivor goes back to the last message that a forced boot has kept. The stream continues at the offset next, whose recovery
// epoch is new, but whose count of messages follows that message's. If the message is newer than the last forwarded one, or from another
// epoch, the stream has a history that the shovel has not read, so the cursor is rewound.
func (c *cursor) resumeAfterSurvivor(ctx context.Context, next int64) error {
	at := &c.head.position
	lost := int64(queue.Distance(0, uint64(at.Next))) - int64(queue.Distance(0, uint64(next)))
	if lost <= 0 || lost >= at.Next || !isLaterEpoch(next, at.Next) {
		return c.rewind(0)
	}
	kept, err := c.read(ctx, at.Next-lost-1, rereadTimeout)
	if err != nil {
		return err
	}
	if kept.Next != at.Next-lost || kept.Appended == 0 || kept.Appended > at.Appended {
		return c.rewind(0)
	}
	c.logger.Warn("a forced boot has removed forwarded messages from the shovel's source; continuing with the new ones", "messages", lost)
	at.Next, at.Digest, at.Properties, at.Appended, at.Protocol = kept.Next, kept.Digest, kept.Properties, kept.Appended, c.protocol
	return nil
}

// isLaterEpoch reports whether a forced recovery has happened between two offsets.
func isLaterEpoch(offset, earlier int64) bool {
	base := func(n int64) uint64 { return uint64(n) - queue.Distance(0, uint64(n)) }
	return base(offset) > base(earlier)
}

// readLast reads the message before the position, or else the next one that the stream has. retained is false if the source reports that
// retention has removed all messages before the position.
func (c *cursor) readLast(ctx context.Context, reported bool) (last position, retained bool, err error) {
	if reported {
		if first, err := c.inspect(ctx, "first"); err != nil || first.origin.Offset >= c.head.Next {
			return position{}, false, err
		}
	}
	timeout := rereadTimeout
	if reported && !c.head.rereads() { // the offset may never have had a message
		timeout = probeTimeout
	}
	last, err = c.read(ctx, c.head.Next-1, timeout)
	return last, true, err
}

// probeTimes is the check for a source that does not report append times. A message before the position must not be newer than the shovel's
// last read. Clock skew can cause the same result as a revert, so the cursor goes back only to shortly before that read.
func (c *cursor) probeTimes(ctx context.Context, reported bool) error {
	at := c.head.position
	margin := wideMargin
	if at.Recurring || at.Digest == 0 {
		margin = narrowMargin
	}
	start := at.afterSeen(c.now(), margin)
	if at.Seen == 0 || start == "next" { // the stream has reached the position, so its next message cannot be below it
		return nil
	}
	offset, found, err := c.resolve(ctx, start, reported)
	if err != nil || !found || offset >= at.Next {
		return err
	}
	if offset, _, err = c.resolve(ctx, at.afterSeen(c.now(), -margin), reported); err != nil {
		return err
	}
	return c.rewind(min(offset, at.Next-1))
}

// resolve returns the offset at which a consumer starts. RabbitMQ reveals an offset only by delivering its message.
func (c *cursor) resolve(ctx context.Context, start any, reported bool) (offset int64, found bool, err error) {
	if reported {
		s, err := c.inspect(ctx, start)
		return s.origin.Offset, true, err
	}
	after, err := c.read(ctx, start, probeTimeout)
	return max(after.Next-1, 0), after.Next != 0, err
}

// inspect returns what the source reports about a consumer with the given start. The consumer is closed.
func (c *cursor) inspect(ctx context.Context, start any) (subscription, error) {
	s, err := c.subscribe(ctx, probeStart{start}, 1, false)
	if err != nil {
		return s, err
	}
	return s, s.Close(ctx)
}

// read returns the position after the first message of a consumer with the given start. It is zero if nothing arrives within the timeout.
// A message without an offset comes from an ordinary queue, and counts as the cursor's next one.
func (c *cursor) read(ctx context.Context, start any, timeout time.Duration) (after position, err error) {
	s, err := c.subscribe(ctx, probeStart{start}, 1, false)
	if err != nil {
		return after, err
	}
	waiting, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	messages, err := s.Receive(waiting)
	if len(messages) > 0 {
		var ok bool
		if after, ok = locate(&messages[0]); !ok {
			after.Next = c.head.Next + 1
		}
	}
	if waiting.Err() != nil {
		err = ctx.Err()
	}
	return after, cmp.Or(err, s.Close(ctx))
}
