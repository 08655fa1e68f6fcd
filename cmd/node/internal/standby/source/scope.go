package source

import (
	"context"
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/broker/standby/round"
)

// scope holds what a round leaves out.
type scope struct {
	epochs    map[uint64]uint64 // of all queue groups, before any has started
	down      []uint64          // the groups that have not responded
	needed    []uint64          // those of them that are in use
	recovered map[uint64]bool   // the groups that were recovered by force or removed since the standby's last round
	omitted   map[queue.ID]bool
}

// findGroups decides which groups take part. Below level 7, only an empty group can be left out.
func (s *snapshot) findGroups(ctx context.Context) {
	s.scope = scope{epochs: s.cfg.RecoveryEpochs(), recovered: make(map[uint64]bool), omitted: make(map[queue.ID]bool)}
	uses, confines := s.cfg.Uses(), s.cfg.Level() >= level.Seventh
	for group, known := range s.request.RecoveryEpochs {
		if epoch, exists := s.epochs[group]; group != 0 && (!exists || epoch != known) {
			s.recovered[group], confines = true, confines && uses[group] != round.Essential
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
		}
	}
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
	for i := 0; i < len(s.request.Omit) && h.Confines; i++ {
		if id := queue.ID(s.request.Omit[i]); s.export.Queues[id] != 0 {
			s.omitted[id] = true
		}
	}
	if len(s.down) > 0 || len(s.recovered) > 0 {
		for id, group := range s.export.Queues {
			_, copied := positions[id]
			switch {
			case renumbered[id], s.recovered[group] && (copied || s.omitted[id]):
				h.Recovered, s.omitted[id] = append(h.Recovered, uint64(id)), true
			case slices.Contains(s.needed, group):
				h.Unavailable = append(h.Unavailable, uint64(id))
			case slices.Contains(s.down, group):
				return errGroupsChanged
			}
		}
	}
	h.Partial = len(s.needed) > 0 || len(s.omitted) > 0 || len(s.request.Report.Behind.Held) > 0 // a held copy outlasts its queue
	return nil
}

// findRenumbered returns the queues whose numbers are in a later recovery epoch than those of their copies. After a forced recovery, these
// include the queues that have since moved out of the recovered group.
func (s *snapshot) findRenumbered(ctx context.Context, positions map[queue.ID]queue.Position) (map[queue.ID]bool, error) {
	found := make(map[queue.ID]bool)
	for i := 0; i < len(s.groups) && len(s.recovered) > 0; i++ {
		g := s.groups[i]
		status, err := s.cfg.Groups.Status(ctx, g.id, s.request.Since[g.id])
		if err != nil {
			return nil, g.failed(err)
		}
		for _, own := range status.Positions {
			if copied := positions[own.Queue].Next; copied > 1 && copied+queue.Distance(copied, own.Next) < own.Next {
				found[own.Queue] = true
			}
		}
	}
	return found, nil
}
