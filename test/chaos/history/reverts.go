package history

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// Events of the faults that revert several disks. A revert without these events excuses nothing.
const (
	// Placed lists the Placements on which all nodes agree. It omits a queue that may be moving. It is recorded before each Replicated
	// event, after each copy, and before each revert, but only if there are more nodes than replicas.
	Placed Type = "placed"
	// Replicated means that the replicas on all Nodes have applied every entry that any replica had applied at Event.Since.
	Replicated Type = "replicated"
	// DiskCopied is recorded before the disk of Node is copied.
	DiskCopied Type = "disk-copied"
	// DisksReverted is recorded when Nodes have stopped, and before they start from their latest copies.
	DisksReverted Type = "disks-reverted"
	// InTwoGroups means that a node has logged that two groups have Queue. It is recorded at the end of the round.
	InTwoGroups Type = "in-two-groups"
)

// Replicas is the number of replicas of a queue group.
const Replicas = 3

// Placement is the location of a queue. If it is the same at two moments, the queue has not moved in between.
type Placement struct {
	Group uint64        `json:"group"`
	Move  uint64        `json:"move"`  // the number of the queue's latest move
	Nodes [Replicas]int `json:"nodes"` // in ascending order
}

// disk is what a node's disk or its copy is known to have.
type disk struct {
	complete time.Duration        // the disk has every change up to this time
	placed   map[string]Placement // the queues that have not moved between that time and the disk's latest change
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
	declared        map[string]time.Duration
	reverted        []int // the nodes of the latest revert
}

func newDisks() *disks {
	return &disks{current: map[int]disk{}, copied: map[int]disk{}, declared: map[string]time.Duration{}}
}

func (d *disks) apply(e Event) {
	switch e.Type {
	case Declare:
		d.declared[e.Queue] = e.At
	case Placed:
		d.placed = e.Placements
		for node, current := range d.current {
			d.current[node] = current.observe(d.placed)
		}
		if d.copying != 0 {
			d.copied[d.copying], d.copying = d.copied[d.copying].observe(d.placed), 0
		}
	case Replicated:
		for _, node := range e.Nodes {
			d.current[node] = disk{e.Since, d.placed}
		}
	case DiskCopied:
		d.copied[e.Node], d.copying = d.current[e.Node], e.Node
	case DisksReverted:
		d.reverted = e.Nodes
		for _, node := range e.Nodes {
			d.current[node] = d.copied[node]
		}
	}
}

// oldestFirst returns the disks of the nodes.
func (d *disks) oldestFirst(nodes []int) (sorted []disk) {
	for _, node := range nodes {
		sorted = append(sorted, d.current[node])
	}
	slices.SortFunc(sorted, func(a, b disk) int { return cmp.Compare(a.complete, b.complete) })
	return sorted
}

// erasedAfter returns the times after which the latest revert may have erased a queue's deliveries and messages from a majority of its disks.
//
// Any three disks have a majority that is complete up to the second-oldest of all disks. With three nodes, that is the whole rule.
// With more nodes, a group continues from one of its own two newest disks. If both have the queue, the older one sets the time.
// If no group is certain to have the queue, it has moved: the source's newest disk has dropped it, and a majority of the target's disks are
// from before its arrival. That can erase messages of any age, but it takes more than one reverted disk.
func (d *disks) erasedAfter(queue string) (deliveries, messages time.Duration) {
	all := d.oldestFirst(slices.Collect(maps.Keys(d.current)))
	if len(all) < Replicas {
		return never, never
	}
	anywhere := all[1].complete
	if len(all) == Replicas || d.declared[queue] >= all[len(all)/2].complete { // a majority may lack the queue's definition
		return anywhere, anywhere
	}
	var kept time.Duration
	for _, candidate := range all {
		if p, ok := candidate.placed[queue]; ok {
			kept = max(kept, d.keptUntil(queue, p))
		}
	}
	if len(d.reverted) == 1 {
		kept = max(kept, anywhere)
	}
	return max(kept, anywhere), kept
}

// keptUntil returns the time up to which a group is certain to have a queue, or 0.
func (d *disks) keptUntil(queue string, p Placement) time.Duration {
	switch own := d.oldestFirst(p.Nodes[:]); {
	case own[1].placed[queue] != p || own[2].placed[queue] != p:
		return 0
	case slices.ContainsFunc(p.Nodes[:], func(node int) bool { return slices.Contains(d.reverted, node) }):
		return own[1].complete
	}
	return never
}

// excuseReverted stops expecting the messages that a revert may have erased from a majority of disks. They may still arrive.
func (l *Ledger) excuseReverted(e Event) {
	if len(e.Nodes) > 1 {
		l.tornAt = append(l.tornAt, e.At)
	}
	maps.DeleteFunc(l.owed, func(c copyID, _ bool) bool {
		_, erasedAfter := l.disks.erasedAfter(c.queue)
		return l.messages[c.messageID].confirmedAt >= erasedAfter
	})
}

// mayBeForwarded reports whether a revert has left a delivery's queue in two groups, and the message is older than that revert. One group
// then forwards its messages to the other, so they can arrive twice and out of order.
func (l *Ledger) mayBeForwarded(e Event, m *message) bool {
	return l.inTwoGroups[e.Queue] && slices.ContainsFunc(l.tornAt, func(at time.Duration) bool { return m.sent < at && at < e.At })
}
