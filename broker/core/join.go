package core

import (
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/topology"
)

// Join consumes from a queue that the subscription itself sets up. The setUp function declares and binds the queue. Once the declaration has
// succeeded, setUp must return the queue, even together with an error.
//
// A shared auto-delete queue can lose its last consumer, and be deleted, between any two of these steps. Join then starts again, so the
// consumer gets either the old queue or a new one. It gives up after cleanupTimeout.
func (s *Session) Join(ctx context.Context, setUp func() (*topology.Queue, error), o ConsumeOptions, sink Sink) (*Consumer, error) {
	for began := time.Now(); ; {
		var k *Consumer
		q, err := setUp()
		if err == nil {
			k, err = s.consume(ctx, q.Name, q.ID, o, sink)
		}
		if err == nil || !s.c.lostQueue(q, err) || time.Since(began) >= cleanupTimeout || !s.c.awaitDeletion(ctx) {
			return k, err
		}
	}
}

// lostQueue reports whether err was caused by the deletion of q, and not by a missing exchange, for example. q is nil if the declaration failed.
func (c *Client) lostQueue(q *topology.Queue, err error) (lost bool) {
	if errors.Is(err, leader.ErrDeleting) || errors.Is(err, leader.ErrNoQueue) {
		return true
	}
	if q == nil || !errors.Is(err, topology.ErrNotFound) {
		return false
	}
	c.cfg.Definitions.View(func(t *topology.Topology) {
		live := t.LiveQueue(q.VHost, q.Name)
		lost = live == nil || live.ID != q.ID
	})
	return lost
}
