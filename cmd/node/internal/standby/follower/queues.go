package follower

import (
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/standby/pair"
)

// ownQueues tracks how much the standby's queues have received. It reads that from their groups, so it cannot drift from the data.
type ownQueues struct {
	cfg  *Config
	pair pair.State

	down        []uint64 // the groups that have not responded in this round
	unavailable []uint64 // their queues, by the primary's IDs and sorted

	stored    storedSize
	histories map[uint64]string           // the queue.FreezeState.History of each group
	read      map[uint64]uint64           // the index at which each group was last read
	positions map[queue.ID]queue.Position // by local ID
	unsent    map[queue.ID]struct{}       // the positions that have changed since the last request
	sent      string                      // the token of the last request
	base      string                      // the same, once the primary has responded to it
}

func newOwnQueues(cfg *Config, p pair.State) *ownQueues {
	return &ownQueues{
		cfg: cfg, pair: p, read: make(map[uint64]uint64),
		positions: make(map[queue.ID]queue.Position), unsent: make(map[queue.ID]struct{}),
	}
}

func (o *ownQueues) bytes() int64 { return int64(len(o.positions)) * round.PositionBytes }

func (o *ownQueues) localID(source uint64) queue.ID { return queue.ID(int64(source) + o.pair.Shift) }
func (o *ownQueues) sourceID(id queue.ID) uint64    { return uint64(int64(id) - o.pair.Shift) }

// in returns the primary's IDs of the copies in some groups, in ascending order.
func (o *ownQueues) in(groups ...uint64) (ids []uint64) {
	o.cfg.View(func(t *topology.Topology) {
		for _, group := range groups {
			for _, q := range t.QueuesIn(group) {
				ids = append(ids, o.sourceID(q.ID))
			}
		}
	})
	return union(ids)
}

// probe finds the groups that a round must do without.
func (o *ownQueues) probe(ctx context.Context) {
	o.down = round.Unavailable(ctx, o.cfg.Groups, slices.Sorted(maps.Keys(o.cfg.RecoveryEpochs())), o.cfg.Uses())
	o.unavailable = o.in(o.down...)
}

// refresh freezes every available group in this epoch, and reads the positions that have changed.
func (o *ownQueues) refresh(ctx context.Context) error {
	groups := slices.DeleteFunc(slices.Sorted(maps.Keys(o.cfg.RecoveryEpochs())), func(id uint64) bool { return slices.Contains(o.down, id) })
	maps.DeleteFunc(o.read, func(id, _ uint64) bool { return !slices.Contains(groups, id) })
	statuses := make([]round.GroupStatus, len(groups))
	err := each(groups, func(i int) (err error) {
		statuses[i], err = o.frozenStatus(ctx, groups[i])
		return err
	})
	if err != nil {
		return err
	}
	o.stored, o.histories = storedSize{}, make(map[uint64]string, len(groups))
	for i, status := range statuses {
		o.stored.add(&status)
		if status.Damaged {
			return stopError{ownLoss{fmt.Errorf("queue group %d of the standby has lost messages through corruption or a forced recovery", groups[i])}}
		}
		o.read[groups[i]], o.histories[groups[i]] = status.Index, status.History
		o.cfg.View(func(t *topology.Topology) { o.note(t, groups[i], status.Positions) })
	}
	return nil
}

// note records the positions of the copies that a group serves. If the meta group has gone back in time, a group can also have a copy
// that the definitions lack, or place in another group. The position of that copy says nothing about the queue.
func (o *ownQueues) note(t *topology.Topology, group uint64, positions []round.QueuePosition) {
	for _, p := range positions {
		copied := int64(p.Queue) > max(o.pair.UsedIDs, o.pair.Shift) // a lower ID is from before the copy began
		if q := t.QueueByID(p.Queue); copied && q != nil && q.Group == group {
			o.positions[p.Queue], o.unsent[p.Queue] = p.Position, struct{}{}
		}
	}
}

// frozenStatus reads a group after this epoch has begun in it, so that no write of an earlier follower can commit afterward.
func (o *ownQueues) frozenStatus(ctx context.Context, group uint64) (round.GroupStatus, error) {
	status, err := o.cfg.Groups.Status(ctx, group, o.read[group])
	if err == nil && status.Epoch < o.pair.Epoch {
		freeze := queue.Freeze{Epoch: o.pair.Epoch, Frozen: true, ForcedEpoch: o.pair.ForcedEpoch, CopyEpoch: o.pair.CopyEpoch}
		if _, err = o.cfg.Groups.Propose(ctx, group, queue.EncodeCommands(freeze)); err == nil {
			status, err = o.cfg.Groups.Status(ctx, group, o.read[group])
		}
	}
	// The epoch of a forgotten promotion is usually the one that the next follower claims.
	if err == nil && (status.Epoch > o.pair.Epoch || (status.Epoch == o.pair.Epoch && !status.Frozen)) {
		err = groupAhead(status.FreezeState)
	} else if err == nil && status.Epoch != o.pair.Epoch {
		err = pair.ErrChanged
	}
	return status, err
}

// describe adds the positions to a request: the changed ones if the primary has the others, and otherwise all.
func (o *ownQueues) describe(r *round.Request) {
	r.Base, r.Token = o.base, rand.Text()
	ids := maps.Keys(o.unsent)
	if o.base == "" {
		ids = maps.Keys(o.positions)
	}
	for _, id := range slices.Sorted(ids) {
		if p, exists := o.positions[id]; exists {
			r.Positions = append(r.Positions, round.QueuePosition{Queue: queue.ID(o.sourceID(id)), Position: p})
		}
	}
	o.base, o.sent, o.unsent = "", r.Token, make(map[queue.ID]struct{})
}

// received notes that the primary has the positions of the last request.
func (o *ownQueues) received() { o.base = o.sent }

// target returns the standby's copy of a queue of the primary.
func (o *ownQueues) target(source uint64, history string) (target round.Target, err error) {
	o.cfg.View(func(t *topology.Topology) {
		if q := t.QueueByID(o.localID(source)); q != nil && q.Group != 0 && int64(source) > 0 {
			target = round.Target{Queue: q.ID, Group: q.Group, Name: q.Name, History: history}
		} else {
			err = fmt.Errorf("%w: the round has data for queue %d, which the definitions lack", round.ErrMalformed, source)
		}
	})
	return target, err
}

// createdPerEntry is the number of queues that one log entry creates.
const createdPerEntry = 512

// create runs after an import. It creates the new queues in their groups, and forgets the positions of deleted queues.
func (o *ownQueues) create(ctx context.Context) error {
	if err := o.refresh(ctx); err != nil { // the import may have created groups
		return err
	}
	if slices.ContainsFunc(o.in(o.down...), func(id uint64) bool { return !contains(o.unavailable, id) }) {
		return fmt.Errorf("a new queue's copy is in one of the queue groups %v, which have no leader; the next round leaves it out", o.down)
	}
	missing := make(map[uint64][]queue.Command)
	o.cfg.View(func(t *topology.Topology) {
		maps.DeleteFunc(o.positions, func(id queue.ID, _ queue.Position) bool { return t.QueueByID(id) == nil })
		for group := range o.read {
			for _, q := range t.QueuesIn(group) {
				if _, exists := o.positions[q.ID]; !exists {
					missing[group] = append(missing[group], queue.Revise{Queue: q.ID, Revision: t.SettingsRevision(), Settings: t.Settings(q)})
				}
			}
		}
	})
	groups := slices.Sorted(maps.Keys(missing))
	return each(groups, func(i int) error {
		for commands := range slices.Chunk(missing[groups[i]], createdPerEntry) {
			if _, err := o.commit(ctx, groups[i], commands...); err != nil {
				return err
			}
		}
		return nil
	})
}

// commit applies commands to a frozen group, and returns their results.
func (o *ownQueues) commit(ctx context.Context, group uint64, commands ...queue.Command) ([]queue.Result, error) {
	batch := queue.EncodeCommands(append([]queue.Command{queue.Mirroring{Epoch: o.pair.Epoch}}, commands...)...)
	results, err := o.cfg.Groups.Propose(ctx, group, batch)
	if err != nil {
		return nil, err
	}
	if len(results) <= len(commands) || results[0].Status != queue.Applied {
		return nil, pair.ErrChanged
	}
	return results[1:], nil
}

// each runs a step for all groups at once, with each group's index in the list. It returns the error of the first group that has one.
func each(groups []uint64, step func(i int) error) error {
	return round.Each(groups, len(groups), func(i int, id uint64) error {
		if err := step(i); err != nil {
			return fmt.Errorf("queue group %d of the standby: %w", id, err)
		}
		return nil
	})
}
