package round

import (
	"context"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/lineage"
	"github.com/warrenmq/warren/internal/standby/pair"
)

// Groups reaches the leader of any queue group from any node. Each call waits a few seconds for a leader at most.
type Groups interface {
	// Start begins a group's part of a round on the primary. The capture reflects everything that was committed before the call, and the
	// outcome of each transaction that was prepared by then. It covers the queues that change after the log index since, or all if that
	// is 0. It writes nothing to the log, and ends with ctx.
	Start(ctx context.Context, group, since uint64) (Capture, error)
	// Status returns a group's committed state, with the positions of the queues that have changed after the log index since, or of all
	// queues if that is 0. It writes nothing to the log.
	Status(ctx context.Context, group, since uint64) (GroupStatus, error)
	// PromotedPositions returns the positions that the group's queues had at the latest forced promotion.
	PromotedPositions(ctx context.Context, group uint64) ([]QueuePosition, error)
	// PositionsAt returns the result of queue.State.PositionsAt. It needs level 6.
	PositionsAt(ctx context.Context, group uint64, copied lineage.Point) ([]QueuePosition, error)
	// Propose commits a batch once. After an error, the batch may still commit.
	Propose(ctx context.Context, group uint64, batch []byte) ([]queue.Result, error)
}

// GroupStatus is the state of a queue group.
type GroupStatus struct {
	queue.FreezeState
	Index     uint64 // the last applied entry
	Level     uint64
	Prepared  int // number of unfinished parts of transactions
	Positions []QueuePosition

	Bytes        uint64 // the size of all messages, counted once per queue
	Tiered       uint64 // the part of Bytes in tiered streams
	Offloaded    uint64 // the part of Tiered in the object store
	LostQueues   int    // see queue.State.LostQueues
	HasRetained  bool   // the group has ever stored a retained MQTT message
	LostRetained uint64 // the number of those that it has lost
}

// QueuePosition is the position of one queue.
type QueuePosition struct {
	Queue queue.ID
	queue.Position
}

// Capture is a group's part of a round. Call its methods in the order in which they are listed.
type Capture interface {
	// Started describes the group at the start. It has no positions.
	Started() GroupStatus
	// Cut stops recording, once the group has applied everything that was committed before the call, and the outcome of each transaction
	// that was prepared by then. It checks that the group's history contains the given entry.
	Cut(ctx context.Context, copied lineage.Point) (Cut, error)
	// Select names the queues to send, which are among Cut.Changed, with the positions of their copies. A zero position means that nothing
	// was copied. It may be called only once.
	Select(ctx context.Context, queues []QueuePosition) (Backlog, error)
	// Additions emits what the copies lack: the messages that were live at the start or appended before the cut. Any prefix of the
	// pieces is safe to apply. Each queue emits about share bytes at most. The result is the number of queues that have more, with
	// which the next call continues. The log is released once there are none.
	Additions(share uint64, emit Emit) (unfinished int, err error)
	// Removals emits the state that makes the copies drop or change messages, or a consumer skip them: the deduplication state as of the
	// cut, and the live ranges, counts, due times, annotations, marks and stored offsets as of the start. They are safe to apply only
	// after the additions of all groups. Unless early is NotEarly, it emits those removals instead, without any additions before.
	Removals(early Early, emit Emit) error
	Close()
}

// Backlog estimates the size of the additions.
type Backlog struct {
	Bytes  uint64 // as they are sent and stored
	Shared uint64 // how much larger Bytes would be if it counted a message once per queue
	Tiered uint64 // the part of Bytes in tiered streams
}

// Cut describes a group's changes up to the cut.
type Cut struct {
	Changed []queue.ID // the queues that have changed after the index since
	// DeadLettering lists the queues that had a pending dead letter at any time between the start and the cut, whether changed or not.
	DeadLettering []queue.ID
	PassedOn      []queue.ID // see queue.Recording.PassedOn

	Last         lineage.Point // the last entry; zero below level 6
	OtherHistory bool          // the group does not have the entry that the standby has copied
}

// Emit sends one piece of a queue's changes, and does not retain it. A piece has about PieceBytes at most, unless it holds one larger
// message. It names no queue itself, unless it is a shared piece (see queue.SharedPieceQueues), which is emitted for its first queue.
type Emit func(id queue.ID, piece []byte) error

// PieceBytes is the usual limit for the size of a piece.
const PieceBytes = 256 << 10

// Definitions copies the definitions, users and permissions.
type Definitions interface {
	// Export passes a read barrier on the primary, and returns what is copied. It is cheap if nothing has changed.
	Export(ctx context.Context) (Export, error)
	// Import makes the standby's definitions equal to the exported data, in the epoch of p. Unless remove is set, it postpones the changes
	// that could lose a message (see topology.MirrorOptions), and returns true if there are any. It can be repeated after a failure at
	// any step, and it writes nothing if there is no difference. If such a change cannot wait, it returns ErrRisky, unless
	// p.Progress.GivenUp is set.
	Import(ctx context.Context, p pair.State, data []byte, remove bool) (kept bool, err error)
	// Revision returns a number that changes whenever this node's definitions, users or permissions do.
	Revision() uint64
}

// Export is an immutable copy of the primary's definitions.
type Export struct {
	Data []byte
	// Digest identifies Data, but ignores its counters of IDs and serial numbers, which temporary queues also advance.
	Digest string
	// Queues has the group of each queue that is copied.
	Queues map[queue.ID]uint64
	// RecoveryEpoch changes when the meta group is recovered by force.
	RecoveryEpoch uint64
}

// Part copies state that belongs to no queue, such as MQTT sessions.
type Part interface {
	// Read fixes the state to send, on the primary. It runs after all groups have started and before the cut, so it must be quick.
	// The cursor comes from PartCopy.Cursor, and is untrusted.
	Read(ctx context.Context, p pair.State, cursor []byte) (PartChanges, error)
	// Copy begins to copy the part to this standby in the epoch of p. It is called again after any error of the PartCopy.
	Copy(p pair.State) PartCopy
}

// PartChanges is what a standby lacks of a Part.
type PartChanges interface {
	// Send emits pieces of about PieceBytes at most. It is not called if the round stays incomplete.
	Send(ctx context.Context, emit func(piece []byte) error) error
	Close()
}

// PartCopy applies the changes of a Part. A round may break off at any piece, and the next one then begins with Cursor.
type PartCopy interface {
	// Cursor tells the primary what the standby has, in at most MaxCursorBytes.
	Cursor(ctx context.Context) ([]byte, error)
	// Apply applies an untrusted piece, after the additions of all groups. It does not retain the piece.
	Apply(ctx context.Context, piece []byte) error
	// Finish returns when all pieces of a complete round are committed. It is also called if there were none.
	Finish(ctx context.Context) error
}

// MaxCursorBytes limits the cursor of a Part.
const MaxCursorBytes = 1 << 20

// Writer applies the pieces of queues to a standby's groups. It gathers the pieces of many queues in one log entry, and keeps the order
// of each queue's pieces. It is not used again after an error.
type Writer interface {
	// Write takes an untrusted piece for the standby's queue with the given ID, and does not retain it.
	Write(ctx context.Context, to Target, piece []byte) error
	// WriteShared is like Write for a shared piece. It takes the copies of the queues that queue.SharedPieceQueues lists.
	WriteShared(ctx context.Context, to []Target, piece []byte) error
	// Flush returns when all pieces are committed.
	Flush(ctx context.Context) error
	// Close releases the memory of the writer.
	Close()
}

// Target is a queue of the standby.
type Target struct {
	Queue queue.ID
	Group uint64
	Name  string
	// History is stored with the piece; see queue.Mirroring.
	History string
}
