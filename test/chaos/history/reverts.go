package history

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"time"
)

// Events of the faults that revert several disks. A revert without these events excuses nothing.
const (
	// Placed lists Placements whose replicas have all applied every entry that any of them had applied at Event.Since. It is recorded before
	// each copy and each revert. It is recorded again after a copy, only to show which queues have not moved.
	Placed Type = "placed"
	// Replicated means that the replicas on all Nodes have applied every entry that any replica had applied at Event.Since.
	Replicated Type = "replicated"
	// DiskCopied is recorded before the disk of Node is copied.
	DiskCopied Type = "disk-copied"
	// DisksReverted is recorded when Nodes have stopped, and before they start from their latest copies. They have not run after
	// Event.Since. Event.Targets has the groups to which each queue may have moved after the latest Placed event.
	DisksReverted Type = "disks-reverted"
	// InTwoGroups means that a node has logged that two groups have Queue. It is recorded at the end of the round.
	InTwoGroups Type = "in-two-groups"
)

// Replicas is the number of replicas of a queue group.
const Replicas = 3

// Placement is the location of a queue. If it is the same at two moments, the queue has not left its group in between.
type Placement struct {
	Group uint64        `json:"group"`
	Stay  int           `json:"stay"`  // increases whenever the queue may have left a group
	Nodes [Replicas]int `json:"nodes"` // in ascending order
}

func (p Placement) sameGroup(other Placement) bool {
	return p.Group == other.Group && p.Nodes == other.Nodes
}

// disk is what a node's disk or its copy is known to have.
type disk struct {
	complete    time.Duration        // the disk has every change up to this time
	placed      map[string]Placement // the queues that have not moved between placedUntil and the disk's latest change
	placedUntil time.Duration        // the disk has every change to those queues up to this time, if it has a replica of their group
}

// observe returns d without the queues that may have moved before the given placements were seen.
func (d disk) observe(placed map[string]Placement) disk {
	d.placed = maps.Clone(d.placed)
	maps.DeleteFunc(d.placed, func(queue string, p Placement) bool { return placed[queue] != p })
	return d
}

// disks tracks each node's disk and its copy.
type disks struct {
	current, copied map[int]disk
	copying         int                  // the node whose copy no Placed event has followed yet
	placed          map[string]Placement // from the latest Placed event
	revert          Event                // the latest one
}

func newDisks() *disks {
	return &disks{current: map[int]disk{}, copied: map[int]disk{}}
}

func (d *disks) apply(e Event) {
	switch e.Type {
	case Placed:
		if d.copying != 0 {
			d.copied[d.copying], d.copying = d.copied[d.copying].observe(e.Placements), 0
			return
		}
		d.placed = e.Placements
		for node, current := range d.current {
			d.current[node] = disk{current.complete, e.Placements, e.Since}
		}
	case Replicated:
		for _, node := range e.Nodes {
			d.current[node] = disk{complete: e.Since}
		}
	case DiskCopied:
		d.copied[e.Node], d.copying = d.current[e.Node], e.Node
	case DisksReverted:
		d.revert, d.copying = e, 0
		for _, node := range e.Nodes {
			d.current[node] = d.copied[node]
		}
	}
}

// oldestFirst sorts nodes by the age of their disks.
func (d *disks) oldestFirst(nodes iter.Seq[int]) []int {
	return slices.SortedFunc(nodes, func(a, b int) int { return cmp.Compare(d.current[a].complete, d.current[b].complete) })
}

func (d *disks) wentBack(node int) bool { return slices.Contains(d.revert.Nodes, node) }

// erasedAfter returns the times after which the latest revert may have erased a queue's deliveries and messages from a majority of its disks.
//
// The messages must survive whichever group had the queue when the nodes stopped. Any three disks also have a majority that is complete up
// to the second-oldest of all disks. That protects a queue in any group, unless its groups can continue from different moments.
func (d *disks) erasedAfter(queue string) (deliveries, messages time.Duration) {
	all := d.oldestFirst(maps.Keys(d.current))
	if len(all) < Replicas {
		return never, never
	}
	anywhere := d.current[all[1]].complete
	kept := d.keptUntil(queue, d.placed[queue])
	for _, target := range d.revert.Targets[queue] {
		kept = min(kept, d.keptUntil(queue, target))
	}
	if len(all) == Replicas || len(d.revert.Nodes) == 1 {
		kept = max(kept, anywhere)
	}
	return max(kept, anywhere), kept
}

// keptUntil returns the time up to which some group is certain to have the messages of a queue that was last in the given place, or 0.
//
// A group continues from one of its two newest disks. If both have the queue, even from different stays, the older one sets the time.
// If that is true of no group, a source may have dropped the queue while a majority of its target's disks are from before the arrival.
func (d *disks) keptUntil(queue string, last Placement) (kept time.Duration) {
	on := func(node int) Placement {
		if d.wentBack(node) {
			return d.current[node].placed[queue]
		}
		return last
	}
	for node := range d.current {
		p := on(node)
		switch own := d.oldestFirst(slices.Values(p.Nodes[:])); {
		case p.Nodes[0] == 0 || !on(own[1]).sameGroup(p) || !on(own[2]).sameGroup(p):
		case slices.ContainsFunc(own, d.wentBack):
			kept = max(kept, d.current[own[1]].placedUntil)
		default:
			return never
		}
	}
	return kept
}

// excuseReverted stops expecting the messages that a revert may have erased from a majority of disks. They may still arrive.
func (l *Ledger) excuseReverted(e Event) {
	if len(e.Nodes) > 1 {
		l.tornAt = append(l.tornAt, e.At)
	}
	maps.DeleteFunc(l.owed, func(c copyID, _ bool) bool {
		_, erasedAfter := l.disks.erasedAfter(c.queue)
		m := l.messages[c.messageID]
		return m.confirmedAt >= erasedAfter && m.sent <= e.Since // only disks that stay have confirmed a later message
	})
}

// mayBeForwarded reports whether a revert has left a delivery's queue in two groups, and the message is older than that revert. One group
// then forwards its messages to the other, so they can arrive twice and out of order.
func (l *Ledger) mayBeForwarded(e Event, m *message) bool {
	return l.inTwoGroups[e.Queue] && slices.ContainsFunc(l.tornAt, func(at time.Duration) bool { return m.sent < at && at < e.At })
}
