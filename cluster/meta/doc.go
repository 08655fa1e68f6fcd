// Package meta implements the meta group: the Raft group that stores everything except messages. Its state
// machine holds the cluster ID, the nodes, the users, the definitions (broker/topology), and the queue groups
// with their replicas.
//
// Gossip is used only to learn which nodes are reachable. Nothing that it reports is stored. The package
// guarantees the following:
//
//   - Only one cluster ID is ever created. A node forms a cluster only while every expected node holds a
//     promise to it on disk (bootstrap.go, bootstrap_state.go).
//   - A command is applied at most once, however often it is retried. It carries an (origin, epoch, number)
//     triple that the state machine remembers (sessions.go, proposals.go).
//   - Apply returns only when every node has applied the command or lost its lease (lease.go). It fails within
//     five seconds when there is no majority.
//
// # Entries
//
// A log entry is a version byte followed by a MetaEntry, which names the leader that appended it and contains
// batches of commands from several nodes. A snapshot is a version byte followed by a MetaSnapshot. The stores
// that OpenStores returns append a CRC-32C to every entry and value.
//
// # The commit notice
//
// hashicorp/raft sends followers a new commit index only with the next append or after CommitTimeout. To avoid
// that delay, a leader that has applied one of its own entries sends each follower an empty AppendEntries
// request. Both the previous entry and the commit index of the request refer to that entry. notice.go explains
// why this is safe.
//
// # Goroutines and locks
//
// Run owns all goroutines. Only Raft's FSM goroutine changes the state. It holds fsm.mu during the change, then
// calls the watchers, and then wakes the waiting callers. No lock is held during a call to Raft, a peer or a
// watcher, except fsm.order, which keeps the calls to watchers in log order.
package meta
