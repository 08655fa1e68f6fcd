// Package group runs queue groups. A queue group is the state machine from broker/queue, replicated by hashicorp/raft. Its
// entries are stored in the node's shared log.
//
// The FSM adapter decodes a batch, applies it and returns the results. Only broker/queue knows what a batch means.
// The engine in broker/leader uses a Group as its log, to propose batches and read messages. The Host runs
// Config.Lead for as long as this node leads a group. Package streamarchive takes care of the segment files of streams.
//
// # Guarantees
//
//   - Propose calls each callback once, in proposal order, after the batch has been applied on this node.
//   - Equal logs produce equal states on every replica.
//   - The body of an unsettled message stays readable, no matter how far the Raft log was truncated.
//   - A corrupt record is never served. It is repaired from another replica (repair.go).
//   - A replica with more extensive corruption does not vote and serves nothing. The leader removes it from the group. The replica
//     then deletes its data and resynchronizes from scratch (resync.go).
//   - A replica with a full disk frees the space of removed messages, and keeps its vote (disk_space.go). A full majority
//     still commits the entries that remove them (full_follower.go).
//
// # Snapshots
//
// A snapshot is taken when the log has grown by enough bytes or entries. The group keeps applying entries
// meanwhile. A snapshot holds only the state, without message bodies. Before sending a snapshot, a node sends the
// "snapshot payload": the bodies of the unsettled messages. The receiver ingests the payload into its log
// (snapshot_payload.go).
//
// # Terms in exported names
//
// Some released fields and interface methods use older terms. Life is a recovery epoch, and Heir is its recovery source. Adopt ingests a
// snapshot payload. Damaged means corrupt. Expel removes a replica from its group, and Yield makes a node ineligible for leadership.
//
// # Locks
//
// Group.proposing is taken before any lock of Raft. The group's state lock, fsm.mu, is taken before cluster.settingsGuard.mu and
// removal.Record.mu. snapshotPayload.storing is taken before snapshotPayload.mu.
package group
