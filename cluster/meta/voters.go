package meta

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/peer"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xslices"
)

// members makes at most one membership change per call, because Raft allows only one change at a time. The goal is to make every node a
// member, with up to MaxVoters live voters in as many zones as possible.
//
// Forgotten nodes are removed first, and replaced ones are demoted. A retiring voter is demoted after its replacement, if there is one, has been promoted.
// A dead voter is demoted when another node can replace it. Zones are rebalanced only while all voters
// are alive, by first promoting a new voter and then demoting an old voter.
func (t *leaderState) members(ctx context.Context, v view) error {
	step, err := t.nextChange(ctx, v)
	if err != nil || step == nil {
		return err
	}
	t.log.Info("changing meta group membership", "node", step.node, "change", step.what)
	if err := t.node.calls.do(step.change); err != nil {
		return fmt.Errorf("node %s: %s: %w", step.node, step.what, err)
	}
	wait.Signal(t.housekeeping)
	return nil
}

// resign offers the leadership to each voter until one accepts. Unlike TransferLeadership, it is safe to repeat in a term, because it
// skips the voters that do not respond.
func (t *leaderState) resign(ctx context.Context, v view) (err error) {
	for _, id := range t.membership.Status().Voters {
		if v.node(id).ID == "" || !v.alive[id] || !t.caughtUp(ctx, id) { // a forgotten node, such as this one, is not in the view
			continue
		}
		to, address := raft.ServerID(id), raft.ServerAddress(id)
		if err = t.node.calls.do(func() raft.Future { return t.raft.LeadershipTransferToServer(to, address) }); err == nil {
			break
		}
		err = fmt.Errorf("transfer meta group leadership to %s: %w", id, err)
	}
	return err
}

// memberChange is one change of the group's configuration.
type memberChange struct {
	node, what string
	change     func() raft.Future
}

func (t *leaderState) nextChange(ctx context.Context, v view) (*memberChange, error) {
	conf := t.raft.GetConfiguration()
	if err := conf.Error(); err != nil {
		return nil, fmt.Errorf("read the configuration of the meta group: %w", err)
	}
	var voters, others []string
	for _, s := range conf.Configuration().Servers {
		if s.Suffrage == raft.Voter {
			voters = append(voters, string(s.ID))
		} else {
			others = append(others, string(s.ID))
		}
	}
	for _, n := range v.nodes {
		// A previous leader registered the node, but failed before adding it to the Raft configuration.
		if !slices.Contains(voters, n.ID) && !slices.Contains(others, n.ID) {
			return t.enter(n.ID), nil
		}
	}
	for _, id := range slices.Concat(others, voters) {
		if slices.Contains(v.forgotten, id) && id != t.cfg.Self.ID {
			remove := func() raft.Future { return t.raft.RemoveServer(raft.ServerID(id), 0, enqueueTimeout) }
			return &memberChange{id, "remove (node was removed from the cluster)", remove}, nil
		}
	}
	for _, id := range voters {
		if v.awaited[id] != nil {
			return t.demote(id, "demote to non-voter (node runs on another data directory)"), nil
		}
	}
	staying := slices.DeleteFunc(slices.Clone(voters), func(id string) bool { return v.node(id).Retiring })
	if len(staying) > t.cfg.MaxVoters {
		return t.demote(v.surplusVoter(staying, t.cfg.Self.ID), "demote to non-voter (too many voters)"), nil
	}
	spare, ok := t.spare(ctx, v, voters, others)
	if ok && len(staying) < t.cfg.MaxVoters {
		return t.promote(spare), nil
	}
	if id, found := t.retiringVoter(ctx, v, voters); found {
		return t.demote(id, "demote to non-voter (node is being removed)"), nil
	}
	for _, id := range voters {
		if ok && t.dead.atLeast(id, t.cfg.ReplaceAfter) {
			return t.demote(id, "demote to non-voter (node is down)"), nil
		}
	}
	if ok && v.improvesZoneSpread(voters, spare) {
		return t.promote(spare), nil
	}
	return nil, nil
}

func (t *leaderState) enter(id string) *memberChange {
	return &memberChange{id, "add as non-voter", func() raft.Future {
		return t.raft.AddNonvoter(raft.ServerID(id), raft.ServerAddress(id), 0, enqueueTimeout)
	}}
}

func (t *leaderState) promote(id string) *memberChange {
	return &memberChange{id, "promote to voter", func() raft.Future { return peer.AddVoter(t.raft, raft.ServerID(id), enqueueTimeout) }}
}

func (t *leaderState) demote(id, what string) *memberChange {
	return &memberChange{id, what, func() raft.Future { return t.raft.DemoteVoter(raft.ServerID(id), 0, enqueueTimeout) }}
}

// spare picks the next voter: a live non-voter that has caught up with the leader.
func (t *leaderState) spare(ctx context.Context, v view, voters, others []string) (string, bool) {
	for _, id := range v.nextVoters(voters, others) {
		// Skip dead and retiring nodes. Never make a node in maintenance mode the second voter: if it stopped, the first would have no majority.
		if !v.alive[id] || v.node(id).Retiring || (len(voters) == 1 && v.node(id).Drained) {
			continue
		}
		if t.caughtUp(ctx, id) {
			return id, true
		}
	}
	return "", false
}

// caughtUp reports whether another node responds and has applied as much of the log as the leader.
func (t *leaderState) caughtUp(ctx context.Context, id string) bool {
	applied := t.fsm.progress.now()
	ctx, cancel := context.WithTimeout(ctx, t.cfg.VisibleTimeout)
	defer cancel()
	has, err := awaitApplied(ctx, t.cfg.Conns, id, applied)
	return err == nil && has >= applied
}

// nextVoters sorts non-voters by their priority for promotion. Nodes in the zone with the fewest voters come first, so that a zone failure
// affects few voters. Ties are broken by join order.
func (v *view) nextVoters(voters, others []string) []string {
	votes := v.votes(voters)
	return slices.SortedFunc(slices.Values(others), func(a, b string) int {
		x, y := v.node(a), v.node(b)
		return cmp.Or(drained(x)-drained(y), cmp.Compare(votes[x.Zone], votes[y.Zone]), cmp.Compare(x.Joined, y.Joined))
	})
}

// drained returns a sort key: 1 for a node in maintenance mode, otherwise 0. A drained node may stop soon, so it is promoted last.
func drained(n Node) int {
	if n.Drained {
		return 1
	}
	return 0
}

// improvesZoneSpread reports whether promoting the given non-voter would spread the voters more evenly across zones. It reports false while
// any voter is down.
func (v *view) improvesZoneSpread(voters []string, spare string) bool {
	votes := v.votes(voters)
	most := slices.Max(slices.Collect(maps.Values(votes)))
	return most > votes[v.node(spare).Zone]+1 && !v.node(spare).Drained && !slices.ContainsFunc(voters, func(id string) bool { return !v.alive[id] })
}

// surplusVoter picks a voter to demote, never the leader. It prefers a dead voter. If all are alive, it finds the zone with the most voters
// and picks the one there that joined last.
func (v *view) surplusVoter(voters []string, leader string) string {
	votes := v.votes(voters)
	weight := func(id string) int {
		if !v.alive[id] {
			return len(voters) + 1
		}
		return votes[v.node(id).Zone]
	}
	others := slices.DeleteFunc(slices.Clone(voters), func(id string) bool { return id == leader })
	return slices.MaxFunc(others, func(a, b string) int {
		return cmp.Or(cmp.Compare(weight(a), weight(b)), cmp.Compare(v.node(a).Joined, v.node(b).Joined))
	})
}

// votes counts the voters in each zone.
func (v *view) votes(voters []string) map[string]int {
	votes := make(map[string]int)
	for _, id := range voters {
		votes[v.node(id).Zone]++
	}
	return votes
}

func (v *view) node(id string) Node {
	return xslices.Find(v.nodes, func(n Node) bool { return n.ID == id })
}
