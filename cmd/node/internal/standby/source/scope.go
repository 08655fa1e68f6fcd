package source

import (
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/broker/standby/round"
)

// decisionWait is how long a round waits for prepared transactions while an empty group is absent.
const decisionWait = time.Second

// scope holds what a round leaves out.
type scope struct {
	epochs    map[uint64]uint64 // of all queue groups, before any has started
	down      []uint64          // the groups that have not responded
	absent    []uint64          // those of them that are not in use, and the unlisted groups that may not be empty
	needed    []uint64          // the groups without which the round is partial
	recovered map[uint64]bool   // the groups that were recovered by force or removed since the standby's last round
	forced    bool              // one of them was certainly recovered
	omitted   map[queue.ID]bool
}

// findGroups decides which groups take part. Below level 7, only an empty group can be left out.
func (s *snapshot) findGroups(ctx context.Context) {
	s.scope = scope{epochs: s.cfg.RecoveryEpochs(), recovered: make(map[uint64]bool), omitted: make(map[queue.ID]bool)}
	uses, confines := s.cfg.Uses(), s.cfg.Level() >= level.Seventh
	s.header.RecoveryEpochs, s.absent = s.cfg.Unlisted()
	all, known := s.header.RecoveryEpochs, s.request.RecoveryEpochs
	maps.Copy(all, s.epochs)
	for group := range known {
		if _, exists := all[group]; group != 0 && !exists {
			s.recovered[group] = true
		}
	}
	for group, epoch := range all {
		if len(known) > 0 && epoch != known[group] { // also if the standby has never seen the group
			s.recovered[group], s.forced, confines = true, true, confines && uses[group] != round.Essential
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
		} else {
			s.absent = append(s.absent, group)
		}
	}
	if confines && len(s.needed) == 0 && len(s.absent) > 0 && !s.canStart(ctx) {
		s.needed = s.absent
	}
	if s.header.Confines, s.header.At = confines, s.cfg.Now(); !confines { // the wait for a group is no lag of the others
		clear(s.recovered)
	}
}

// canStart reports whether all prepared transactions end in time. Even a group without queues can have the decision of one.
func (s *snapshot) canStart(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, decisionWait)
	defer cancel()
	return each(s.groups, func(g *groupCapture) error {
		capture, err := s.cfg.Groups.Start(ctx, g.id, math.MaxUint64) // copies no index
		if err == nil {
			capture.Close()
		}
		return err
	}) == nil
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
	rerouted, draining := s.cfg.Deletions.after(s.request.Since[0], s.absent, s.cfg.Logger)
	if draining && !h.Confines {
		s.blocked = errDraining
	}
	held := s.request.Report.Behind.Held // a held copy outlasts its queue
	h.Partial, h.Rerouted = len(s.needed)+len(s.omitted)+len(held) > 0 || (draining && h.Confines), rerouted
	for group := range s.recovered {
		if _, exists := h.RecoveryEpochs[group]; !exists && h.Partial { // it may have been recovered first, so the next round checks again
			h.RecoveryEpochs[group] = s.request.RecoveryEpochs[group]
		}
	}
	return nil
}

// findRenumbered returns the queues whose numbers are in a later recovery epoch than those of their copies. After a forced recovery, these
// include the queues that have since moved out of the recovered group. Even an empty copy counts then, because a queue that feeds it may have
// the last copy of a lost message. A removed group with an unknown epoch counts only for the copies that have data.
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
