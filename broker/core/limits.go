package core

import (
	"context"
	"sync"

	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/internal/errcode"
	"github.com/warrenmq/warren/internal/xmaps"
)

// channelCounts counts the node's open channels.
type channelCounts struct {
	mu     sync.Mutex
	byUser map[string]int
	total  int
}

// OpenChannels returns the number of open channels.
func (b *Broker) OpenChannels() int {
	b.channels.mu.Lock()
	defer b.channels.mu.Unlock()
	return b.channels.total
}

// UserChannels returns the number of a user's open channels.
func (b *Broker) UserChannels(user string) int {
	b.channels.mu.Lock()
	defer b.channels.mu.Unlock()
	return b.channels.byUser[user]
}

// addChannel adds a channel to the user's and the node's counts. It fails if either channel limit is reached.
func (c *Client) addChannel(ctx context.Context) error {
	user, limit, limited, elsewhere := c.Info.User, 0, false, 0
	if c.cfg.Admission != nil {
		limit, limited = c.cfg.Admission.MaxChannels(user)
	}
	if limited && c.cfg.ChannelsElsewhere != nil {
		elsewhere = c.cfg.ChannelsElsewhere(ctx, user)
	}
	n := &c.b.channels
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case limited && n.byUser[user]+elsewhere >= limit:
		return errcode.ChannelLimit.Wrap(errorf(NotAllowed, "number of channels opened for user '%s' has reached the maximum allowed user limit of %d", user, limit))
	case c.cfg.MaxChannels > 0 && n.total >= c.cfg.MaxChannels:
		return errcode.ChannelLimit.Wrap(errorf(NotAllowed, "number of channels opened on node '%s' has reached the maximum allowed limit of %d", c.cfg.Node, c.cfg.MaxChannels))
	}
	n.byUser[user]++
	n.total++
	c.channels.Add(1)
	c.cfg.Stats.AddChurn(stats.ChannelCreated, 1)
	return nil
}

func (c *Client) removeChannel() {
	c.cfg.Stats.AddChurn(stats.ChannelClosed, 1)
	n := &c.b.channels
	n.mu.Lock()
	defer n.mu.Unlock()
	n.total--
	c.channels.Add(-1)
	xmaps.Add(&n.byUser, c.Info.User, -1)
}

// CheckBodySize rejects a message that is too large. A front end calls it as soon as it knows the size.
func (c *Client) CheckBodySize(bytes uint64) error {
	limit := c.cfg.MaxMessageBytes
	switch {
	case bytes <= limit:
		return nil
	case limit == message.MaxBodyBytes:
		return errcode.TooLarge.Wrap(errorf(PreconditionFailed, "message size %d is larger than max size %d", bytes, limit))
	}
	return errcode.TooLarge.Wrap(errorf(PreconditionFailed, "message size %d is larger than configured max size %d", bytes, limit))
}

// CheckConsumerCount returns an error if one more consumer would exceed the per-session limit.
func (s *Session) CheckConsumerCount(existing int) error {
	if limit := s.c.cfg.MaxConsumers; limit > 0 && existing >= limit {
		return errorf(NotAllowed, "reached maximum (%d) of consumers per channel", limit)
	}
	return nil
}
