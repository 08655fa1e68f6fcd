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

// pings tracks the gateway's XEP-0199 pings to its own domain. Only one ping is in flight at a time. The server processes stanzas in order,
// so a returned ping proves that every earlier stanza was routed or bounced.
type pings struct {
	count   uint64
	id      string // ID of the ping in flight, or ""
	wanted  bool   // forces a ping even if there are no deliveries to acknowledge
	sentAt  time.Time
	heardAt time.Time // when the last stanza was handled

	stopped []*feed // subscriber feeds stopped since the last ping was sent; they close when the next ping returns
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

// handleEcho handles a stanza from the gateway's own domain. If it is the gateway's ping coming back, or the server's response to that
// ping, the deliveries written before the ping are settled.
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
		f.consumer.Close(leader.Unseen) // requeue the unsettled deliveries as unseen: they were never written, or they bounced
		f.owner.feed = nil
		c.updateFeed(ctx, f.owner)
	}
}

// keepAlive schedules a ping on an idle connection, and fails if a ping has timed out. The timeout does not apply while received stanzas
// are waiting to be handled (backlog is true).
func (c *conn) keepAlive(backlog bool) error {
	p := &c.pings
	silence := time.Since(p.heardAt)
	if p.id != "" && !backlog && min(silence, time.Since(p.sentAt)) > pingTimeout {
		return fmt.Errorf("the XMPP server did not return a ping within %v", pingTimeout)
	}
	p.wanted = p.wanted || (p.id == "" && silence >= keepaliveInterval)
	return nil
}
