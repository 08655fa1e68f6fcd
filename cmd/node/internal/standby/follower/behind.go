package follower

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/standby/pair"
)

const (
	// removalGrace is the lag up to which a partial round removes nothing. The broker cannot see that a client has passed a message on, so
	// a slow election should not separate the queues' recovery points.
	removalGrace = 10 * time.Second
	// maxBehind limits the queues in a pair.Behind, which both meta groups store in each round.
	maxBehind = 20_000
)

// knownTies is the input of the latest search for waiting queues, which reads all definitions.
type knownTies struct {
	queues   []uint64
	revision uint64
}

func union(lists ...[]uint64) []uint64 {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(lists...))))
}

func contains(sorted []uint64, id uint64) bool {
	_, found := slices.BinarySearch(sorted, id)
	return found
}

// noteBehind adds what a round leaves out to the progress. Queues wait until a round is complete, because their routes may have changed.
func (c *copier) noteBehind(p *pair.Progress, h *round.Header) error {
	b := &p.Behind
	switch held := union(b.Held, h.Recovered); {
	case !h.Confines && len(held)+len(c.queues.unavailable) > 0:
		return fmt.Errorf("%d copies are held and %d have no leader, and a primary below cluster level 7 cannot leave them out; "+
			"run doctor on the standby", len(held), len(c.queues.unavailable))
	case !h.Partial:
		return nil
	case len(held) > len(b.Held):
		b.Held, b.HeldAt, b.Reason = held, c.cfg.Now(), describeRecovery(p.RecoveryEpochs, h.RecoveryEpochs)
		c.cfg.Logger.Error("copying of some queues has stopped", "queues", len(b.Held), "reason", b.Reason)
	}
	b.Unavailable = union(h.Unavailable, c.queues.unavailable)
	omitted := union(b.Unavailable, b.Held)
	ties := knownTies{union(omitted, b.Waiting, h.PassedOn, c.unknownRoutes(h)), c.cfg.Definitions.Revision()}
	if ties.revision != c.ties.revision || !slices.Equal(ties.queues, c.ties.queues) {
		tied := make(map[queue.ID]bool)
		for _, id := range ties.queues {
			tied[c.queues.localID(id)] = true
		}
		c.cfg.View(func(t *topology.Topology) { AddFeeders(t, tied) })
		ties.queues = nil
		for id := range tied {
			ties.queues = append(ties.queues, c.queues.sourceID(id))
		}
		slices.Sort(ties.queues)
	}
	if len(ties.queues) > maxBehind {
		return fmt.Errorf("%d queues are unavailable or wait for those, and the limit is %d; run doctor on both clusters", len(ties.queues), maxBehind)
	}
	c.ties, b.Waiting = ties, slices.DeleteFunc(slices.Clone(ties.queues), func(id uint64) bool { return contains(omitted, id) })
	return nil
}

// unknownRoutes returns the queues that forward messages, if the standby has missed or postponed definitions and so may not know their
// targets. The numbers of a copy also reveal a queue that has a dead-letter exchange only on the primary.
func (c *copier) unknownRoutes(h *round.Header) (ids []uint64) {
	if h.Rerouted || c.definitions.unremoved != nil {
		c.cfg.View(func(t *topology.Topology) {
			for id, p := range c.queues.positions {
				if q := t.QueueByID(id); q != nil && (p.DeadLetter > 0 || p.Scheduled > 0 || t.Settings(q).DeadLetters) {
					ids = append(ids, c.queues.sourceID(id))
				}
			}
		})
	}
	return ids
}

func describeRecovery(known, now map[uint64]uint64) string {
	groups := slices.Sorted(maps.Keys(known))
	which := "a queue group"
	if i := slices.IndexFunc(groups, func(group uint64) bool { return now[group] > known[group] }); i >= 0 {
		which = fmt.Sprint("queue group ", groups[i])
	}
	return which + " of the primary was recovered by force, and may have lost messages that the standby has"
}

// withholds reports whether a partial round must not remove anything from a queue.
func (c *copier) withholds(h *round.Header, id uint64) bool {
	return h.Partial && (contains(c.ties.queues, id) || h.At.Sub(c.progress.PrimaryPoint) < removalGrace)
}

// restartCopies discards the copies that must be made again, and reports whether there were any. Those are the queues of a group that this
// cluster has re-created empty, and the held ones that an operator has given up. A held copy needs no operator if it is empty and no queue
// waits, because the standby then has nothing that the primary could have lost.
func (c *copier) restartCopies(ctx context.Context) (restarted bool, err error) {
	if c.cfg.Level() < level.Seventh {
		return false, nil
	}
	next, b := c.progress, c.progress.Behind
	next.OwnEpochs, next.Behind.Held = c.cfg.RecoveryEpochs(), nil
	var lost []uint64
	for group, epoch := range next.OwnEpochs {
		if known, exists := c.progress.OwnEpochs[group]; exists && slices.Contains(c.queues.down, group) {
			next.OwnEpochs[group] = known
		} else if exists && known != epoch {
			lost = union(lost, c.queues.in(group))
		}
	}
	released := c.cfg.Store.Get().Recopy.Equal(b.HeldAt)
	unfed := len(b.Waiting)+len(b.Unavailable) == 0 && b.Point.After(b.HeldAt) // only a whole round finds all queues that must wait
	for _, id := range union(lost, b.Held) {
		discard := released || contains(lost, id)
		if !contains(c.queues.unavailable, id) && (discard || (unfed && !c.notEmpty[id])) {
			if first := c.progress; discard && first.Copied() && !first.GivenUp {
				first.GivenUp, next.GivenUp = true, true
				if err := c.store(ctx, first); err != nil {
					return false, err
				}
			}
			gone, err := c.queues.discard(ctx, id, !discard)
			if c.wrote(err) != nil {
				return false, fmt.Errorf("discard a queue's copy to make it again: %w", err)
			}
			if c.notEmpty[id] = !gone; gone {
				restarted = true
				continue
			}
		}
		next.Behind.Held = append(next.Behind.Held, id)
	}
	if !restarted && maps.Equal(next.OwnEpochs, c.progress.OwnEpochs) {
		return false, nil
	}
	if restarted { // the next round creates the queues, and compares all
		c.cfg.Logger.Warn("making the copies of some queues again, after a forced recovery of their group", "still_held", len(next.Behind.Held))
		c.queues, c.since, c.definitions.imported = newOwnQueues(c.cfg, c.pair), nil, ""
	}
	return restarted, c.store(ctx, next)
}

// discard drops the copy of a queue of the primary from its group, and reports whether it is gone.
func (o *ownQueues) discard(ctx context.Context, source uint64, ifEmpty bool) (gone bool, err error) {
	target, err := o.target(source, "")
	if errors.Is(err, round.ErrMalformed) { // there is no copy
		return true, nil
	}
	if ifEmpty {
		if results, err := o.commit(ctx, target.Group, queue.Seal{Queue: target.Queue, IfEmpty: true}); err != nil || results[0].Count > 0 {
			return false, err
		}
	}
	_, err = o.commit(ctx, target.Group, queue.Forget{Queue: target.Queue})
	return err == nil, err
}
