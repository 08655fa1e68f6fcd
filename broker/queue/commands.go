package queue

import (
	"math"
	"time"

	"github.com/warrenmq/warren/broker/level"
)

// Entry is one log entry of a group, decoded.
type Entry struct {
	Index      uint64
	Term       uint64    // the Raft term; 0 in an unreplicated log
	AppendedAt time.Time // the leader's replicated timestamp; Apply must not read any other clock
	Commands   []Command
}

// Command is one of Publish, Settle, Requeue, DeadLettered, Configure, Held, Seal,
// Unseal, Forget, Purge, Mark, Level and Renew.
type Command interface{ command() }

// Publish appends the messages of a publish batch to their queues.
type Publish struct {
	Session  Session
	Seq      uint64 // the batch's number in its session, from 1
	Sections []Section
	Refuse   bool // reject all messages as a full queue would; set only when an in-memory log has no space

	batch []byte // the encoded batch, from which per-message attributes are read on demand
}

// Section is a part of a publish batch whose messages all go to the same queues. It covers ordinals First to
// First+Count-1, in arrival order.
type Section struct {
	Queues []ID // ascending
	First  uint32
	Count  uint32
	Bytes  uint64 // total body size
	Timed  bool   // at least one message has a TTL
	Ranked bool   // at least one message has a priority
	Moves  bool   // at least one message has Message.Moves set

	Extended  bool // at least one message has extensions or a stamp
	Stamped   bool // at least one message has a stamp
	Scheduled bool // at least one message has a due time
	Checked   bool // at least one message has a DuplicateCheck
}

// Level returns the lowest level that supports the batch. Applying the batch raises the state to that level.
func (c Publish) Level() uint64 {
	needed := uint64(level.First)
	for i := range c.Sections {
		switch s := &c.Sections[i]; {
		case s.Scheduled, s.Checked:
			return level.Third
		case s.Extended:
			needed = level.Second
		}
	}
	return needed
}

// Settle removes messages from a queue, skipping any that are already settled. Unless they were acknowledged, they
// become pending dead letters if the queue is configured for dead-lettering.
type Settle struct {
	Queue  ID
	Kind   SettleKind
	Ranges []Range
	Bytes  uint64 // total body size, supplied by the leader because the state only tracks sizes per run
}

// UnknownBytes in Settle.Bytes makes the state estimate the size. The result is exact in a queue with a byte limit, and
// when a whole publish batch is settled at once.
const UnknownBytes = math.MaxUint64

// Requeue increments the requeue count of each unsettled message in Ranges. A message that exceeds the queue's delivery
// limit is dead-lettered or dropped. Answer.Count is the number of messages requeued.
type Requeue struct {
	Queue  ID
	Failed bool // the deliveries failed, so they count toward the delivery limit in every queue type
	Ranges []Range
}

// DeadLettered removes pending dead letters, by number, once their target queues have stored them.
type DeadLettered struct {
	Queue  ID
	Ranges []Range
}

// Configure creates the queue in this group or changes its settings.
type Configure struct {
	Queue    ID
	Settings Settings
}

// Level returns the lowest level that supports the settings.
func (c Configure) Level() uint64 { return c.Settings.level() }

// Held records how many messages are unacknowledged, because length limits count only ready messages. For queues that
// reject publishes, the leader proposes it ahead of later publish batches.
type Held struct {
	Queue           ID
	Messages, Bytes uint64
}

// Seal stops a queue from accepting messages, as the first step of its deletion. Later publishes list the queue in
// Answer.Sealed, and are confirmed once the deletion completes.
//
// Answer.Count is the number of messages in the queue, excluding the unacknowledged ones in Held. With IfEmpty, the
// queue is sealed only if Count is 0; the check is atomic, so no message is lost. Count then also includes the messages
// of prepared transactions and, from level 4, the pending dead letters.
type Seal struct {
	Queue   ID
	IfEmpty bool
	Held    []Range
}

// Unseal undoes Seal when the deletion fails.
type Unseal struct{ Queue ID }

// Forget drops the queue with all its messages and pending dead letters.
type Forget struct{ Queue ID }

// Purge settles all messages up to Through, except the unacknowledged ones listed in Keep.
type Purge struct {
	Queue   ID
	Through uint64
	Keep    []Range
}

// Mark records that messages up to Seq may have been delivered. A leader raises the mark ahead of its deliveries. If Term is set, Mark
// instead lowers the mark, because that term's leader has stopped and delivered nothing after Seq. Such a command is ignored if its log
// entry has a different term, because another leader may have delivered in between.
type Mark struct {
	Queue ID
	Seq   uint64
	Term  uint64
}

// Level enables a cluster level (see broker/level) for all later entries of the group. Answer.Count is the resulting
// level.
type Level struct{ Level uint64 }

// Renew starts a new recovery epoch (Life) for a current or former queue of the group. It is appended after a forced
// recovery, at the point where the rest of the log was lost. New messages are numbered above all lost messages, so an
// acknowledgement for a lost message cannot settle a new one.
type Renew struct {
	Queue ID
	Life  uint64
}

func (Publish) command()      {}
func (Settle) command()       {}
func (Requeue) command()      {}
func (DeadLettered) command() {}
func (Configure) command()    {}
func (Held) command()         {}
func (Seal) command()         {}
func (Unseal) command()       {}
func (Forget) command()       {}
func (Purge) command()        {}
func (Mark) command()         {}
func (Level) command()        {}
func (Renew) command()        {}
