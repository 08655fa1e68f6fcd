package core

import (
	"context"
	"errors"
	"slices"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
)

// optionalTargets maps a target queue to true if the transaction can commit without that queue.
//
// A commit normally aborts if a target queue was deleted. Exclusive and auto-delete queues are optional, because they disappear with their
// subscribers, and a departing subscriber must not make a publisher fail. However, they are not optional if they are the only targets of a
// mandatory message, which would otherwise be dropped silently.
type optionalTargets map[queue.ID]bool

// add records, for each target queue of a routed message, whether the transaction can commit without that queue.
func (o *optionalTargets) add(t *topology.Topology, p *Publication) {
	lasting := func(id queue.ID) bool {
		q := t.QueueByID(id)
		return q == nil || (!q.Exclusive && !q.AutoDelete)
	}
	required := p.Mandatory && !slices.ContainsFunc(p.Route.Queues, lasting)
	for _, id := range p.Route.Queues {
		if _, known := (*o)[id]; (known && !required) || lasting(id) {
			continue
		}
		if *o == nil {
			*o = make(optionalTargets)
		}
		(*o)[id] = !required
	}
}

// commit runs an atomic commit. If an optional queue was deleted, it retries without that queue. Any goroutine may call it.
func (o optionalTargets) commit(ctx context.Context, c *Client, messages []queue.Routed, settlements []Settlement) error {
	if id := o.requiredButAnnounced(c); id != 0 {
		return &leader.TxAbortedError{TxRefusal: queue.TxRefusal{Reason: queue.TxQueueDeleted, Queue: id}}
	}
	var dropped uint64
	for {
		err := c.commit(ctx, messages, settlements)
		if err == nil && dropped > 0 {
			c.cfg.Stats.Unsent[stats.UnsentSubscriberGone].Add(dropped)
		}
		abort, ok := errors.AsType[*leader.TxAbortedError](err)
		if !ok || abort.Reason != queue.TxQueueDeleted || !o[abort.Queue] {
			return err
		}
		delete(o, abort.Queue)
		var remaining []queue.Routed
		for _, m := range messages {
			if i := slices.Index(m.Queues, abort.Queue); i >= 0 {
				m.Queues = slices.Concat(m.Queues[:i], m.Queues[i+1:])
				dropped++
			}
			if len(m.Queues) > 0 {
				remaining = append(remaining, m)
			}
		}
		messages = remaining
	}
}

// requiredButAnnounced returns a required queue whose deletion has been announced, or 0. That queue may still accept messages.
func (o optionalTargets) requiredButAnnounced(c *Client) (found queue.ID) {
	if len(o) == 0 {
		return 0
	}
	c.cfg.Definitions.View(func(t *topology.Topology) {
		for id, optional := range o {
			if !optional && t.DeletionAnnounced(id) {
				found = id
			}
		}
	})
	return found
}

// anyOtherDeleted reports whether any non-optional target queue of the messages has been deleted since they were routed.
func (o optionalTargets) anyOtherDeleted(c *Client, messages []Publication) (found bool) {
	c.cfg.Definitions.View(func(t *topology.Topology) {
		deleted := func(id queue.ID) bool { return !o[id] && (t.QueueByID(id) == nil || t.DeletionAnnounced(id)) }
		for i := range messages {
			to := &messages[i].Route
			found = found || slices.ContainsFunc(to.Queues, deleted) || slices.ContainsFunc(to.Delayed, deleted)
		}
	})
	return found
}
