package core

import (
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/refusal"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
)

// tally counts a session's activity until Client.Flush adds the counts to the shared counters. Counting a message
// therefore takes only a few non-atomic additions.
type tally struct {
	listed    bool // in Client.tallied
	publisher bool // the session is included in the node's publisher count
	published stats.Tally
	acks      [len(stats.QueueTypes) + 1]uint64 // by stats.QueueType
	sizes     stats.SizeTally

	exchange      *topology.Exchange // target of the last publish
	exchangeStats *stats.Exchange
	in, out       uint64 // messages published to, and routed by, the most recently used exchange
}

func (s *Session) pendingTally() *tally {
	if s.tally == nil {
		s.tally = new(tally)
	}
	if !s.tally.listed {
		s.tally.listed = true
		s.c.tallied = append(s.c.tallied, s)
	}
	return s.tally
}

func (s *Session) countPublish(p *Publication, confirmed bool) {
	n, to := s.pendingTally(), len(p.Route.Queues)+len(p.Route.Delayed)
	n.published[stats.Publish]++
	if confirmed {
		n.published[stats.PublishConfirm]++
	}
	switch {
	case to > 0:
		n.published[stats.Routed]++
	case p.Returned():
		n.published[stats.Return]++
	default:
		n.published[stats.Drop]++
	}
	if p.Route.Unroutable() {
		s.c.cfg.Removals.Unroutable(s.vhost(), &p.Message, p.Returned())
	}
	if to == 0 && !p.Broadcast && p.Unselected == 0 {
		s.c.countUnroutable(p)
	}
	n.sizes.Note(uint64(len(p.Message.Body)))
	if x := p.Route.Exchange; n.exchange != x {
		n.flushExchange()
		n.exchange, n.exchangeStats = x, s.c.cfg.Stats.Exchanges.Of(stats.ExchangeName{VHost: x.VHost, Name: x.Name})
	}
	n.in++
	n.out += uint64(to)
}

func (n *tally) flushExchange() {
	if n.in > 0 {
		n.exchangeStats.In.Add(n.in)
		n.exchangeStats.Out.Add(n.out)
		n.in, n.out = 0, 0
	}
}

// CountAck counts an acknowledgement.
func (s *Session) CountAck(t stats.QueueType) { s.pendingTally().acks[t]++ }

// Count adds n directly to the shared counters. It is meant for rare or batched events. Any goroutine may call it.
func (s *Session) Count(t stats.QueueType, e stats.Event, n int) {
	s.messages.Add(e, uint64(n))
	s.c.protocolStats.Messages(t).Add(e, uint64(n))
	s.c.vhostStats.Add(e, uint64(n))
	s.c.markDirty()
}

func (c *Client) flushCounts() {
	if len(c.tallied) == 0 {
		return
	}
	for _, s := range c.tallied {
		n := s.tally
		n.flushExchange()
		if n.published[stats.Publish] > 0 {
			c.protocolStats.Messages(stats.NoQueue).AddAll(&n.published)
			c.protocolStats.Sizes.AddAll(&n.sizes)
			s.messages.AddAll(&n.published)
			s.publishes.flushed.Store(s.publishes.sent)
			c.vhostStats.AddAll(&n.published)
			n.published, n.sizes = stats.Tally{}, stats.SizeTally{}
			if !n.publisher {
				n.publisher = true
				c.protocolStats.Publishers.Add(1)
			}
		}
		for t, acks := range n.acks {
			if acks > 0 {
				s.Count(stats.QueueType(t), stats.Ack, int(acks))
				n.acks[t] = 0
			}
		}
		n.listed = false
	}
	clear(c.tallied)
	c.tallied = c.tallied[:0]
	c.markDirty()
}

// CountUnsent counts a message that was dropped outside any queue. Any goroutine may call it.
func (c *Client) CountUnsent(why stats.UnsentReason) {
	c.cfg.Stats.Unsent[why].Add(1)
	switch why {
	case stats.UnsentTooLarge:
		c.countRefusal(refusal.Key{Kind: refusal.Delivery, Reason: refusal.TooLarge}, 1, "")
	case stats.UnsentNoCredit:
		c.countRefusal(refusal.Key{Kind: refusal.Delivery, Reason: refusal.NoCredit}, 1, "")
	}
}

// dirtySet holds the clients that were active since the last sample. Idle clients cost nothing.
type dirtySet struct {
	mu      sync.Mutex
	clients []*Client
}

func (c *Client) markDirty() {
	if c.dirty.Load() || c.Info.Internal || c.cfg.Unsampled || c.dirty.Swap(true) {
		return
	}
	d := &c.b.dirty
	d.mu.Lock()
	defer d.mu.Unlock()
	d.clients = append(d.clients, c)
}

// Received records the size and time of a read from the client's socket. The metadata lease and the permission cache depend on this time,
// so the front end must call Received after every read.
func (c *Client) Received(bytes int) {
	c.receivedAt = time.Now()
	c.traffic.Received(bytes)
	if c.started.Load() {
		c.vhostStats.Traffic.Received(bytes)
		c.markDirty()
	}
}

// Sent counts a write to the client's socket. Any goroutine may call it.
func (c *Client) Sent(bytes int) {
	c.traffic.Sent(bytes)
	if c.started.Load() {
		c.vhostStats.Traffic.Sent(bytes)
		c.deliveries.Sent(bytes)
		c.markDirty()
	}
}

// The counters of a new connection and of a new channel.
var noTraffic, noMessages = make([]uint64, len(stats.ConnectionSchema)), make([]uint64, len(stats.MessageSchema))

// Sample adds the counters of active connections and channels to their histories, with the given retention.
func (b *Broker) Sample(second int64, keep stats.Retention) {
	b.dirty.mu.Lock()
	clients := b.dirty.clients
	b.dirty.clients = nil
	b.dirty.mu.Unlock()
	for _, c := range clients {
		c.dirty.Store(false) // clear the flag before sampling, so that a change during the sample marks the client dirty again
		c.history.Open(&c.cfg.Stats.Timeline, c.Info.ConnectedAt.Unix()-1, noTraffic)
		c.history.Add(second, c.traffic.Row(), keep)
		for _, s := range c.listSessions() {
			if s.options.Channel != 0 {
				s.history.Open(&c.cfg.Stats.Timeline, s.openedAt.Unix()-1, noMessages)
				s.history.Add(second, s.messages.Row(), keep)
			}
		}
	}
}
