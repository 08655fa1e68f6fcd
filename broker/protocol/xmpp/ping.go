package xmpp

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/protocol/xmpp/stanza"
)

const (
	nsPing            = "urn:xmpp:ping"
	keepaliveInterval = 15 * time.Second
	pingTimeout       = 30 * time.Second
)

// pings tracks the XEP-0199 pings that the gateway sends to its own domain, one at a time. The server processes a stream in
// order, so a returned ping proves that every earlier stanza was routed or bounced.
type pings struct {
	count   uint64
	id      string // ID of the ping in flight, or ""
	wanted  bool   // a ping is needed even if no delivery awaits one
	sentAt  time.Time
	heardAt time.Time // when the last stanza was handled

	stopped []*feed // feeds to close when the next ping, which is not sent yet, returns
	closing []*feed // feeds to close when the ping in flight returns
}

func (p *pings) idle() bool { return p.id == "" && !p.wanted }

func (c *conn) pingIfNeeded() {
	p := &c.pings
	if p.id != "" {
		return
	}
	probing := len(c.unprobed) > 0 && !c.closing
	if !p.wanted && len(p.stopped) == 0 && !c.encoder.needsPing() && !probing {
		return
	}
	c.probeSome()
	p.count++
	p.id, p.wanted, p.sentAt = c.ids+"ping"+strconv.FormatUint(p.count, 10), false, time.Now()
	p.closing, p.stopped = p.stopped, nil
	ping := stanza.New("", "iq", "type", "get", "id", p.id, "from", c.cfg.Domain, "to", c.cfg.Domain).Add(stanza.New(nsPing, "ping"))
	c.writer.Send(output{encoded: ping.Append(nil), isPing: true}, 0)
}

// handleEcho settles the deliveries that preceded the ping, if the stanza is that ping or the server's response to it.
func (c *conn) handleEcho(ctx context.Context, env *envelope) {
	p := &c.pings
	if env.name != "iq" || p.id == "" || env.id != p.id {
		return
	}
	p.id = ""
	for _, d := range c.encoder.takeBeforePing() {
		switch f := d.feed; {
		case f.bounced[d.tag]:
			f.outOfOrder = f.consumer.HasGroups()
		case f.outOfOrder:
			f.consumer.Settle(d.tag, leader.Interrupt)
		default:
			f.consumer.Settle(d.tag, d.outcome)
		}
	}
	closing := p.closing
	p.closing = nil
	for _, f := range closing {
		f.consumer.Close(leader.Unseen) // the remaining deliveries were skipped or bounced
		f.owner.feed = nil
		c.updateFeed(ctx, f.owner)
	}
}

// keepAlive fails if the server has stopped responding. Unprocessed input counts as activity.
func (c *conn) keepAlive(backlog bool) error {
	p := &c.pings
	silence := time.Since(p.heardAt)
	if p.id != "" && !backlog && min(silence, time.Since(p.sentAt)) > pingTimeout {
		return fmt.Errorf("the XMPP server did not return a ping within %v", pingTimeout)
	}
	p.wanted = p.wanted || (p.id == "" && silence >= keepaliveInterval)
	return nil
}
