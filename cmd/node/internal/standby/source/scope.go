package source

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/broker/standby/round"
)

// drainWait is how long a deleted queue stays on the standby after an empty group has stopped responding.
const drainWait = 30 * time.Second

// scope holds what a round leaves out.
type scope struct {
	epochs    map[uint64]uint64 // of all queue groups, before any has started
	down      []uint64          // the groups that have not responded
	needed    []uint64          // those of them that are in use
	recovered map[uint64]bool   // the groups that were recovered by force or removed since the standby's last round
	forced    bool              // one of them still exists, and so was certainly recovered
	omitted   map[queue.ID]bool
}

// findGroups decides which groups take part. Below level 7, only an empty group can be left out.
func (s *snapshot) findGroups(ctx context.Context) {
	s.scope = scope{epochs: s.cfg.RecoveryEpochs(), recovered: make(map[uint64]bool), omitted: make(map[queue.ID]bool)}
	uses, confines := s.cfg.Uses(), s.cfg.Level() >= level.Seventh
	for group, known := range s.request.RecoveryEpochs {
		if epoch, exists := s.epochs[group]; group != 0 && (!exists || epoch != known) {
			s.recovered[group], s.forced, confines = true, s.forced || exists, confines && uses[group] != round.Essential
		}
	}
	groups := slices.Sorted(maps.Keys(s.epochs))
	optional := slices.DeleteFunc(slices.Clone(groups), func(group uint64) bool { return !confines && uses[group] != round.Unused })
	s.down = round.Unavailable(ctx, s.cfg.Groups, optional, uses)
	for _, group := range groups {
		if !slices.Contains(s.down, group) {
			s.groups = append(s.groups, &groupCapture{id: group})
		} else if uses[group] != round.Unused {
			s.needed = append(s.needed, group)
		} else if s.silent[group].IsZero() {
			s.silent[group] = time.Now()
		}
	}
	maps.DeleteFunc(s.silent, func(group uint64, _ time.Time) bool { return !slices.Contains(s.down, group) })
	if s.header.Confines, s.header.At = confines, s.cfg.Now(); !confines { // the wait for a group is no lag of the others
		clear(s.recovered)
	}
}

// findQueues decides which queues the round leaves out, once it has the definitions.
func (s *snapshot) findQueues(ctx context.Context, positions map[queue.ID]queue.Position) error {
	renumbered, err := s.findRenumbered(ctx, positions)
	if err != nil {
		return err
	}
	h := &s.header
	for _, id := range s.request.Omit {
		if h.Confines && s.export.Queues[queue.ID(id)] != 0 {
			s.omitted[queue.ID(id)] = true
		}
	}
	if len(s.down) > 0 || len(s.recovered) > 0 {
		for id, group := range s.export.Queues {
			needed := slices.Contains(s.needed, group)
			switch {
			case renumbered[id], s.recovered[group], s.forced && (needed || s.omitted[id]): // the numbers of the last kind cannot be compared
				h.Recovered, s.omitted[id] = append(h.Recovered, uint64(id)), true
			case needed:
				h.Unavailable = append(h.Unavailable, uint64(id))
			case slices.Contains(s.down, group):
				return errGroupsChanged
			}
		}
	}
	if draining := s.findDraining(positions); h.Confines {
		h.Unavailable = append(h.Unavailable, draining...)
	} else if len(draining) > 0 {
		s.blocked = errDraining
	}
	h.Partial = len(s.needed)+len(s.omitted)+len(h.Unavailable)+len(s.request.Report.Behind.Held) > 0 // a held copy outlasts its queue
	for group := range s.recovered {
		if _, exists := s.epochs[group]; !exists && h.Partial { // it may have been recovered first, so the next round checks again
			h.RecoveryEpochs[group] = s.request.RecoveryEpochs[group]
		}
	}
	return nil
}

// findDraining returns the deleted queues that the standby still has, if a silent empty group may have their pending dead letters.
func (s *snapshot) findDraining(positions map[queue.ID]queue.Position) (deleted []uint64) {
	if slices.ContainsFunc(slices.Collect(maps.Values(s.silent)), func(since time.Time) bool { return time.Since(since) < drainWait }) {
		for id := range positions {
			if _, exists := s.export.Queues[id]; !exists {
				deleted = append(deleted, uint64(id))
			}
		}
	}
	return deleted
}

// findRenumbered returns the queues whose numbers are in a later recovery epoch than those of their copies. After a forced recovery, these
// include the queues that have since moved out of the recovered group.
func (s *snapshot) findRenumbered(ctx context.Context, positions map[queue.ID]queue.Position) (map[queue.ID]bool, error) {
	found := make(map[queue.ID]bool)
	if len(s.recovered) == 0 {
		return found, nil
	}
	for _, g := range s.groups {
		status, err := s.cfg.Groups.Status(ctx, g.id, s.request.Since[g.id])
		if err != nil {
			return nil, g.failed(err)
		}
		for _, own := range status.Positions {
			p := positions[own.Queue]
			next := max(p.Next, 1)
			found[own.Queue] = (s.forced || next > 1 || p.Scheduled > 0) && next+queue.Distance(next, own.Next) < own.Next
		}
	}
	return found, nil
}
