package core

import (
	"context"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/events"
)

// Events is notified of logins, and of changes to operator-visible connections, channels and consumers. Its methods never block. Any
// goroutine may call them, even while holding locks.
type Events interface {
	// Wanted reports whether events are currently needed. If not, callers can skip the other methods.
	Wanted() bool
	// Login reports a login attempt. err is nil if it succeeded.
	Login(c *Info, a auth.Attempt, err error)
	ConnectionOpened(c *Info)
	ConnectionClosed(c *Info)
	ChannelOpened(c *Info, channel uint16)
	ChannelClosed(c *Info, channel uint16, consumers int)
	ConsumerAdded(c *Info, channel uint16, k *Subscriber)
	ConsumerRemoved(c *Info, channel uint16, k *Subscriber)
}

// reportsEvents reports whether the client's activity is sent to Config.Events.
func (c *Client) reportsEvents() bool {
	return c.cfg.Events != nil && !c.Info.Internal && c.cfg.Events.Wanted()
}

// asActor returns a context that attributes changes to the client's user.
func (c *Client) asActor(ctx context.Context) context.Context {
	if c.request != nil { // for a Request, the caller has already put the user in ctx
		return ctx
	}
	return events.WithActor(ctx, c.Info.User)
}

// countConsumers records how many consumers a session has when it stops, for the channel.closed event.
func (s *Session) countConsumers() {
	c := s.c
	c.mu.Lock()
	defer c.mu.Unlock()
	for k := range c.subscribers {
		if k.session == s {
			s.lastConsumers++
		}
	}
}
