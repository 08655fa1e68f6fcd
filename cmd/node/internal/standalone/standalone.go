// Package standalone lists the data that a node would give up by becoming a single-node cluster, and the nodes that hold it.
package standalone

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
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
}

// position is the end of a replica's log. The term is 0 if it is unknown, and the index is 0 if the node has no data.
type position struct{ term, index uint64 }

func (p position) after(q position) bool {
	return p.term > q.term && q.term > 0 || p.index > q.index && (p.term == q.term || p.term == 0 || q.term == 0)
}

// positions returns the log ends of a node's replicas. An unknown end counts as the latest on another node, and as no data on this one.
func (s Survey) positions(ctx context.Context, id string, state meta.StoredState) map[uint64]position {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	ends := make(map[uint64]position)
	for _, g := range append([]meta.GroupInfo{{}}, state.Groups...) { // group 0 is the meta group
		r, err := s.Open(ctx, id, g.ID)
		p, old := position{r.LastTerm, r.Last}, state.Level < level.Seventh
		if err != nil && g.ID != 0 { // after a restart without a majority, the queue groups stay closed
			c, err := s.Closed(ctx, id, g.ID)
			if p.index = c.LastIndex; c.Corrupt {
				p.index = c.ReadableIndex
			}
			if silent := err != nil || (old && c == peer.ClosedReplica{}); silent && id != s.Self && g.Hosts(id) {
				p.index = math.MaxUint64
			}
		}
		erased := old && g.ID != 0 && !g.Hosts(id) // below level 7, the recovery erases a replica that is not listed
		if id != s.Self || (!erased && p.index != math.MaxUint64) {
			ends[g.ID] = p
		}
	}
	return ends
}

// Losses describes each loss in a sentence. A queue group is listed if this node has no replica of it, or a running node has a longer log.
func (s Survey) Losses(ctx context.Context, state meta.StoredState, unreadable error) (losses []string) {
	if unreadable != nil {
		return []string{"Any queue could lose its messages. This node cannot list them, because it cannot read its definitions: " + unreadable.Error()}
	}
	ends := make(map[string]map[uint64]position)
	for _, id := range append(slices.Clone(s.Running), s.Self) { // this node comes last, so that entries in flight have arrived
		ends[id] = s.positions(ctx, id, state)
	}
	longest := func(group uint64) (name string) {
		most := ends[s.Self][group]
		for _, id := range s.Running {
			if p := ends[id][group]; p.after(most) {
				most, name = p, security.NodeName(id)
			}
		}
		return name
	}
	if node := longest(0); node != "" {
		losses = append(losses, "Would lose the latest definitions, with any queue that they declare. To keep them, run this command on "+node+" instead.")
	}
	for _, g := range state.Groups {
		source, part, local := longest(g.ID), "ALL", ends[s.Self][g.ID].index > 0
		if local && source == "" {
			continue
		} else if local {
			part = "the latest"
		}
		var holders []string
		for _, id := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(g.Replicas, s.Running)))) {
			if ends[id][g.ID].index > 0 {
				holders = append(holders, security.NodeName(id)+" (running)")
			} else if ends[id] == nil {
				holders = append(holders, security.NodeName(id)+" (down)")
			}
		}
		add := func(what, remedy string) {
			losses = append(losses, fmt.Sprintf("Would lose %s %s. Replicas: %s.%s", part, what, cmp.Or(strings.Join(holders, ", "), "none"), remedy))
		}
		for _, q := range state.Definitions.QueuesIn(g.ID) {
			kind, remedy, replace := "queue", "", ""
			if local || q.Stream() { // the recovery skips offsets even in an empty stream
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
