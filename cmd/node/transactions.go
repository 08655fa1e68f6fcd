package node

import (
	"context"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/edge"
)

// committer is core.Committer over the edge.
type committer struct{ edge *edge.Edge }

func (c committer) Commit(ctx context.Context, messages []queue.Routed, settlements []core.Settlement) error {
	tx := edge.Transaction{Messages: messages, Settlements: make([]edge.Settlement, len(settlements))}
	for i, s := range settlements {
		tx.Settlements[i] = edge.Settlement{Subscription: s.Subscription.(*edge.Subscription), Outcome: s.Outcome, Ranges: s.Ranges}
	}
	return c.edge.Commit(ctx, tx)
}

// anyLedGroup returns a queue group that has a leader, preferably this node.
func (n *Node) anyLedGroup() (uint64, bool) {
	if led := n.engines.Led(); len(led) > 0 {
		return led[0], true
	}
	for _, g := range n.meta.Groups() {
		if leader, hosted := n.leaderHere(g.ID); !hosted || leader != "" {
			return g.ID, true
		}
	}
	return 0, false
}
