package memory

import (
	"slices"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/internal/budget"
)

// groupAllowance keeps the IDs of a group so far below queue.MaxDeduplicationIDs that a limit usually acts before that one does.
const groupAllowance = queue.MaxDeduplicationIDs / 8 * 7

// minWindow is the size below which a queue shortens no window.
const minWindow = 100

// IDs measures and limits the deduplication IDs in a node's replicas.
type IDs struct {
	Groups func() []*group.Group
	Budget *budget.Budget
}

// Bytes estimates the memory of the IDs of windows and unique jobs.
func (d IDs) Bytes() (bytes int64) {
	for _, g := range d.Groups() {
		g.Locked(func(s *queue.State) { bytes += int64(s.Totals().DeduplicationIDs) * queue.IDBytes })
	}
	return bytes
}

// Limit implements cluster.Leading.WindowLimit.
func (d IDs) Limit(id, current uint64) uint64 {
	var own, node windows
	for _, g := range d.Groups() {
		if g.Locked(node.add); g.ID() == id {
			g.Locked(own.add)
		}
	}
	return windowLimit(&own, &node, d.Budget.Status().Limit, current)
}

// windows lists the sizes of queues' deduplication windows.
type windows struct {
	sizes        []uint64
	total, other uint64 // the sum of sizes, and the IDs of unique jobs
}

// add adds the queues of a group.
func (w *windows) add(s *queue.State) {
	if s.Totals().DeduplicationIDs == 0 {
		return
	}
	s.Each(func(q *queue.Queue) {
		ids := queue.WindowIDs(q)
		if w.other += q.DeduplicationIDs() - ids; ids > 0 {
			w.sizes, w.total = append(w.sizes, ids), w.total+ids
		}
	})
}

// windowLimit returns the queue.LimitWindows for a group that has the current one. The windows of a node may take half of its memory
// budget. Above that, or above groupAllowance, the largest ones give way.
func windowLimit(own, node *windows, budgetBytes int64, current uint64) uint64 {
	limit, ample := current, true
	for w, allowed := range map[*windows]uint64{
		node: uint64(budgetBytes) / 2 / queue.IDBytes,
		own:  groupAllowance - min(own.other, groupAllowance/8*7),
	} {
		if w.total > allowed {
			if share := w.share(allowed / 8 * 7); limit == 0 || share < limit {
				limit = share
			}
		}
		ample = ample && w.total < allowed/4*3
	}
	if ample {
		return 0
	}
	return limit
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
