package mqtt

import (
	"time"

	"github.com/warrenmq/warren/broker/protocol/mqtt/convert"
	"github.com/warrenmq/warren/broker/stats"
)

const (
	// maxBacklogBytes limits the QoS 0 messages buffered for one client (see type feed), regardless of mailbox_soft_limit.
	maxBacklogBytes = 4 << 20
	// busyAfter is how long a write must take for the socket to count as busy. mailbox_soft_limit applies only to a busy socket.
	busyAfter = 100 * time.Millisecond
	// retainedBacklogBytes limits the bytes of retained messages queued for writing at a time.
	retainedBacklogBytes = 256 << 10
)

// backlog limits a client's buffered retained messages and QoS 0 messages from the node's shared feed. Neither kind comes from the client's
// own queue, so consumer credit does not limit them. It is guarded by outbox.mu.
type backlog struct {
	messages   int // not written yet
	bytes      int64
	progressed time.Time // when the last write ended, or the backlog became nonempty
	dropped    uint64

	held     []item // feed messages that arrived while the outbox was paused
	retained fifo[retainedMessage]
	// superseded holds the topics whose pending retained message is obsolete because the feed has delivered a newer message.
	superseded map[string]struct{}
}

// offer passes the client a message from the node's shared QoS 0 feed, and reports whether it was accepted. The message is skipped if no
// subscription matches, the session's queue will deliver it, it is too large, or the client reads too slowly.
func (b *outbox) offer(m *convert.Message, now time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	c, l := b.conn, &b.backlog
	g := b.subs.match(m, c.key.ClientID)
	if !g.matched || g.queued || b.closed {
		return false
	}
	it := publishItem(m, g, b.conn.server.node.Clock)
	if !c.out.fits(&it) {
		c.client.CountUnsent(stats.UnsentTooLarge)
		return false
	}
	limit := c.server.cfg.MailboxSoftLimit
	stalled := limit > 0 && l.messages >= limit && b.running && now.Sub(l.progressed) > busyAfter
	if l.bytes > maxBacklogBytes || stalled {
		c.server.node.Stats.AddDeadLetters(stats.MQTTQoS0, stats.Disabled, stats.MaxLen, 1)
		if l.dropped == 0 {
			c.server.dropLog.Log(c.client.Logger(), "dropping QoS 0 messages for an MQTT client that reads too slowly", "client_id", c.key.ClientID)
		}
		l.dropped++
		return false
	}
	l.count(&it, now)
	if !b.running {
		l.held = append(l.held, it)
		return true
	}
	l.supersede(m)
	c.out.Send(it, 0)
	return true
}

func (l *backlog) count(it *item, now time.Time) {
	if l.messages == 0 {
		l.progressed = now
	}
	l.messages++
	l.bytes += it.cost
}

func (l *backlog) supersede(m *convert.Message) {
	if !m.Retain || l.retained.len() == 0 || len(l.superseded) >= maxPendingRetained {
		return
	}
	if l.superseded == nil {
		l.superseded = make(map[string]struct{})
	}
	l.superseded[m.Topic] = struct{}{}
}

// resume queues the given retained messages, and then sends the QoS 0 messages that arrived while deliveries were paused.
func (l *backlog) resume(b *outbox, retained []retainedMessage) {
	for _, r := range retained {
		delete(l.superseded, r.Topic)
		l.retained.push(r)
	}
	l.sendRetained(b)
	for _, it := range l.held {
		b.conn.out.Send(it, 0)
	}
	l.held, l.progressed = nil, time.Now()
}

// sendRetained sends as many retained messages as fit, and reports whether all were sent.
func (l *backlog) sendRetained(b *outbox) bool {
	for l.retained.len() > 0 {
		if l.bytes > retainedBacklogBytes || (l.retained.at(0).qos > 0 && !b.hasRoom()) {
			return false
		}
		m := l.retained.pop().message()
		it := publishItem(&m, directGrant(&m), b.conn.server.node.Clock)
		if _, stale := l.superseded[m.Topic]; stale || b.expired(m.ExpiresAt) {
			continue
		}
		if !b.conn.out.fits(&it) {
			b.conn.client.CountUnsent(stats.UnsentTooLarge)
			continue
		}
		if it.qos > 0 {
			it.id = b.localID()
			b.addFlight(it.id, flight{qos: it.qos})
		}
		l.count(&it, time.Now())
		b.conn.out.Send(it, 0)
	}
	l.superseded = nil
	return true
}

// directGrant returns the delivery options (QoS, retain flag and subscription ID) that are stored in m itself.
func directGrant(m *convert.Message) grant {
	return grant{matched: true, queued: true, qos: m.QoS, retain: m.Retain, ids: subscriptionIDs{first: m.Direct.SubscriptionID}}
}

// written removes messages from the backlog's counts after they have been written to the socket.
func (b *outbox) written(messages int, bytes int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	l := &b.backlog
	l.messages, l.bytes = l.messages-messages, l.bytes-bytes
	if l.messages > 0 {
		l.progressed = time.Now()
	}
	if l.retained.len() > 0 {
		b.pump()
	}
}

func (b *outbox) pendingRetained() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.backlog.retained.len()
}
