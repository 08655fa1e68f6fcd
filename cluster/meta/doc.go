// Package meta implements the meta group: the Raft group that stores everything except messages. Its state machine holds the cluster ID,
// the nodes, the users, the definitions (broker/topology), and the queue groups with their replicas.
//
// The package uses gossip only to learn which nodes are reachable, and stores no gossip data. It gives these guarantees:
//
//   - Only one cluster ID is ever created. To form a cluster, a node needs the consent of every expected node.
//     Each node stores its consent on disk as a promise (bootstrap.go, bootstrap_state.go).
//   - A command is applied at most once, even if it is retried. The state machine detects duplicates by the
//     command's origin, epoch and number (sessions.go, proposals.go).
//   - Apply returns only when every node has either applied the command or lost its lease (lease.go). Without a
//     majority, Apply fails within five seconds.
//   - Change is as linearizable as Apply, but waits for no commit if the command changes nothing or deletes a
//     temporary queue (change.go, announcer.go).
//
// # Entries
//
// A log entry is a version byte followed by a MetaEntry. A MetaEntry holds the ID of the appending leader and batches of commands from
// several nodes. A snapshot is a version byte followed by a MetaSnapshot. The stores created by OpenStores add a CRC-32C to every entry and
// value.
//
// # The commit notice
//
// hashicorp/raft sends a new commit index to followers only with the next append or after CommitTimeout. The commit notice avoids that
// delay. After applying one of its own entries, the leader sends each follower an empty AppendEntries request. The request uses the applied
// entry as both its previous entry and its commit index. notice.go explains why this is safe.
//
// # Goroutines and locks
//
// Run owns all goroutines. Only Raft's FSM goroutine changes the state. It makes the change under fsm.mu, then calls the watchers, and then
// wakes the waiting callers. No lock is held during a call to Raft, a peer or a watcher. The one exception is fsm.order, which keeps the
// calls to watchers in log order.
package meta
