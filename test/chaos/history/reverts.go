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

// Replicas is the number of replicas of a queue group.
const Replicas = 3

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
//
// With more nodes than replicas, a move takes a queue's older messages to other disks. A majority of those can lose them, while the source
// stays at a moment after the move.
func (l *Ledger) excuseReverted(e Event) {
	erasedAfter := l.disks.apply(e)
	if e.Type != DisksReverted {
		return
	}
	if len(e.Nodes) > 1 {
		l.tornAt = append(l.tornAt, e.At)
	}
	erasesMoves := len(l.disks.current) > Replicas && len(e.Nodes) > 1
	maps.DeleteFunc(l.owed, func(c copyID, _ bool) bool {
		return l.messages[c.messageID].confirmedAt >= erasedAfter || (erasesMoves && l.rules[c.queue].Moving)
	})
}

// mayBeForwarded reports whether a revert may have left a delivery's message in two groups. One of them then forwards it to the other, so
// it can arrive twice and out of order.
func (l *Ledger) mayBeForwarded(e Event, m *message) bool {
	return l.rules[e.Queue].Moving && slices.ContainsFunc(l.tornAt, func(at time.Duration) bool { return m.sent < at && at < e.At })
}
