// Package group runs queue groups: the state machine of broker/queue, replicated by hashicorp/raft, with its
// entries in the node's shared log.
//
// The FSM adapter decodes a batch, applies it and returns the results. Only broker/queue knows what a batch means.
// A Group is the log that the engine in broker/leader proposes batches to and reads messages from. The Host runs
// Config.Lead for as long as this node leads a group.
//
// # Guarantees
//
//   - Propose calls each callback once, in the order of the proposals, after the batch was applied on this node.
//   - Equal logs produce equal states on every replica.
//   - The body of an unsettled message stays readable, no matter how far the Raft log was truncated.
//   - A corrupt record is never served, and is repaired from another replica (repair.go).
//   - A replica with wider corruption does not vote and serves nothing. The group's leader removes it, its data is
//     deleted, and it resynchronizes like a new replica (resync.go).
//
// # Snapshots
//
// A snapshot is taken when the log has grown by enough bytes or entries. The group keeps applying entries
// meanwhile. A snapshot holds only the state, without message bodies. Before a snapshot is sent to another node,
// the bodies of the unsettled messages are sent as the snapshot payload, which the receiver ingests into its log
// (snapshot_payload.go).
//
// # Terms in exported names
//
// Life is a recovery epoch, and its Heir is the recovery source (epoch.go). Adopt ingests a snapshot payload.
// Damaged means corrupt, and Rebuild resynchronizes a replica. Expel removes a replica from its group. Yield makes
// a node ineligible for leadership, and HandOver transfers leadership. Figures are statistics.
package group
