package amqp10

import (
	"slices"

	"github.com/warrenmq/warren/broker/wire10"
)

// The standard closes the connection of a client that exceeds the announced channel-max or handle-max. Qpid JMS does not check those
// numbers, so one session or producer too many would end all the others. A JMS connection is therefore offered more channels and handles
// than it may use, and only the links beyond the limits are refused. A surplus session stays open but gets no links. If the server ended
// it, Qpid JMS would wait forever for the response to an attach frame that it has already sent.

// jmsSpareNumbers is the number of extra channels per connection and extra handles per session. It bounds the surplus sessions and the
// refused links, which stay in memory until the client closes them.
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

// applyLimits sets the limits of a session that is beginning.
func (s *session) applyLimits(b *wire10.Begin) {
	cfg, usable := &s.c.server.cfg, 0
	for _, other := range s.c.sessions {
		if !other.surplus {
			usable++
		}
	}
	s.surplus = usable >= cfg.MaxSessions
	handles := s.c.spareNumbers()
	if !s.surplus {
		handles += int64(cfg.MaxLinks)
	}
	s.handleMax = uint32(min(handles-1, int64(b.HandleMax)))
}

// checkLimits fails if the session may not have another link.
func (s *session) checkLimits() error {
	switch cfg := &s.c.server.cfg; {
	case s.surplus:
		return linkErrorf(wire10.ResourceLimitExceeded, "this session exceeds the connection's limit of %d sessions and cannot be used; "+
			"close it, and use fewer sessions or more connections, or raise session_max_per_connection", cfg.MaxSessions)
	case len(s.links) >= cfg.MaxLinks:
		return linkErrorf(wire10.ResourceLimitExceeded,
			"the session has %d links, which is the limit; close a producer or consumer, use another session, or raise link_max_per_session", cfg.MaxLinks)
	}
	return nil
}

// These constants bound the memory used by attach frames. A link retains its decoded attach frame, which can be 40 times larger than the
// encoded frame. Each link may use smallAttachBytes freely, because the number of links is limited. Anything beyond that counts toward the
// per-connection limit maxExcessAttachBytes.
const (
	smallAttachBytes     = 2 << 10
	maxExcessAttachBytes = 8 << 20

	elementBytes    = 64 // maximum memory per decoded list, map or array element
	expressionBytes = 32 // memory of a compiled filter expression per byte of its text
)

// attachBytes estimates the memory needed to retain the most recently decoded attach frame.
func (c *conn) attachBytes(a *wire10.Attach, frameBytes int) int {
	bytes := frameBytes + elementBytes*c.decoder.Elements()
	if a.Source != nil {
		for _, filter := range a.Source.Filter {
			described, _ := filter.Value.(wire10.Described)
			text, _ := described.Value.(string)
			bytes += expressionBytes * len(text)
		}
	}
	return bytes
}

func (c *conn) excessAttachBytes() (bytes int) {
	for _, s := range c.sessions {
		bytes += s.excessBytes
	}
	return bytes
}
