package mqttstate

import (
	"context"
	"fmt"
	"iter"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/varint"
)

// RetainedRequest is a node's request to the leader of the queue group that stores the retained messages. It is safe to resend. It has
// commands, a query, a scan, or none of them.
type RetainedRequest struct {
	// Serial is the sender's State.Serial. The leader first applies all forwards up to this number.
	Serial uint64
	Query  *RetainedQuery
	Scan   []byte // a read for a warm standby, opaque to this package; needs cluster level 5

	Header
	Number   uint64    // increases with each batch of commands from Header.Process
	Commands []Command // only Retain and RestoreRetained
}

// RetainedReply is the response to a RetainedRequest.
type RetainedReply struct {
	Statuses []queue.RetainedStatus // one for each command
	Page     RetainedPage
	Ledger   queue.RetainedLedger
	Scan     []byte // the response to RetainedRequest.Scan
}

// MessageBytes returns the total size of the messages in the request.
func (r *RetainedRequest) MessageBytes() (bytes int) {
	for _, c := range r.Commands {
		switch c := c.(type) {
		case Retain:
			bytes += c.Message.Size()
		case RestoreRetained:
			bytes += c.Retained.Size()
		}
	}
	return bytes
}

// Encode encodes the request.
func (r *RetainedRequest) Encode() []byte { return encode(r, (*coder).retainedRequest) }

// Encode encodes the reply.
func (r *RetainedReply) Encode() []byte { return encode(r, (*coder).retainedReply) }

// DecodeRetainedRequest decodes a request. The result does not alias buf.
func DecodeRetainedRequest(buf []byte) (*RetainedRequest, error) {
	return decode(buf, (*coder).retainedRequest)
}

// DecodeRetainedReply decodes a reply. The result does not alias buf.
func DecodeRetainedReply(buf []byte) (*RetainedReply, error) {
	return decode(buf, (*coder).retainedReply)
}

// LogMessage converts r to the form stored in a queue group's log. That form omits the topic, which the group's index holds.
func (r *Retained) LogMessage() queue.Message {
	head := *r
	head.Topic, head.Payload = "", nil
	return queue.Message{Properties: encode(&head, (*coder).retained), Body: r.Payload, TTL: queue.NoTTL}
}

// RetainedFromLog is the inverse of LogMessage. The payload of the result aliases m.Body.
func RetainedFromLog(topic string, m *queue.Message) (*Retained, error) {
	r, err := decode(m.Properties, (*coder).retained)
	if err != nil {
		return nil, fmt.Errorf("retained message for topic %q: %w", topic, err)
	}
	r.Topic, r.Payload = topic, m.Body
	return r, nil
}

// AllRetained iterates over the retained messages that match a filter, wherever they are stored. An error ends the iteration.
func AllRetained(ctx context.Context, store Store, vhost, filter string, now func() time.Time) iter.Seq2[*Retained, error] {
	return RetainedAfter(ctx, store, vhost, filter, 0, now)
}

// RetainedAfter is like AllRetained, with a RetainedQuery.After.
func RetainedAfter(ctx context.Context, store Store, vhost, filter string, after uint64, now func() time.Time) iter.Seq2[*Retained, error] {
	const pageMessages, pageBytes = 4096, 1 << 20
	reader, ok := store.(RetainedReader)
	if !ok {
		reader = StateReader{Store: store, Now: now}
	}
	return func(yield func(*Retained, error) bool) {
		q := RetainedQuery{VHost: vhost, Filter: filter, MaxMessages: pageMessages, MaxBytes: pageBytes, After: after}
		for more := true; more; more = q.From != "" {
			page, err := reader.ReadRetained(ctx, q)
			if err != nil {
				yield(nil, err)
				return
			}
			for _, m := range page.Messages {
				if !yield(m, nil) {
					return
				}
			}
			q.From, q.MaxBytes = page.Next, max(pageBytes, page.NeedBytes)
		}
	}
}

func encode[T any](v *T, layout func(*coder, *T)) []byte {
	c := coder{buf: make([]byte, 0, 64)}
	layout(&c, v)
	return c.buf
}

func decode[T any](buf []byte, layout func(*coder, *T)) (*T, error) {
	c, v := coder{in: varint.NewReader(buf), decoding: true}, new(T)
	layout(&c, v)
	if err := c.finish(); err != nil {
		return nil, err
	}
	return v, nil
}

func (c *coder) retainedRequest(v *RetainedRequest) {
	c.header(&v.Header)
	number(c, &v.Serial)
	number(c, &v.Number)
	optional(c, &v.Query, func(c *coder, q *RetainedQuery) {
		text(c, &q.VHost)
		text(c, &q.Filter)
		text(c, &q.From)
		number(c, &q.MaxMessages)
		number(c, &q.MaxBytes)
	})
	list(c, &v.Commands, (*coder).retainedCommand)
	if v.Query == nil {
		c.trailer(&v.Scan)
	} else if v.Query.After > 0 || (c.decoding && c.in.Len() > 0) { // omitted like a trailer
		if number(c, &v.Query.After); v.Query.After == 0 {
			c.fail()
		}
	}
}

// trailer encodes or decodes a last field. An empty one is omitted, so that earlier releases can read the result.
func (c *coder) trailer(v *[]byte) {
	if (c.decoding && c.in.Len() == 0) || (!c.decoding && len(*v) == 0) {
		return
	}
	text(c, v)
	if len(*v) == 0 {
		c.fail()
	}
}

func (c *coder) retainedCommand(v *Command) {
	if !c.decoding {
		c.buf = AppendCommand(c.buf, *v)
		return
	}
	var kind uint8
	number(c, &kind)
	if kind != kindRetain && kind != kindRestoreRetained {
		c.fail()
	}
	*v = c.command(kind, nil)
}

func (c *coder) retainedReply(v *RetainedReply) {
	list(c, &v.Statuses, number)
	p, l := &v.Page, &v.Ledger
	for _, n := range [...]*uint64{&p.Version, &p.Newest, &p.Total, &l.Messages, &l.Bytes, &l.Stored, &l.Replaced, &l.Deleted, &l.Expired, &l.Lost} {
		number(c, n)
	}
	text(c, &p.Next)
	number(c, &p.NeedBytes)
	list(c, &p.Messages, func(c *coder, v **Retained) { required(c, v, (*coder).retained) })
	c.trailer(&v.Scan)
}
