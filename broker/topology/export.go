package topology

import (
	"slices"

	"github.com/warrenmq/warren/broker/queue"
)

// identityParameters are the global parameters that describe a cluster itself. A standby keeps its own.
var identityParameters = []string{"cluster_name", "cluster_tags", "internal_cluster_id", "imported_definition_hash_value"}

// Copied reports whether a standby has a copy of q.
func (q *Queue) Copied() bool { return q.Hidden() || (q.Group != 0 && !q.Exclusive) }

func (t *Topology) copiedParameters() []Parameter {
	return slices.DeleteFunc(t.Parameters(), func(p Parameter) bool { return p.VHost == "" && slices.Contains(identityParameters, p.Name) })
}

// PrepareExport is like PrepareSnapshot, for the definitions that a standby copies. The counters, followed by the objects, are a snapshot
// for RestoreTopology. Queues that are not copied affect only the counters. The map has the group of each queue that is copied.
// PrepareExport must not run concurrently with itself or with PrepareSnapshot, and its result may be called once.
func (t *Topology) PrepareExport() func() (counters, objects []byte, groups map[queue.ID]uint64) {
	s := t.outline(t.copiedParameters()).detach()
	return func() (counters, objects []byte, groups map[queue.ID]uint64) {
		groups = make(map[queue.ID]uint64)
		for _, v := range s.vhosts {
			v.keepCopied(groups)
		}
		counters, s.head, s.skips = s.head, nil, nil
		return counters, s.append(nil), groups
	}
}

// keepCopied removes the queues that are not copied, and their bindings, from a detached outline. It adds the other queues to groups.
func (v vhostOutline) keepCopied(groups map[queue.ID]uint64) {
	for _, q := range v.hidden {
		groups[q.ID] = q.Group
	}
	omitted := make(map[string]*Queue)
	var moved []*Queue
	for q := range v.queues.Ascend {
		if q.move != nil {
			moved = append(moved, q)
		}
		if q.Copied() {
			groups[q.ID] = q.Group
		} else {
			omitted[q.Name] = q
		}
	}
	for _, q := range moved { // or each report of a move's progress would resend all definitions
		plain := *q
		plain.move = nil
		v.queues.ReplaceOrInsert(&plain)
	}
	var unbound []*indexedBinding
	for b := range v.bindings.Ascend {
		if !b.ToExchange && omitted[b.Destination] != nil {
			unbound = append(unbound, b)
		}
	}
	for _, q := range omitted {
		v.queues.Delete(q)
	}
	for _, b := range unbound {
		v.bindings.Delete(b)
	}
}
