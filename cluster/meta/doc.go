// Package meta implements the meta group: the Raft group that stores everything except messages. Its state machine holds the cluster ID,
// the nodes, the users, the definitions (broker/topology), and the queue groups with their replicas.
//
// The package uses gossip only to learn which nodes are reachable, and stores no gossip data. It gives these guarantees:
//
//   - Only one cluster ID is ever created. To form a cluster, a node needs the consent of every expected node.
//     Each node stores its consent on disk as a promise (bootstrap.go, bootstrap_state.go).
//   - A command is applied at most once, even if it is retried. The state machine detects duplicates by the
//     command's origin, epoch and number (see sessions and proposals).
//   - Apply returns only when every node has either applied the command or lost its lease (lease.go). Without a
//     majority, Apply fails within five seconds.
//   - Change is as linearizable as Apply, but waits for no commit if the command changes nothing or deletes a
//     temporary queue (definitions.go, announcer.go).
//
// # Parts
//
// Meta constructs, starts and stops the following parts, and promotes their exported methods. No part refers back to Meta.
//
//   - Replication: fsm and state (the state machine), localState (local reads), raftNode (the Raft instance), diskmonitor (its disk),
//     and proposer (commands).
//   - Consistency: readBarrier, Lease and grants (linearizable reads), visibility (waiting for other nodes to apply a change), and
//     deletions, announcer and doubts (deleting temporary queues without waiting for a commit).
//   - Contents: definitionStore, userStore, MQTTStore and WorkerStore. PairStore has the cluster's role as a primary or standby, which can
//     refuse their changes (closed.go), and MirrorStore copies definitions and users between the two clusters.
//   - Nodes: bootstrapper (finding or forming a cluster), membership (joining and voting), and nodeRemover (maintenance and removal).
//   - Queue groups: groupAdmin (requested changes), placer (automatic placement), and groupRecovery (forced recovery).
//   - The leader's periodic work: housekeeper. It also decides when a replaced server is forgotten (replacement.go).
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
// entry as both its previous entry and its commit index. Package notice explains why this is safe.
//
// # Goroutines and locks
//
// Run owns all goroutines. Only Raft's FSM goroutine changes the state. It prepares a slow change beside the readers, makes the change
// under fsm.mu (the state lock), then calls the watchers, and then wakes the waiting callers. No lock is held during a call to Raft, a peer
// or a watcher. The one exception is fsm.order, which keeps the calls to watchers in log order.
//
// The lock order is:
//
//   - fsm.order is taken before fsm.mu. Watchers run under fsm.order, so it is also taken before the locks of routing.Table,
//     cluster.Definitions, cluster.Engines and memory.Definitions, and before removal.Record.mu and quota.Limiter.mu.
//   - fsm.preparing is taken before fsm.mu.
//   - fsm.mu is taken before proposals.mu, deletions.mu, pendingBinds.mu and bootstrapState.mu, and before the lock of the queue index in
//     package management.
//   - bootstrapState.writing is taken before bootstrapState.mu and diskmonitor.Monitor.mu.
//   - visibility.mu is taken before remote.mu.
//   - Callers may hold these locks when they read the state, which takes fsm.mu: core.Consumer.checking, core.namedSubscription.mu,
//     worker.catalog.mu, rejoin.Members.mu, management.targetScanner.mu, management.queueCensus.mu, and the turn of retained.server.
//
// View runs its callback under a read lock on fsm.mu. Never call View inside another View, even indirectly: a writer that arrives between
// the two deadlocks the node.
package meta
