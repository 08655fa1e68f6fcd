package core

import (
	"iter"
	"time"

	"github.com/warrenmq/warren/broker/stats"
)

const (
	// A session without consumers is idle once it has had no message for idleAfter. If it has had at most one message, which is typical of
	// a leak, unusedAfter applies instead.
	idleAfter   = time.Minute
	unusedAfter = 5 * time.Second
)

// ConnectionUse says how much of a connection its client uses.
type ConnectionUse struct {
	Connection             *Info
	Channels, IdleChannels int
	Idle                   bool // it has no consumer, and all its sessions are idle
}

// Uses visits the selected connections.
func (l Listing) Uses(now time.Time) iter.Seq[ConnectionUse] {
	return func(yield func(ConnectionUse) bool) {
		for _, c := range l.clients() {
			if !yield(c.use(now)) {
				return
			}
		}
	}
}

func (c *Client) use(now time.Time) ConnectionUse {
	blocked := c.flow.alarm.Load() != nil || c.flow.quota.full.Load() != nil || c.flow.reason(c.flow.cause()) != ""
	if blocked || c.conn.Status().Closing { // the node does not read from such a client
		return ConnectionUse{Connection: &c.Info, Channels: int(c.channels.Load())}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	consumes := len(c.subscribers)+len(c.streamSubscriptions) > 0
	u := ConnectionUse{Connection: &c.Info, Idle: !consumes && now.Sub(c.Info.ConnectedAt) >= unusedAfter}
	consuming := make(map[*Session]bool)
	for k := range c.subscribers {
		consuming[k.session] = true
	}
	for _, s := range c.sessions {
		idle := !consuming[s] && s.quiet(now)
		u.Idle = u.Idle && idle
		if s.options.Channel == 0 {
			continue
		}
		if u.Channels++; idle {
			u.IdleChannels++
		}
	}
	return u
}

// quiet reports whether a session has stopped publishing and polling. Without samples, a session that was ever busy counts as busy.
func (s *Session) quiet(now time.Time) bool {
	n := s.messages.Read()
	if n[stats.Publish]+n.DeliverGet()+n[stats.GetEmpty] <= 1 {
		return now.Sub(s.openedAt) >= unusedAfter
	}
	changed := s.history.Changed()
	return changed != 0 && now.Sub(time.Unix(changed, 0)) >= idleAfter
}
