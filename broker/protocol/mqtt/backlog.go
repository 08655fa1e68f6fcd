package mqtt

import (
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/protocol/mqtt/convert"
	"github.com/warrenmq/warren/broker/stats"
)

const (
	// maxBacklogBytes limits the QoS 0 messages buffered for one client (see type feed), regardless of mailbox_soft_limit.
	maxBacklogBytes = 4 << 20
	// busyAfter is how long a write must take for the socket to count as busy. mailbox_soft_limit applies only to a busy socket.
	busyAfter = 100 * time.Millisecond
)

// backlog limits the buffered feed messages, which are not subject to queue credit. It is guarded by outbox.mu.
type backlog struct {
	messages   int // not written yet
	bytes      int64
	progressed time.Time // when the last write ended, or the backlog became nonempty
	dropped    uint64
	memory     feedMemory

	held []item // feed messages that wait until feedFlows returns true
}

// offer passes the client a message from the node's shared QoS 0 feed, and reports whether it was accepted. The message is skipped if no
// subscription matches, the session's queue will deliver it, it is too large, or the client reads too slowly.
func (b *outbox) offer(m *convert.Message, shared *sharedPayload, now time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	c := b.conn
	g := b.subs.match(m, c.key.ClientID)
	if !g.matched || g.queued || b.closed {
		return false
	}
	return b.enqueue(publishItem(m, g, c.server.node.Clock), shared, now)
}

// enqueue adds a QoS 0 message to the backlog, and reports whether it fits. The caller holds b.mu.
func (b *outbox) enqueue(it item, shared *sharedPayload, now time.Time) bool {
	c, l := b.conn, &b.backlog
	if !c.out.fits(&it) {
		c.client.CountUnsent(stats.UnsentTooLarge)
		return false
	}
	limit := c.server.cfg.MailboxSoftLimit
	stalled := limit > 0 && l.messages >= limit && b.feedFlows() && now.Sub(l.progressed) > busyAfter
	busy := l.messages > 0 && now.Sub(l.progressed) > busyAfter
	fits := l.bytes <= maxBacklogBytes && !stalled && l.memory.hold(c.server.node.Memory, c.client.Info.VHost, &it, shared, busy)
	if !fits {
		c.server.node.Stats.AddDeadLetters(stats.MQTTQoS0, stats.Disabled, stats.MaxLen, 1)
		if l.dropped == 0 {
			c.server.dropLog.Log(c.client.Logger(), "dropping QoS 0 messages for an MQTT client that reads too slowly", "client_id", c.key.ClientID,
				"memory_budget_used_up", l.bytes <= maxBacklogBytes && !stalled)
		}
		l.dropped++
		c.client.CountSlowDrop()
		c.counts.Dropped.Add(1)
		return false
	}
	l.count(&it, now)
	if !b.feedFlows() || len(l.held) > 0 {
		l.held = append(l.held, it)
		return true
	}
	b.replay.observe(&it)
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

// feedFlows reports whether feed messages may be sent. They wait while a page of retained messages is being read, because
// replay.observe must compare them with that page.
func (b *outbox) feedFlows() bool {
	return b.running && (b.replay == nil || b.replay.phase != replayReading)
}

// sendHeldUpdates calls sendHeld if any held message was published with the retain flag. Such a message may be older than the value that a
// replay is about to send, so it must go first.
func (l *backlog) sendHeldUpdates(b *outbox) {
	if b.feedFlows() && slices.ContainsFunc(l.held, func(it item) bool { return it.update }) {
		l.sendHeld(b)
	}
}

func (l *backlog) sendHeld(b *outbox) {
	if len(l.held) == 0 || !b.feedFlows() {
		return
	}
	for i := range l.held {
		b.replay.observe(&l.held[i])
		b.conn.out.Send(l.held[i], 0)
	}
	l.held, l.progressed = nil, time.Now()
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
	l.memory.release(bytes)
	if l.messages > 0 {
		l.progressed = time.Now()
	}
}
