package core

import (
	"context"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/topology"
)

// CheckDestination checks that the client may publish to an exchange. It serves protocols that name the destination before the first
// message. Route still checks every message.
func (c *Client) CheckDestination(ctx context.Context, exchange string) error {
	if err := c.preferLease(ctx); err != nil {
		return err
	}
	if err := c.CheckExchangeAccess(auth.Write, exchange); err != nil || exchange == "" {
		return err
	}
	return c.lookup(ctx, func(t *topology.Topology) error {
		x, err := t.FindExchange(c.Info.VHost, exchange)
		if err != nil {
			return err
		}
		return topology.CheckPublish(x)
	})
}

// CheckQueueExists fails with topology.ErrNotFound unless the queue exists. It checks no permission, and also finds
// the exclusive queues of other clients, because anyone may publish to them.
func (c *Client) CheckQueueExists(ctx context.Context, name string) error {
	if err := c.preferLease(ctx); err != nil {
		return err
	}
	return c.lookupQueue(ctx, name, func(t *topology.Topology) (err error) {
		if t.LiveQueue(c.Info.VHost, name) == nil {
			_, err = t.FindQueue(c.Info.VHost, name, c.Info.ID)
		}
		return err
	})
}
