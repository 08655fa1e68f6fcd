package meta

import (
	"context"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	pb "github.com/warrenmq/warren/proto"
)

// A node whose part of the meta group is damaged has forgotten what it voted for, and what it acknowledged. It begins with
// empty stores, and is silent until the group's leader has taken its vote away, by an entry that is committed without it.
// Then it is filled like a new member, and gets a vote like one. In terms to come it may have voted already, and vote once
// more: that harms nobody, for the reason that group.VotesLost gives.

// Lose says in empty stores that they are in the place of others, which are lost.
func Lose(st Stores) error {
	if kept, err := Known(st); kept || err != nil {
		return err
	}
	b, err := encode(&pb.MetaLedger{Lost: true})
	if err != nil {
		return err
	}
	return st.Stable.Set([]byte(ledgerKey), b)
}

// Released tells whether the leader has heard of that.
func Released(st Stores) (bool, error) {
	kept, err := readLedger(st.Stable)
	return kept != nil && !kept.GetLost(), err
}

// Known tells whether the stores have anything of a node.
func Known(st Stores) (bool, error) {
	kept, err := readLedger(st.Stable)
	return kept != nil, err
}

// giveUpVote returns when the leader has taken this node's vote away, if it has forgotten what it voted for.
func (m *Meta) giveUpVote(ctx context.Context) error {
	if !m.ledger.lost() {
		return nil
	}
	m.log.Error("this node's meta group replica is lost; it will resynchronize from the other nodes after the leader demotes it to a non-voter")
	return m.insist(ctx, func() bool { return !m.ledger.lost() })
}

// takeVote is the leader's part: it returns when that is committed.
func (m *Meta) takeVote(r *raft.Raft, id string) (*pb.MetaJoinResponse, error) {
	var known, forgotten bool
	m.fsm.view(func(s *state) { _, known = s.nodes[id]; forgotten = slices.Contains(s.forgotten, id) })
	switch {
	case forgotten && id == m.cfg.Self.ID:
		return &pb.MetaJoinResponse{Forgotten: true}, nil
	case !known && !forgotten: // what it has of queue groups is another cluster's
		return nil, fmt.Errorf("node %s is not a member of this cluster", id)
	}
	// Also one that has none: the entry that took it may not be committed yet, and this one comes behind it.
	change := func() raft.Future { return r.DemoteVoter(raft.ServerID(id), 0, enqueueTimeout) }
	if err := m.calls.ask(change); err != nil {
		return nil, fmt.Errorf("demote node %s to non-voter: %w", id, err)
	}
	if forgotten { // one that leaves waits for this
		return &pb.MetaJoinResponse{Forgotten: true, Voteless: true}, nil
	}
	if n, _ := m.Node(id); n.Drained {
		m.log.Info("node in maintenance mode demoted to non-voter", "node", id)
		return &pb.MetaJoinResponse{Voteless: true}, nil
	}
	m.log.Warn("node lost its meta group replica; demoted to non-voter until it has resynchronized", "node", id)
	return &pb.MetaJoinResponse{Voteless: true}, nil
}
