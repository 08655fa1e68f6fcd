package xmpp

import (
	"encoding/base64"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/protocol/socket"
	"github.com/warrenmq/warren/broker/protocol/xmpp/stanza"
	"github.com/warrenmq/warren/broker/wire"
)

// prefetch limits the unacknowledged deliveries per subscriber. Unwritten deliveries are also limited by the core's byte credit.
const prefetch = 32

// A feed consumes from a subscriber's queue. It implements core.Sink. A delivery is acknowledged only when a ping sent after it returns
// from the XMPP server. A stopped feed therefore writes no more deliveries, but keeps its consumer open until the next ping returns.
type feed struct {
	c          *conn
	owner      *subscriber
	consumer   *core.Consumer
	to         atomic.Pointer[stanza.JID] // the recipient; nil once the feed is stopped
	cancelled  atomic.Bool                // the broker has canceled the consumer
	bounced    map[uint64]bool            // tags of bounced deliveries; used only by the conn.serve goroutine
	outOfOrder bool                       // a delivery bounced and the queue has message groups, so later deliveries are requeued to keep their order
}

func (f *feed) Deliver(ds []core.Delivery) {
	for _, d := range ds {
		o := output{feed: f, delivery: d, bodyBytes: len(d.Message.Body)}
		o.delivery.Message.Properties = nil
		if o.bodyBytes > f.c.cfg.MaxStanzaSize {
			o.delivery.Message.Body = nil // the body will not be sent, so free it now
		}
		f.c.writer.Send(o, 0)
	}
}

func (f *feed) Cancelled(*core.Consumer, error) {
	f.cancelled.Store(true)
	f.c.client.Wake()
}

// output is an item for the writer. It holds a delivery if its feed field is set, and an encoded stanza otherwise.
type output struct {
	feed      *feed
	delivery  core.Delivery
	bodyBytes int
	skipped   bool // the delivery was not written

	encoded []byte
	isPing  bool
}

// sentDelivery is a delivery written to the XMPP server. It is settled once the reply to a later ping shows that the server handled it.
type sentDelivery struct {
	feed    *feed
	tag     uint64
	outcome leader.Outcome
}

// encoder implements socket.Encoder. It also records which deliveries precede each ping, because the ping's return acknowledges them.
type encoder struct {
	c      *conn
	closed atomic.Bool // set once the closing connection has requeued its unacknowledged deliveries

	mu                    sync.Mutex
	beforePing, afterPing []sentDelivery
}

func (e *encoder) Encode(out *socket.Output, o *output) {
	if o.feed != nil {
		e.encodeDelivery(out, o)
		return
	}
	out.B = append(out.B, o.encoded...)
	if o.isPing {
		e.mu.Lock()
		defer e.mu.Unlock()
		e.beforePing, e.afterPing = append(e.beforePing, e.afterPing...), nil
	}
}

func (e *encoder) encodeDelivery(out *socket.Output, o *output) {
	c, d, to := e.c, &o.delivery, o.feed.to.Load()
	o.skipped = to == nil || e.closed.Load() || o.feed.cancelled.Load()
	if o.skipped {
		return
	}
	from := c.address(d.Message.Exchange, wire.Shorten(d.Message.RoutingKey))
	m := stanza.New("", "message", "type", "chat", "id", c.ids+strconv.FormatUint(d.Tag, 10), "from", from.String(), "to", to.String())
	if body := string(d.Message.Body); stanza.IsText(body) {
		m.Add(stanza.NewText("", "body", body))
	} else {
		m.Add(stanza.NewText("", "body", base64.StdEncoding.EncodeToString(d.Message.Body)), stanza.New(nsWarren, "base64"))
	}
	if d.MayBeDuplicate(out.Now) {
		m.Add(stanza.New(nsWarren, "redelivered"))
	}
	start, outcome := len(out.B), leader.Ack
	out.B = m.Append(out.B)
	if max(len(out.B)-start, o.bodyBytes) > c.cfg.MaxStanzaSize {
		// An oversized stanza would make the XMPP server close the stream. Reject the message, since it would be too large on every retry.
		c.client.Logger().Warn("message rejected: its stanza is larger than xmpp.max_stanza_size",
			"queue", d.Consumer.Queue.Name, "bytes", o.bodyBytes, "limit", c.cfg.MaxStanzaSize)
		notice := fmt.Sprintf("A message of %d bytes was not delivered, because stanzas are limited to %d bytes.", o.bodyBytes, c.cfg.MaxStanzaSize)
		m.Children = []*stanza.Element{stanza.NewText("", "body", notice), stanza.New(nsWarren, "undelivered")}
		out.B, outcome = m.Append(out.B[:start]), leader.Reject
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.afterPing = append(e.afterPing, sentDelivery{o.feed, d.Tag, outcome})
}

func (e *encoder) Written(items []output) {
	var written core.Written
	for i := range items {
		switch o := &items[i]; {
		case o.skipped:
			o.delivery.Discard()
		case o.feed != nil:
			written.Add(&o.delivery)
			e.c.Interrupt() // wake the connection to send the ping that confirms this delivery
		}
	}
	written.Flush()
}

func (e *encoder) Failed(err error) { e.c.abort(err) }

func (e *encoder) needsPing() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return len(e.afterPing) > 0
}

// takeBeforePing returns the deliveries written before the ping. Once the ping returns, the server has processed them.
func (e *encoder) takeBeforePing() (sent []sentDelivery) {
	e.mu.Lock()
	defer e.mu.Unlock()
	sent, e.beforePing = e.beforePing, nil
	return sent
}
