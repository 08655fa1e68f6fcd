package core

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/routing"
	"github.com/warrenmq/warren/broker/stats"
)

// SessionOptions configure a Session.
type SessionOptions struct {
	// Channel is the session's channel number in listings. If Channel is 0, the session is not listed and does not count against channel
	// limits.
	Channel uint16
	// Confirms receives the outcome of each Publish with a nonzero tag, on any goroutine and in any order.
	Confirms confirm.Listener
	// Refused receives the error of each failed Publish with tag 0 (no confirm), on any goroutine. It must not block, and may be nil.
	Refused func(error)
	// Describe adds the front end's state to a channel listing. It is called on any goroutine, and may be nil.
	Describe func(*ChannelInfo)
}

// Session is a sequence of operations that take effect in order: an AMQP 0-9-1 channel, or a whole STOMP or MQTT
// connection. It is unrelated to an edge's publish session.
type Session struct {
	c        *Client
	options  SessionOptions
	openedAt time.Time

	// Used only by the client's goroutine.
	routes        *routing.Cache
	selected      []queue.ID // the buffer for routing.Result.Select
	writable      writableExchanges
	replyQueue    string // the direct reply-to consumer's queue
	tally         *tally // nil until the first publish or acknowledgement
	settlements   settlements
	committed     bool // set while the front end drops its records of deliveries that an atomic commit has settled
	closed        bool
	waiters       []*Waiter
	lastConsumers int32 // consumer count when the session stopped

	// Used by any goroutine.
	publishes publishes
	targets   targets
	messages  stats.Messages
	history   stats.History // uses stats.MessageSchema
	stopped   atomic.Bool
	lastTag   atomic.Uint64 // last delivery tag used by the session's Consumers

	waitingGet atomic.Pointer[PendingGet] // the get that waits for memory, or nil

	consumers []*Consumer // changed only by the client's goroutine, under Client.mu
}

// NewSession opens a session, unless a channel limit is reached.
func (c *Client) NewSession(ctx context.Context, o SessionOptions) (*Session, error) {
	if err := c.footprint.CheckFit(sessionBytes); err != nil {
		return nil, errorf(NotAllowed, "cannot open the channel or session: %v", err)
	}
	if o.Channel != 0 {
		if err := c.addChannel(ctx); err != nil {
			return nil, err
		}
		if c.reportsEvents() {
			c.cfg.Events.ChannelOpened(&c.Info, o.Channel)
		}
	}
	c.footprint.Charge(sessionBytes)
	s := &Session{c: c, options: o, openedAt: time.Now(), routes: routing.NewCache(c.cfg.Routes, c.Info.VHost)}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sessions = append(c.sessions, s)
	return s, nil
}

// Logger returns a logger for lines about the session. Any goroutine may call it.
func (s *Session) Logger() *slog.Logger {
	if s.options.Channel == 0 {
		return s.c.Logger()
	}
	return s.c.Logger().With("category", "channel", "channel", s.options.Channel)
}

// Stop ends the session's activity. Until Close, the session is listed as closing and still counts against limits.
func (s *Session) Stop() {
	s.c.Flush()
	if !s.stopped.Swap(true) && s.c.reportsEvents() {
		s.countConsumers()
	}
	if s.tally != nil && s.tally.publisher {
		s.tally.publisher = false
		s.c.protocolStats.Publishers.Add(-1)
	}
}

// Close stops and removes the session. The unacknowledged messages of its Consumers are requeued and count as failed deliveries. Publishes
// still in flight have their outcomes reported as usual. Further calls do nothing.
func (s *Session) Close() {
	if s.closed {
		return
	}
	s.closed = true
	s.Stop()
	s.CloseConsumers(leader.Fail)
	for len(s.waiters) > 0 {
		s.waiters[len(s.waiters)-1].Close()
	}
	c := s.c
	c.mu.Lock()
	c.sessions = without(c.sessions, s)
	c.mu.Unlock()
	c.b.publishers.remove(s)
	c.footprint.Release(sessionBytes)
	if s.options.Channel != 0 {
		c.removeChannel()
		if c.reportsEvents() {
			c.cfg.Events.ChannelClosed(&c.Info, s.options.Channel, int(s.lastConsumers))
		}
	}
}

// CloseConsumers calls Close on each of the session's Consumers.
func (s *Session) CloseConsumers(outcome leader.Outcome) {
	for len(s.consumers) > 0 {
		s.consumers[len(s.consumers)-1].Close(outcome)
	}
}

// without removes an element, searching from the end.
func without[T comparable](list []T, element T) []T {
	for i, other := range slices.Backward(list) {
		if other == element {
			return slices.Delete(list, i, i+1)
		}
	}
	return list
}

func (s *Session) vhost() string { return s.c.Info.VHost }
