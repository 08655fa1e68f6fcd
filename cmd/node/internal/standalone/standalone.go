// Package standalone lists the data that a node would give up by becoming a single-node cluster, and the nodes that hold it.
package standalone

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cluster/peer"
	"github.com/warrenmq/warren/cluster/security"
)

// queryTimeout limits the queries to one node, so that a node that hangs does not use up the command's time.
const queryTimeout = 5 * time.Second

// Survey asks the running nodes about their replicas.
type Survey struct {
	Self    string
	Running []string // the ServerIDs of the other running nodes
	Open    func(ctx context.Context, serverID string, group uint64) (peer.Replica, error)
	Closed  func(ctx context.Context, serverID string, group uint64) (peer.ClosedReplica, error)
	// LacksFiles reports whether this node's replica is open and lacks stream segment files.
	LacksFiles func(group uint64) bool
	// Previous keeps the last survey, so that a survivor stays listed after the operator has backed it up and stopped it.
	Previous *atomic.Value
}

// unknown is the index of a replica that may have data, but does not report how much.
const unknown = math.MaxUint64

// position is the end of a replica's usable log. The term is 0 if it is unknown, and the index is 0 if the node has no data.
type position struct {
	term, index uint64
	truncated   bool // unreadable entries follow
}

// compare orders two logs. Without both terms, a different index proves nothing, because the longer log can be stale.
func (p position) compare(q position) (order int, known bool) {
	if p.term > 0 && q.term > 0 {
		return cmp.Or(cmp.Compare(p.term, q.term), cmp.Compare(p.index, q.index)), true
	}
	return cmp.Compare(p.index, q.index), p.index == 0 || p.index != unknown && (q.index == 0 || q.index == p.index)
}

// positions returns the log ends of a node's replicas.
func (s Survey) positions(ctx context.Context, id string, state meta.StoredState) map[uint64]position {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	ends := make(map[uint64]position)
	for _, g := range append([]meta.GroupInfo{{}}, state.Groups...) { // group 0 is the meta group
		r, err := s.Open(ctx, id, g.ID)
		p, old := position{term: r.LastTerm, index: r.Last}, state.Level < level.Seventh
		if g.ID == 0 && (err != nil || r == peer.Replica{}) { // the response is empty until Raft has started
			p.index = unknown
		} else if g.ID != 0 && (err != nil || r.Last == 0) { // after a restart without a majority, the queue groups stay closed
			c, err := s.Closed(ctx, id, g.ID)
			if p.index = c.LastIndex; c.Corrupt {
				p = position{c.ReadableTerm, c.ReadableIndex, c.ReadableIndex < c.LastIndex}
			}
			if (err != nil && id == s.Self) || (id != s.Self && g.Hosts(id) && (err != nil || old && c == peer.ClosedReplica{})) {
				p = position{index: unknown}
			}
		}
		if id != s.Self || !old || g.ID == 0 || g.Hosts(id) { // below level 7, the recovery erases a replica that is not listed
			ends[g.ID] = p
		}
	}
	return ends
}

// Losses describes each loss in a sentence. A queue group is listed if this node's replica is absent or incomplete, or if a running node has,
// or may have, a later log. Only a node that is known to be ahead is named in a command.
func (s Survey) Losses(ctx context.Context, state meta.StoredState, unreadable error) (losses []string) {
	if unreadable != nil {
		return []string{"Any queue could lose its messages. This node cannot list them, because it cannot read its definitions: " + unreadable.Error()}
	}
	ends := make(map[string]map[uint64]position)
	for _, id := range append(slices.Clone(s.Running), s.Self) { // this node comes last, so that entries in flight have arrived
		ends[id] = s.positions(ctx, id, state)
	}
	previous, _ := s.Previous.Load().(map[string]map[uint64]position)
	for id, earlier := range previous {
		if ends[id] == nil && earlier[0].index != unknown && previous[s.Self][0] == ends[s.Self][0] { // the meta group has not advanced
			ends[id] = earlier
		}
	}
	s.Previous.Store(ends)
	others := slices.DeleteFunc(slices.Sorted(maps.Keys(ends)), func(id string) bool { return id == s.Self })
	latest := func(group uint64) (name, doubt string) {
		most := ends[s.Self][group]
		for _, id := range others {
			if order, known := ends[id][group].compare(most); !known {
				doubt += " Cannot compare with " + security.NodeName(id) + "."
			} else if order > 0 {
				most, name = ends[id][group], security.NodeName(id)
			}
		}
		return name, doubt
	}
	if node, doubt := latest(0); node != "" {
		losses = append(losses, "Would lose the latest definitions, with any queue that they declare. To keep them, run this command on "+node+" instead. "+
			"This node cannot name those queues. If you continue here, restore from "+node+".backup each queue that list_queues shows only on "+node+"."+doubt)
	} else if doubt != "" {
		losses = append(losses, "May lose the latest definitions, with any queue that they declare."+doubt)
	}
	for _, g := range state.Groups {
		source, doubt := latest(g.ID)
		own, loss := ends[s.Self][g.ID], "May lose the latest"
		copying := own.index < g.Index || (slices.Contains(g.Target, s.Self) && !slices.Contains(g.Replicas, s.Self))
		if s.LacksFiles(g.ID) {
			loss, doubt = "May lose some", doubt+" This node lacks stream segment files of this queue group, so keep the other nodes' log/streams."
		}
		switch {
		case own.index == 0:
			loss = "Would lose ALL"
		case own.index == unknown:
			loss = "May lose ALL"
		case source != "":
			loss = "Would lose the latest"
		case doubt == "" && !copying && !own.truncated:
			continue
		}
		var holders []string
		for _, id := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(g.Replicas, others)))) {
			switch name, runs := security.NodeName(id), id == s.Self || slices.Contains(s.Running, id); {
			case ends[id] != nil && ends[id][g.ID].index == 0:
			case runs:
				holders = append(holders, name+" (running)")
			case slices.ContainsFunc(s.Running, func(other string) bool { return security.NodeName(other) == name }):
				holders = append(holders, name+" (running on another data directory)")
			default:
				holders = append(holders, name+" (down)")
			}
		}
		add := func(what, remedy string) {
			losses = append(losses, fmt.Sprintf("%s %s. Replicas: %s.%s%s", loss, what, cmp.Or(strings.Join(holders, ", "), "none"), doubt, remedy))
		}
		for _, q := range state.Definitions.QueuesIn(g.ID) {
			kind, remedy, replace := "queue", "", ""
			if own.index > 0 || q.Stream() { // the recovery skips offsets even in an empty stream
				replace = " --overwrite"
			}
			if q.Hidden() {
				kind = "exchange"
			} else if source != "" {
				remedy = fmt.Sprintf(" To keep them: warrenctl restore %s.backup --vhost %s --queue %s%s", source, quote(q.VHost), quote(q.Name), replace)
			}
			add(fmt.Sprintf("messages of %s '%s' in vhost '%s'", kind, cmp.Or(q.Delays, q.Keeps, q.Name), q.VHost), remedy)
		}
		if g.Orphans {
			add(fmt.Sprint("messages of the orphaned queues in queue group ", g.ID), "")
		}
		if g.ID == state.RetainedGroup {
			add("retained MQTT messages, if there are any", "")
		}
	}
	return losses
}

// quote makes a name one word of a POSIX shell.
func quote(name string) string { return "'" + strings.ReplaceAll(name, "'", `'\''`) + "'" }
