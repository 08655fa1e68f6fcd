package core

import (
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/wait"
)

// loadingPoll is the time between two requests about a stream that is being restored or copied.
const loadingPoll = 100 * time.Millisecond

// whenLoaded repeats a request while its stream is being restored or copied, until ctx ends. Waiting comes before refusing, because
// applications often mistake a failed query for a missing offset.
func whenLoaded(ctx context.Context, request func() error) error {
	err := request()
	for errors.Is(err, leader.ErrStreamLoading) && wait.Sleep(ctx, loadingPoll) {
		if next := request(); next == nil || ctx.Err() == nil { // a timeout would hide the reason
			err = next
		}
	}
	return err
}

// boundsFor returns a stream's bounds once they can resolve a start. While a stream is loading, that holds only for its first message and
// for offsets that it already has.
func (c *Client) boundsFor(ctx context.Context, q queue.ID, start leader.Start) (b leader.StreamBounds, err error) {
	err = whenLoaded(ctx, func() (err error) {
		b, err = c.cfg.Streams.Tracking.Bounds(ctx, q)
		if b.Loading && start.From != leader.FromFirst && (start.From != leader.FromSeq || start.Seq > b.Next) {
			return leader.ErrStreamLoading
		}
		return err
	})
	return b, err
}

// awaitStreamEnd delays a consumer whose start depends on the end of a stream that is still loading. Consumers at an offset need no delay,
// because they wait for that offset anyway.
func (k *Subscriber) awaitStreamEnd(ctx context.Context) error {
	c := k.session.c
	if !k.Queue.Stream() || k.start.From == leader.FromFirst || k.start.From == leader.FromSeq || c.cfg.Streams.Tracking == nil {
		return nil
	}
	var tracked bool
	c.cfg.Definitions.View(func(t *topology.Topology) { tracked = t.Level() >= level.Fourth })
	if !tracked {
		return nil
	}
	ctx, cancel := c.CallContext(ctx)
	defer cancel()
	_, err := c.boundsFor(ctx, k.Queue.ID, k.start)
	return aboutQueue(k.Queue.VHost, k.Queue.Name, err)
}
