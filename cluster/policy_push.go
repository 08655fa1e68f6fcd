package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/edge"
)

// policyTimeout is the time limit for pushing a policy change to one queue. It is longer than an election takes.
const policyTimeout = 3 * time.Second

// affectedQueues returns the queues whose leaders must acknowledge a command. It includes a policy's queues even if a SetPolicy changes
// nothing, because the command may be a retry: the first attempt may have stored the policy without reaching every leader.
func (d *Definitions) affectedQueues(c topology.Command, changes []topology.Change) (queues []*topology.Queue) {
	for _, change := range changes {
		if change.Kind == topology.QueueChanged {
			queues = append(queues, change.Queue)
		}
	}
	set, ok := c.(topology.SetPolicy)
	if !ok || len(changes) > 0 {
		return queues
	}
	d.View(func(t *topology.Topology) {
		for _, q := range t.Queues(set.VHost) {
			effective, operator := t.QueuePolicies(q)
			if set.Operator {
				effective = operator
			}
			if effective != nil && effective.Name == set.Policy.Name {
				queues = append(queues, q)
			}
		}
	})
	return queues
}

// pushSettings sends the queues' current settings to their leaders, and returns policy.ErrPending unless all of them acknowledge. That
// includes leaders that seem to be down, because a partitioned leader still rejects publishes under the old limits.
func (d *Definitions) pushSettings(ctx context.Context, queues []*topology.Queue) error {
	byTarget := make(map[edge.Target][]queue.ID) // grouped by target, so that an unreachable target does not delay other targets
	for _, q := range queues {
		byTarget[targetOf(q)] = append(byTarget[targetOf(q)], q.ID)
	}
	var sending sync.WaitGroup
	var confirmed sync.Map
	for target, ids := range byTarget {
		sending.Go(func() {
			ctx, giveUp := context.WithCancel(ctx)
			defer giveUp()
			err := forEach(slices.Values(ids), func(id queue.ID) error {
				if err := d.sendRevised(ctx, id); err != nil {
					giveUp()
					return err
				}
				confirmed.Store(id, true)
				return nil
			})
			if err != nil {
				d.logger.Warn("policy change is stored but not yet in effect in a queue group; its leader will apply it",
					"group", target.Group, "queues", len(ids), "error", err)
			}
		})
	}
	sending.Wait()
	pending := slices.DeleteFunc(slices.Clone(queues), func(q *topology.Queue) bool { _, ok := confirmed.Load(q.ID); return ok })
	if len(pending) == 0 {
		return nil
	}
	return fmt.Errorf("%w: %w: %d of %d queues, including %q, did not confirm it, and will apply it when their leaders are reachable again",
		leader.ErrUnavailable, policy.ErrPending, len(pending), len(queues), pending[0].Name)
}

func (d *Definitions) sendRevised(ctx context.Context, id queue.ID) error {
	c, defined := currentSettings(d.cfg.Meta, id)
	if !defined || c.Revision == 0 { // the queue is gone, or its settings have no revision, so a delayed push could overwrite newer settings
		return nil
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	ctx, cancel := context.WithTimeout(ctx, policyTimeout)
	defer cancel()
	if err := d.cfg.Edge.Revise(ctx, c); !errors.Is(err, leader.ErrNoQueue) {
		return err
	}
	return nil
}
