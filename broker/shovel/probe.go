package shovel

import (
	"cmp"
	"context"
	"time"

	"github.com/warrenmq/warren/broker/amqpclient"
)

// probeTimeout limits the wait for a message that is newer than the position, if the source does not report where a consumer starts.
// If nothing arrives, the shovel assumes that the stream has no such message.
const probeTimeout = 5 * time.Second

// probeStart is the x-stream-offset of a consumer that only inspects the stream. Such a consumer does not get the name src-consumer-name,
// because Warren reports the origin only in a tag that it has generated.
type probeStart struct{ start any }

// probe rewinds the cursor if a message below the position was appended after the shovel had read up to there. The source has then gone
// back in time. Unlike the digest, this also works with filters, with identical messages, and before the first message.
func (c *cursor) probe(ctx context.Context) error {
	at := c.head.position
	if at.Next == 0 || (at.Seen == 0 && at.Digest == 0) {
		return nil
	}
	newer, err := c.subscribe(ctx, probeStart{at.afterSeen(c.now(), seenMargin)}, 1, false)
	if amqpclient.IsNotAStream(err) {
		return nil
	}
	if err == nil {
		err = newer.Close(ctx)
	}
	if err != nil {
		return err
	}
	stream := newer.origin.Stream
	reverted := stream != "" && (at.Stream == "" || at.Stream == stream) && newer.origin.Offset < at.Next
	if !newer.reported && at.Seen != 0 {
		reverted, err = c.probeByReading(ctx, at)
	}
	if !reverted || err != nil {
		return err
	}
	c.wentBack(at.Next)
	return c.rewind()
}

// probeByReading is the probe for RabbitMQ, which reveals an offset only by delivering its message. It first waits for the last forwarded
// offset, because a shorter stream could grow back between the probe and the check of the digest.
func (c *cursor) probeByReading(ctx context.Context, at position) (reverted bool, err error) {
	if at.rereads() {
		if _, found, err := c.firstOffset(ctx, at.Next-1, rereadTimeout); !found || err != nil {
			return true, err
		}
	}
	start := at.afterSeen(c.now(), skewMargin)
	if start == "next" { // the stream has reached the position, so its next message cannot be below it
		return false, nil
	}
	offset, found, err := c.firstOffset(ctx, start, probeTimeout)
	return found && offset < at.Next, err
}

// firstOffset returns the offset of the first message that a consumer with the given start receives within the timeout. A message without
// an offset comes from an ordinary queue, and counts as the cursor's next one.
func (c *cursor) firstOffset(ctx context.Context, start any, timeout time.Duration) (offset int64, found bool, err error) {
	s, err := c.subscribe(ctx, probeStart{start}, 1, false)
	if err != nil {
		return 0, false, err
	}
	waiting, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	messages, err := s.Receive(waiting)
	if found = len(messages) > 0; found {
		offset = c.head.Next
		if own, _, ok := locate(&messages[0]); ok {
			offset = own
		}
	}
	if waiting.Err() != nil {
		err = ctx.Err()
	}
	return offset, found, cmp.Or(err, s.Close(ctx))
}
