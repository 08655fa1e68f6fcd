package amqpclient

import (
	"context"
	"errors"
	"hash/maphash"

	"github.com/warrenmq/warren/broker/wire"
)

const shortStringMax = 255

// Confirm is the outcome of one publish.
type Confirm struct {
	Seq      uint64
	Ack      bool // false for basic.nack
	Returned bool // the server returned this mandatory message, or one that confirms.returned cannot tell apart from it
}

// EnableConfirms puts the channel in confirm mode. Do not call Publish until EnableConfirms has returned. The inbox yields exactly one
// Confirm per publish, unless the channel ends first. Confirms may arrive out of order.
func (ch *Channel) EnableConfirms(ctx context.Context) (*Inbox[Confirm], error) {
	if _, err := Call[*wire.ConfirmSelectOk](ctx, ch, &wire.ConfirmSelect{}); err != nil {
		return nil, err
	}
	ch.mu.Lock()
	defer ch.mu.Unlock()
	if ch.confirms.inbox == nil {
		ch.confirms = confirms{inbox: newInbox[Confirm](ch.conn), first: 1, seed: maphash.MakeSeed()}
	}
	return ch.confirms.inbox, ch.err
}

// Returns counts the messages that the server has returned in confirm mode. Unlike Confirm.Returned, it is exact for identical messages.
func (ch *Channel) Returns() uint64 {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	return ch.confirms.returns
}

// Publish copies a message to the connection's buffer, blocking only while the buffer is full. seq starts at 1, or is
// 0 without confirms. On error, the message was not sent. The caller must limit the number of unconfirmed messages.
func (ch *Channel) Publish(ctx context.Context, m Message, mandatory bool) (seq uint64, err error) {
	if len(m.Exchange) > shortStringMax || len(m.RoutingKey) > shortStringMax {
		return 0, errors.New("cannot publish: the exchange name or routing key is longer than 255 bytes")
	}
	if len(m.Properties) == 0 {
		m.Properties = []byte{0, 0}
	}
	for {
		seq, full, err := ch.tryPublish(&m, mandatory)
		if full == nil {
			return seq, err
		}
		select {
		case <-full:
		case <-ch.done:
		case <-ctx.Done():
			return 0, context.Cause(ctx)
		}
	}
}

func (ch *Channel) tryPublish(m *Message, mandatory bool) (seq uint64, full <-chan struct{}, err error) {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	if ch.err != nil {
		return 0, nil, ch.err
	}
	if full, err = ch.conn.out.message(ch.id, ch.conn.frameMax, m, mandatory); full != nil || err != nil {
		return 0, full, err
	}
	return ch.confirms.add(m, mandatory), nil, nil
}

// confirms tracks the unconfirmed publishes of a channel.
type confirms struct {
	inbox   *Inbox[Confirm] // nil unless the channel is in confirm mode
	seed    maphash.Seed
	first   uint64 // sequence number of pending[0], the oldest unsettled publish
	pending []publish
	returns uint64 // basic.return methods received
}

type publish struct {
	mandatory, returned, settled bool
	// Hashes for matching a basic.return to this publish, set only if it is mandatory. content covers exchange, routing key and body.
	content, headers uint64
}

func (c *confirms) add(m *Message, mandatory bool) (seq uint64) {
	if c.inbox == nil {
		return 0
	}
	var p publish
	if mandatory {
		p = c.fingerprint(m)
	}
	c.pending = append(c.pending, p)
	return c.first + uint64(len(c.pending)) - 1
}

func (c *confirms) fingerprint(m *Message) publish {
	type content struct {
		exchange, routingKey string
		body                 uint64
	}
	return publish{
		mandatory: true,
		content:   maphash.Comparable(c.seed, content{m.Exchange, m.RoutingKey, maphash.Bytes(c.seed, m.Body)}),
		headers:   c.hashHeaders(m.Properties),
	}
}

// hashHeaders computes the header hash for matching a returned message to its publish. A server may change a message before returning it,
// so the hash ignores header order, BCC, and headers added by interceptors.
func (c *confirms) hashHeaders(properties []byte) (sum uint64) {
	for flag, table := range wire.PropertyValues(properties) {
		if flag != wire.HasHeaders {
			continue
		}
		for key, value := range wire.Entries(table) {
			switch string(key) {
			case "BCC", "timestamp_in_ms", "x-routed-by":
			default:
				sum += maphash.Comparable(c.seed, [2]uint64{maphash.Bytes(c.seed, key), maphash.Bytes(c.seed, value)})
			}
		}
	}
	return sum
}

// returned handles a basic.return by marking the matching publish as unroutable. basic.return has no sequence number, so publishes are
// matched by content. If several match, all are marked. Marking a routed message at worst makes the caller publish a duplicate, whereas
// failing to mark the unroutable one would lose it.
func (c *confirms) returned(m *Message) {
	if c.inbox == nil {
		return
	}
	c.returns++
	r := c.fingerprint(m)
	sameContent := func(p *publish) bool { return p.content == r.content }
	switch {
	case c.markReturned(func(p *publish) bool { return sameContent(p) && p.headers == r.headers }):
	case c.markReturned(sameContent): // no exact match, so the server must have changed the headers
	default:
		c.markReturned(func(*publish) bool { return true })
	}
}

func (c *confirms) markReturned(fits func(*publish) bool) (found bool) {
	for i := range c.pending {
		if p := &c.pending[i]; p.mandatory && !p.settled && fits(p) {
			p.returned, found = true, true
		}
	}
	return found
}

// settle handles a basic.ack or basic.nack.
func (c *confirms) settle(tag uint64, multiple, ack bool) error {
	next := c.first + uint64(len(c.pending))
	if multiple && tag == 0 {
		tag = next - 1
	}
	if c.inbox == nil || tag >= next {
		return protocolError("the server confirmed message %d, which was not published", tag)
	}
	from := max(tag, c.first)
	if multiple {
		from = c.first
	}
	for seq := from; seq <= tag; seq++ {
		if p := &c.pending[seq-c.first]; !p.settled {
			p.settled = true
			c.inbox.put(Confirm{Seq: seq, Ack: ack, Returned: p.returned}, 0)
		}
	}
	for len(c.pending) > 0 && c.pending[0].settled {
		c.pending, c.first = c.pending[1:], c.first+1
	}
	return nil
}
