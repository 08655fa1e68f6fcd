package memory

import (
	"cmp"
	"log/slog"
	"slices"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cmd/node/internal/nodestate"
	"github.com/warrenmq/warren/internal/budget"
)

// maxGroupIDs is below queue.MaxDeduplicationIDs, so that the largest windows are usually shortened before a group is full.
const maxGroupIDs = queue.MaxDeduplicationIDs / 8 * 7

// minWindow is the lowest limit per queue.
const minWindow = 100

// IDs measures and limits the deduplication IDs in a node's replicas and transient queues.
type IDs struct {
	// Each calls visit with the locked state of each replica, and with that of the transient queues.
	Each func(visit func(group uint64, s *queue.State))
	// Peers lists the other running nodes that hold or receive a replica of a group.
	Peers  func(group uint64) (serverIDs []string)
	Budget *budget.Budget
	Flags  *nodestate.Flags
	Logger *slog.Logger
}

// Measure estimates the memory of the queues' queue.HeldIDs. It also announces the limit that this node needs.
func (d IDs) Measure() (bytes int64) {
	var ids uint64
	d.Each(func(_ uint64, s *queue.State) {
		if s.Level() >= level.Seventh {
			ids += s.Totals().HeldIDs
		} else { // producers cannot give way yet, so counting them could block a node for the rest of an upgrade
			ids += s.Totals().DeduplicationIDs
		}
	})
	var node windows
	allowed := nodeAllowance(d.Budget.Status().Limit)
	if !ample(ids, allowed) { // the totals are cheaper to read than the queues
		d.Each(func(_ uint64, s *queue.State) { node.add(s) })
	}
	current := d.Flags.WindowLimit()
	limit := node.limit(allowed, current)
	if current == 0 && limit > 0 {
		d.Logger.Warn("deduplication IDs exceed half of this node's memory budget", "ids", node.total, "allowed", allowed)
	}
	d.Flags.SetWindowLimit(limit)
	return int64(ids) * queue.IDBytes
}

// Limit implements cluster.Leading.WindowLimit. It returns the lowest limit that the group or one of its replicas' nodes needs.
func (d IDs) Limit(id, current uint64) uint64 {
	var own windows
	d.Each(func(group uint64, s *queue.State) {
		if group == id {
			own.add(s)
		}
	})
	return lowerLimit(own.limit(own.groupAllowance(), current), d.Flags.WindowLimit(d.Peers(id)...))
}

// nodeAllowance returns the number of IDs that the windows of a node may hold. They may take half of its memory budget.
func nodeAllowance(budgetBytes int64) uint64 { return uint64(budgetBytes) / 2 / queue.IDBytes }

// ample reports whether so few IDs remain that a limit can end.
func ample(ids, allowed uint64) bool { return ids < allowed/4*3 }

// lowerLimit returns the stricter of two limits. 0 means no limit.
func lowerLimit(a, b uint64) uint64 { return cmp.Or(min(a, b), a, b) }

// windows lists the sizes of queues' deduplication windows.
type windows struct {
	sizes        []uint64
	total, other uint64 // the sum of sizes, and the IDs that cannot give way
}

// add adds the queues of a group.
func (w *windows) add(s *queue.State) {
	if s.Totals().HeldIDs == 0 {
		return
	}
	s.Each(func(q *queue.Queue) {
		ids := queue.WindowIDs(q)
		if w.other += queue.HeldIDs(q) - ids; ids > 0 {
			w.sizes, w.total = append(w.sizes, ids), w.total+ids
		}
	})
}

// groupAllowance returns the number of IDs that the windows may hold if they are those of one group.
func (w *windows) groupAllowance() uint64 { return maxGroupIDs - min(w.other, maxGroupIDs/8*7) }

// limit returns the new limit per queue, given the current limit. If the windows exceed their allowance, the largest ones are shortened.
func (w *windows) limit(allowed, current uint64) uint64 {
	switch {
	case ample(w.total, allowed):
		return 0
	case w.total > allowed:
		return lowerLimit(current, w.share(allowed/8*7))
	}
	return current
}

// share returns the greatest size to which the windows can be cut, so that they hold at most the given number of IDs.
func (w *windows) share(ids uint64) uint64 {
	slices.Sort(w.sizes)
	for i, size := range w.sizes {
		if even := ids / uint64(len(w.sizes)-i); size > even {
			return max(even, minWindow)
		}
		ids -= size
	}
	return 0
}
