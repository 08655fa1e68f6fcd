package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/edge"
	"github.com/warrenmq/warren/internal/wait"
)

// policyTimeout is the time limit for pushing a policy change to one batch of queues. It is longer than an election takes.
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
			if effective.Includes(set.Policy.Name) {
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
	var mu sync.Mutex
	unconfirmed := make(map[queue.ID]bool)
	for target, ids := range byTarget {
		sending.Go(func() {
			left, err := d.pushTo(ctx, target, ids)
			if err == nil {
				return
			}
			d.logger.Warn("policy change is stored but not yet in effect in a queue group; its leader will apply it",
				"group", target.Group, "queues", len(ids), "error", err)
			mu.Lock()
			defer mu.Unlock()
			for _, id := range left {
				unconfirmed[id] = true
			}
		})
	}
	sending.Wait()
	if len(unconfirmed) == 0 {
		return nil
	}
	first := queues[slices.IndexFunc(queues, func(q *topology.Queue) bool { return unconfirmed[q.ID] })]
	return fmt.Errorf("%w: %w: %d of %d queues, including %q, did not confirm it, and will apply it when their leaders are reachable again",
		leader.ErrUnavailable, policy.ErrPending, len(unconfirmed), len(queues), first.Name)
}

// pushTo sends the settings of one target's queues in batches. After an error, it returns the queues that may lack their settings.
func (d *Definitions) pushTo(ctx context.Context, target edge.Target, ids []queue.ID) (left []queue.ID, err error) {
	var pacer wait.Pacer
	for left = ids; len(left) > 0; left = left[min(len(left), reviseAtOnce):] {
		list := currentSettingsOf(d.cfg.Meta, left[:min(len(left), reviseAtOnce)], &pacer)
		// Without a revision, a delayed push could overwrite newer settings.
		list = slices.DeleteFunc(list, func(c queue.Revise) bool { return c.Revision == 0 })
		if err := d.sendRevised(ctx, target, list); err != nil {
			return left, err
		}
	}
	return nil, nil
}

func (d *Definitions) sendRevised(ctx context.Context, target edge.Target, list []queue.Revise) error {
	if len(list) == 0 {
		return nil
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	ctx, cancel := context.WithTimeout(ctx, policyTimeout)
	defer cancel()
	send := func(part []queue.Revise) error {
		if err := d.cfg.Edge.ReviseAll(ctx, target, part); !errors.Is(err, leader.ErrNoQueue) {
			return err
		}
		return nil
	}
	if d.cfg.Meta.Level() < level.Sixth { // an older leader shares a log entry only among concurrent requests
		return forEach(slices.Chunk(list, 1), send)
	}
	return send(list)
}
