package collect

import (
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/broker/metrics"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/edge"
	"github.com/warrenmq/warren/cluster/meta"
)

// Transactions collects the statistics of atomic transactions.
type Transactions struct {
	Edge    *edge.Edge
	Engines *cluster.Engines
}

// Stats returns the statistics for the HTTP API.
func (x Transactions) Stats() *management.TransactionStats {
	s := x.Edge.TxStats()
	t := &management.TransactionStats{
		Committed: s.Commits, Aborted: make(map[string]uint64), Unknown: s.Unknown,
		ResolvedCommits: s.ResolvedCommits, ResolvedAborts: s.ResolvedAborts,
	}
	for reason := queue.TxReason(1); reason < queue.TxReasons; reason++ {
		t.Aborted[reason.String()] = s.Aborts[reason]
	}
	for _, engine := range x.Engines.All() {
		t.Prepared += engine.PreparedParts()
	}
	return t
}

// Collect adds the transaction metrics.
func (x Transactions) Collect(f *metrics.Families) {
	t := x.Stats()
	f.Counter("warren_transactions_committed_total", "Atomic transactions that this node coordinated and committed.", t.Committed)
	for _, reason := range slices.Sorted(maps.Keys(t.Aborted)) {
		f.Counter("warren_transactions_aborted_total", "Atomic transactions that this node coordinated and that were aborted, by reason.",
			t.Aborted[reason], "reason", reason)
	}
	f.Counter("warren_transactions_unknown_total", "Commits that this node coordinated and that ended with an unknown outcome.", t.Unknown)
	f.Gauge("warren_transaction_parts_prepared", "Parts of transactions that wait for a decision in the queue groups that this node leads.",
		float64(t.Prepared))
	const resolved = "Prepared parts of transactions that this node resolved because their coordinator was silent, by outcome."
	f.Counter("warren_transaction_parts_resolved_total", resolved, t.ResolvedCommits, "outcome", "committed")
	f.Counter("warren_transaction_parts_resolved_total", resolved, t.ResolvedAborts, "outcome", "aborted")
}

// MQTT collects the statistics of the replicated MQTT state.
type MQTT struct {
	Meta     *meta.Meta
	Retained func() queue.RetainedLedger
}

// Collect adds the MQTT metrics.
func (m MQTT) Collect(f *metrics.Families) {
	var s mqttstate.Stats
	m.Meta.MQTT().Read(func(state *mqttstate.State) { s = state.Stats() })
	limits, retained := m.Meta.MQTT().Limits(), m.Retained()
	f.Gauge("warren_mqtt_sessions", "MQTT sessions in the cluster that are persistent, or have a will or a shared subscription.", float64(s.Sessions))
	f.Gauge("warren_mqtt_sessions_disconnected", "Persistent MQTT sessions in the cluster whose client is not connected.", float64(s.Sessions-s.Connected))
	f.Gauge("warren_mqtt_shared_subscriptions", "Shared MQTT subscriptions in the cluster.", float64(s.Shares))
	f.Gauge("warren_mqtt_pending_wills", "MQTT wills in the cluster that are due and not yet published.", float64(s.PendingWills))
	f.Gauge("warren_mqtt_retained_messages", "Retained MQTT messages in the cluster.", float64(retained.Messages))
	f.Gauge("warren_mqtt_retained_messages_limit", "Limit on the number of retained MQTT messages.", float64(limits.RetainedMessages))
	f.Gauge("warren_mqtt_retained_bytes", "Total size of the retained MQTT messages in the cluster.", float64(retained.Bytes))
	f.Gauge("warren_mqtt_retained_limit_bytes", "Limit on the total size of retained MQTT messages.", float64(limits.RetainedBytes))
	f.Counter("warren_mqtt_retained_stored_total", "Retained MQTT messages that the cluster has stored.", retained.Stored)
	const removed = "Retained MQTT messages that the cluster has removed, by reason."
	f.Counter("warren_mqtt_retained_removed_total", removed, retained.Replaced, "reason", "replaced")
	f.Counter("warren_mqtt_retained_removed_total", removed, retained.Deleted, "reason", "deleted")
	f.Counter("warren_mqtt_retained_removed_total", removed, retained.Expired, "reason", "expired")
	f.Counter("warren_mqtt_retained_removed_total", removed, retained.Lost, "reason", "lost")
}
