package amqp10

import (
	"slices"

	"github.com/warrenmq/warren/broker/wire10"
)

// The standard closes the connection of a client that exceeds the announced channel-max or handle-max. Qpid JMS does not check those
// numbers, so one session or producer too many would end all the others. A JMS connection is therefore offered more channels and handles
// than it may use, and only the session or link beyond the limit is refused.

// jmsSpareNumbers is the number of extra channels per connection and extra handles per session. It bounds the refused sessions and links,
// which stay in memory until the client responds.
const jmsSpareNumbers = 64

// spareNumbers returns the number of channels and handles to announce beyond the configured limits.
func (c *conn) spareNumbers() int64 {
	product, _ := c.open.Properties.Get("product")
	if product == "QpidJMS" || slices.Contains(c.open.DesiredCapabilities, capabilitySharedSubscriptions) {
		return jmsSpareNumbers
	}
	return 0
}

// channelMax returns the channel-max for the server's open frame.
func (c *conn) channelMax() uint16 {
	return uint16(min(int64(c.server.cfg.MaxSessions)-1+c.spareNumbers(), int64(c.open.ChannelMax)))
}

// handleMax returns the handle-max for the server's begin frame.
func (c *conn) handleMax(b *wire10.Begin) uint32 {
	return uint32(min(int64(c.server.cfg.MaxLinks)-1+c.spareNumbers(), int64(b.HandleMax)))
}

// checkSessionCount fails if the connection has too many sessions, including the one that is beginning.
func (c *conn) checkSessionCount() error {
	if limit := c.server.cfg.MaxSessions; len(c.sessions) > limit {
		return sessionErrorf(wire10.ResourceLimitExceeded,
			"the connection has %d sessions, which is the limit; close a session, use another connection, or raise session_max_per_connection", limit)
	}
	return nil
}

// checkLinkCount fails if the session has no room for another link.
func (s *session) checkLinkCount() error {
	if limit := s.c.server.cfg.MaxLinks; len(s.links) >= limit {
		return linkErrorf(wire10.ResourceLimitExceeded,
			"the session has %d links, which is the limit; close a producer or consumer, use another session, or raise link_max_per_session", limit)
	}
	return nil
}
