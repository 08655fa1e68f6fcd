package core

import (
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/stats"
)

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
