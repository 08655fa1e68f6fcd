package meta

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/cluster/placement"
	pb "github.com/warrenmq/warren/proto"
)

// ErrStays says that the others would not be able to go on without a node that wants to leave.
var ErrStays = errors.New("this node cannot leave the cluster")

// ErrParting says that the last step of a node that leaves has not ended. No group counts on it any more.
var ErrParting = errors.New("this node may already have been removed from the cluster")

// staysTime is how long the cluster must have needed a node before that stays: one late answer is no reason.
const staysTime = 5 * time.Second

// partingTime bounds the last step of a node that leaves, from which there is no way back.
const partingTime = 8 * time.Second

// Leave takes this node, which is drained, out of its cluster: its replicas move to the others, and
// only when no group counts on it is it forgotten. Nothing that it has is needed when Leave returns
// nil. What has moved when it fails stays moved, and it may be called again.
func (m *Meta) Leave(ctx context.Context) error {
	for well := time.Now(); !slices.Contains(m.Forgotten(), m.cfg.Self.ID); {
		if err := m.Current(ctx); err != nil {
			return err
		}
		held, err := m.shed(ctx)
		if errors.Is(err, ErrStays) && time.Since(well) < staysTime {
			pause(ctx, lookInterval)
			continue
		}
		if err != nil {
			return err
		}
		well = time.Now()
		// A leader does not remove itself. Who is drained hands over before long.
		if leader := m.Leader(); held == 0 && leader != "" && leader != m.cfg.Self.ID {
			// The vote goes first. A forgotten node cannot rejoin, so if it crashed as one of two voters,
			// the other would never have a majority again.
			if _, err := m.demoteSelf(ctx); err != nil {
				return fmt.Errorf("%w: %w", ErrUnavailable, err)
			}
			break
		}
		if pause(ctx, lookInterval); ctx.Err() != nil {
			return fmt.Errorf("%d queue groups still have a replica on this node: %w", held, ctx.Err())
		}
	}
	if err := m.part(context.WithoutCancel(ctx)); err != nil {
		return fmt.Errorf("%w: %w", ErrParting, err)
	}
	return nil
}

// shed has all groups do without this node, or none if one cannot. It counts those that have a replica here still.
func (m *Meta) shed(ctx context.Context) (held int, err error) {
	self, alive := m.cfg.Self.ID, m.answering(ctx)
	nodes := placeable(m.Nodes(), m.Groups(), alive)
	if n, _ := m.Node(self); !n.Drained {
		return 0, errors.New("the node is not in maintenance mode")
	}
	others := func(ids []string) []string {
		return slices.DeleteFunc(slices.Clone(ids), func(id string) bool { _, known := m.Node(id); return id == self || !known })
	}
	if s := m.Status(); open(nodes) == 0 {
		return 0, fmt.Errorf("%w: all other nodes are down or in maintenance mode", ErrStays)
	} else if voters := others(s.Voters); len(voters) > 0 && !mostLive(voters, alive) {
		return 0, fmt.Errorf("%w: too few other nodes are running to form a majority", ErrStays)
	}
	groups := slices.DeleteFunc(slices.Clone(m.Groups()), func(g GroupInfo) bool { return !g.Hosts(self) })
	targets := make([][]string, len(groups))
	for i, g := range groups {
		kept := others(g.Target)
		targets[i] = placement.Choose(nodes, kept, max(g.Size, len(kept)))
		if !mostLive(g.Replicas, alive) || !mostLive(targets[i], alive) {
			return 0, fmt.Errorf("%w: too few nodes with a replica of queue group %d are running", ErrStays, g.ID)
		}
		placement.Hold(nodes, slices.DeleteFunc(slices.Clone(targets[i]), func(id string) bool { return slices.Contains(kept, id) }))
	}
	for i, g := range groups {
		// A replica that is on its way here may have a vote that is not reported yet: it arrives first.
		if !slices.Contains(g.Target, self) || !slices.Contains(g.Replicas, self) {
			continue
		}
		// The meta leader says who shall lead it where that was this node.
		if err := m.retarget(ctx, g, targets[i], g.Preferred, false); err != nil && !errors.Is(err, errChanged) {
			return 0, err
		}
	}
	return len(groups), nil
}

// answering are this node and those that answer it now: gossip takes seconds to know that one has died.
func (m *Meta) answering(ctx context.Context) map[string]bool {
	alive := map[string]bool{m.cfg.Self.ID: true}
	for _, s := range m.survey(ctx) {
		alive[s.GetServerId()] = true
	}
	return alive
}

func mostLive(ids []string, alive map[string]bool) bool {
	return (&view{alive: alive}).hasMajority(GroupInfo{Replicas: ids})
}

// part has this node forgotten. Its vote is already gone, unless a leader of an older version has
// returned it in the meantime, so part gives it up again if necessary.
func (m *Meta) part(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, partingTime)
	defer cancel()
	if _, known := m.Node(m.cfg.Self.ID); known {
		if err := m.forget(ctx, m.cfg.Self.ID); err != nil {
			// The leader no longer needs this node to commit, and may have removed it before it saw the outcome.
			if resp, demoteErr := m.demoteSelf(ctx); demoteErr != nil || !resp.GetForgotten() {
				return fmt.Errorf("remove this node from the cluster: %w", err)
			}
			return nil
		}
	}
	if slices.Contains(m.Status().Voters, m.cfg.Self.ID) {
		_, err := m.demoteSelf(ctx)
		return err
	}
	return nil
}

// demoteSelf returns when the leader has committed a configuration in which this node does not vote.
func (m *Meta) demoteSelf(ctx context.Context) (*pb.MetaJoinResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, partingTime)
	defer cancel()
	req := &pb.MetaJoinRequest{Node: nodeToProto(m.cfg.Self), ClusterId: m.ClusterID(), Lost: true}
	for {
		resp, err := m.joinThrough(ctx, req, m.liveOthers())
		if err == nil && resp.GetVoteless() {
			return resp, nil
		}
		if pause(ctx, lookInterval); ctx.Err() != nil {
			return nil, fmt.Errorf("this node is still a voter of the meta group: %w", errors.Join(err, ctx.Err()))
		}
	}
}
