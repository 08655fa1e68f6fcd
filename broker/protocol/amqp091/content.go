package amqp091

import (
	"context"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/wire"
)

// content assembles an incoming message from its basic.publish, header and body frames. The header announces the body size.
type content struct {
	state    contentState
	publish  wire.BasicPublish
	header   wire.ContentHeader // points into the raw field
	raw      []byte
	body     []byte       // the body received so far, if it spans several frames
	capacity int          // bytes reserved for body
	reserved core.Partial // memory reserved for the raw and body fields
}

type contentState uint8

const (
	contentNone contentState = iota
	contentHeader
	contentBody
)

const (
	bodyKept   = 256 << 10 // largest body buffer that a connection keeps for reuse
	headerKept = 4 << 10   // largest header buffer that a channel keeps for reuse

	usualFrameMax = 128 << 10 // the default of frame_max
)

// basicPublish is reported as the failing method in errors about content frames.
var basicPublish wire.Method = (*wire.BasicPublish)(nil)

// unexpected returns the error for a frame that is out of sequence.
func (c *content) unexpected() error {
	switch c.state {
	case contentHeader:
		return causedBy(basicPublish,
			protocolError(wire.UnexpectedFrame, "expected content header for class %d, got non content header frame instead", wire.ClassBasic))
	case contentBody:
		return causedBy(basicPublish, protocolError(wire.UnexpectedFrame, "expected content body, got non content body frame instead"))
	default:
		return protocolError(wire.UnexpectedFrame, "expected method frame, got non method frame instead")
	}
}

// publishMethod begins a message.
func (ch *channel) publishMethod(payload []byte) error {
	if err := ch.content.publish.Decode(payload, &ch.c.names); err != nil {
		return err
	}
	if ch.content.publish.Immediate {
		return causedBy(basicPublish, protocolError(wire.NotImplemented, "immediate=true"))
	}
	ch.content.state = contentHeader
	return nil
}

// header handles a content header frame. It rejects an oversized message before any of the body is stored.
func (ch *channel) header(ctx context.Context, payload []byte) error {
	c := &ch.content
	if c.state != contentHeader {
		return c.unexpected()
	}
	c.raw = append(c.raw[:0], payload...)
	if err := c.header.Parse(c.raw); err != nil {
		return causedBy(basicPublish, err)
	}
	wire.SignLongs(c.header.View.Headers)
	if err := ch.c.client.CheckBodySize(c.header.BodySize); err != nil {
		return causedBy(basicPublish, err)
	}
	if c.header.BodySize == 0 {
		return ch.complete(ctx, nil)
	}
	c.state = contentBody
	// Reserve the first body frame before it is read. Otherwise each waiting publisher would hold a frame that is not counted.
	firstFrame := int(min(c.header.BodySize, usualFrameMax))
	return causedBy(basicPublish, ch.c.client.ReservePartial(&c.reserved, len(c.raw), len(c.raw)+firstFrame))
}

// body handles a body frame. A body that fits into one frame is not copied here.
func (ch *channel) body(ctx context.Context, part []byte) error {
	c := &ch.content
	if c.state != contentBody {
		return c.unexpected()
	}
	missing := c.header.BodySize - uint64(len(c.body))
	switch size := uint64(len(part)); {
	case size > missing:
		return causedBy(basicPublish, protocolError(wire.FrameError, "content body frame exceeds remaining content size"))
	case size == missing && len(c.body) == 0:
		return ch.complete(ctx, part)
	}
	if err := ch.reserveBody(ctx, len(c.body)+len(part)); err != nil {
		return causedBy(basicPublish, err)
	}
	if c.state != contentBody {
		return nil // the channel was closed during the wait for memory
	}
	ch.keep(part)
	if uint64(len(c.body)) < c.header.BodySize {
		return nil
	}
	return ch.complete(ctx, c.body)
}

// reserveBody waits until the node has memory for at least the first size bytes of the body.
func (ch *channel) reserveBody(ctx context.Context, size int) error {
	c, client := &ch.content, ch.c.client
	if size > c.capacity {
		// Record the frame's arrival first, so that PartialCapacity does not count it as reserved ahead of the data.
		if err := client.ReservePartial(&c.reserved, len(c.raw)+size, len(c.raw)+size); err != nil {
			return err
		}
		c.capacity = client.PartialCapacity(size, int(c.header.BodySize))
	}
	if err := client.ReservePartial(&c.reserved, len(c.raw)+size, len(c.raw)+c.capacity); err != nil {
		return err
	}
	return client.AwaitMemory(ctx)
}

// keep appends part to the body.
func (ch *channel) keep(part []byte) {
	c := &ch.content
	if c.body == nil {
		c.body, ch.c.spareBody = ch.c.spareBody[:0], nil
	}
	if len(c.body)+len(part) > cap(c.body) {
		c.body = append(make([]byte, 0, c.capacity), c.body...)
	}
	c.body = append(c.body, part...)
}

// complete publishes the message and prepares for the next one.
func (ch *channel) complete(ctx context.Context, body []byte) error {
	c := &ch.content
	c.state = contentNone
	err := ch.publish(ctx, body)
	ch.c.publication.Message.Body = nil
	if err == nil && len(body) > wholeBodyMax && ch.c.publication.Returned() {
		// If this large basic.return exceeds the limit on unread responses, it blocks the reader anyway. Wait here, before
		// ReleasePartial, so that the message stays charged to the memory budget.
		c.body = nil
		ch.c.client.Flush()
		ch.c.out.awaitRoom(ctx)
	}
	ch.c.client.ReleasePartial(&c.reserved)
	c.capacity = 0
	if cap(c.body) <= bodyKept && cap(c.body) > cap(ch.c.spareBody) {
		ch.c.spareBody = c.body
	}
	c.body = nil
	if cap(c.raw) > headerKept {
		c.raw, c.header = nil, wire.ContentHeader{} // The header points into raw.
	}
	return causedBy(basicPublish, err)
}
