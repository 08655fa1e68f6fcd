package node

import (
	"context"
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/broker/metrics"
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

func (n *Node) transactionStats() *management.TransactionStats {
	s := n.edge.TxStats()
	t := &management.TransactionStats{
		Committed: s.Commits, Aborted: make(map[string]uint64), Unknown: s.Unknown,
		ResolvedCommits: s.ResolvedCommits, ResolvedAborts: s.ResolvedAborts,
	}
	for reason := queue.TxReason(1); reason < queue.TxReasons; reason++ {
		t.Aborted[reason.String()] = s.Aborts[reason]
	}
	for _, engine := range n.engines.All() {
		t.Prepared += engine.PreparedParts()
	}
	return t
}

func (n *Node) addTransactionMetrics(f *metrics.Families) {
	t := n.transactionStats()
	f.Counter("warren_transactions_committed_total", "Atomic transactions that this node coordinated and committed.", t.Committed)
	for _, reason := range slices.Sorted(maps.Keys(t.Aborted)) {
		f.Counter("warren_transactions_aborted_total", "Atomic transactions that this node coordinated and that were aborted, by reason.", t.Aborted[reason], "reason", reason)
	}
	f.Counter("warren_transactions_unknown_total", "Commits that this node coordinated and that ended with an unknown outcome.", t.Unknown)
	f.Gauge("warren_transaction_parts_prepared", "Parts of transactions that wait for a decision in the queue groups that this node leads.", float64(t.Prepared))
	const resolved = "Prepared parts of transactions that this node resolved because their coordinator was silent, by outcome."
	f.Counter("warren_transaction_parts_resolved_total", resolved, t.ResolvedCommits, "outcome", "committed")
	f.Counter("warren_transaction_parts_resolved_total", resolved, t.ResolvedAborts, "outcome", "aborted")
}
