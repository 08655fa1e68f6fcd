package history

import (
	"maps"
	"math"
	"slices"
	"time"
)

// Events of the faults that revert several disks. A revert without these events excuses nothing.
const (
	// Replicated means that the replicas on all Nodes have applied every entry that any replica had applied at Event.Since.
	Replicated Type = "replicated"
	// DiskCopied is recorded before the disk of Node is copied.
	DiskCopied Type = "disk-copied"
	// DisksReverted is recorded when Nodes have stopped, and before they start from their latest copies.
	DisksReverted Type = "disks-reverted"
)

// disks tracks, for each node, the time up to which its disk and its copy are known to have everything.
type disks struct {
	current, copied map[int]time.Duration
}

func newDisks() disks { return disks{map[int]time.Duration{}, map[int]time.Duration{}} }

// apply returns the time after which e may have erased a change from a majority of its replicas. That is never, unless e is a revert.
//
// A queue has three replicas, so a change is safe if at most one disk may lack it. With five nodes, the two disks that lack a change
// need not belong to its queue. The history does not say which do.
func (d disks) apply(e Event) (erasedAfter time.Duration) {
	switch e.Type {
	case Replicated:
		for _, node := range e.Nodes {
			d.current[node] = e.Since
		}
	case DiskCopied:
		d.copied[e.Node] = d.current[e.Node]
	case DisksReverted:
		for _, node := range e.Nodes {
			d.current[node] = d.copied[node]
		}
		if times := slices.Sorted(maps.Values(d.current)); len(times) > 1 {
			return times[1]
		}
	}
	return math.MaxInt64
}

// excuseReverted stops expecting the messages that a revert may have erased from a majority of disks. They may still arrive.
func (l *Ledger) excuseReverted(e Event) {
	if erasedAfter := l.disks.apply(e); e.Type == DisksReverted {
		maps.DeleteFunc(l.owed, func(c copyID, _ bool) bool { return l.messages[c.messageID].confirmedAt >= erasedAfter })
	}
}
