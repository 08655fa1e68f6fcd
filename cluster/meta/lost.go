package meta

import (
	"context"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	pb "github.com/warrenmq/warren/proto"
)

// If a node's meta group store is corrupt, the node has lost the record of its votes and acknowledged entries. Its vote could elect a
// leader that lacks those entries. It therefore starts with empty stores, and stays out of Raft until the other voters have committed its
// demotion to non-voter. It then catches up and is promoted like a new member. The node may still vote twice in one term, once before the
// loss and once after. group.VotesLost explains why that is harmless.

// Lose records that the node has lost its meta group stores and must not vote until it is demoted. st must be the new, empty stores.
func Lose(st Stores) error {
	if kept, err := Known(st); kept || err != nil {
		return err
	}
	b, err := encode(&pb.MetaLedger{Lost: true})
	if err != nil {
		return err
	}
	return st.Stable.Set([]byte(bootstrapStateKey), b)
}

// Released reports whether a node that lost its stores (see Lose) has since been demoted, and so may take part in Raft again.
func Released(st Stores) (bool, error) {
	kept, err := readBootstrapState(st.Stable)
	return kept != nil && !kept.GetLost(), err
}

// Known reports whether the stores contain a bootstrap state.
func Known(st Stores) (bool, error) {
	kept, err := readBootstrapState(st.Stable)
	return kept != nil, err
}

// awaitDemotion waits for the leader to demote this node. It does nothing unless the node has lost its hard state.
func (m *membership) awaitDemotion(ctx context.Context) error {
	if !m.bootstrap.lost() {
		return nil
	}
	m.log.Error("this node's meta group replica is lost; it will resynchronize from the other nodes after the leader demotes it to a non-voter")
	return m.retryJoin(ctx, func() bool { return !m.bootstrap.lost() })
}

// demoteNode runs on the leader. It demotes a node to a non-voter and waits until the demotion is committed.
func (m *membership) demoteNode(r *raft.Raft, id string) (*pb.MetaJoinResponse, error) {
	var known, forgotten bool
	m.fsm.view(func(s *state) { _, known = s.nodes[id]; forgotten = slices.Contains(s.forgotten, id) })
	switch {
	case forgotten && id == m.cfg.Self.ID:
		return &pb.MetaJoinResponse{Forgotten: true}, nil
	case !known && !forgotten: // the node lost its metadata and contacted the wrong cluster; its queue data belongs to another one
		return nil, fmt.Errorf("node %s is not a member of this cluster", id)
	}
	// Demote the node even if it is already listed as a non-voter, because that earlier demotion may not be committed yet.
	change := func() raft.Future { return r.DemoteVoter(raft.ServerID(id), 0, enqueueTimeout) }
	if err := m.node.calls.do(change); err != nil {
		return nil, fmt.Errorf("demote node %s to non-voter: %w", id, err)
	}
	if forgotten { // this response tells a leaving node that its removal has succeeded
		return &pb.MetaJoinResponse{Forgotten: true, Voteless: true}, nil
	}
	if n, _ := m.local.Node(id); n.Drained {
		m.log.Info("node in maintenance mode demoted to non-voter", "node", id)
		return &pb.MetaJoinResponse{Voteless: true}, nil
	}
	m.log.Warn("node lost its meta group replica; demoted to non-voter until it has resynchronized", "node", id)
	return &pb.MetaJoinResponse{Voteless: true}, nil
}
