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

// Command is an operation on the state machine, such as Publish, Settle or Configure.
type Command interface{ command() }

// Publish appends the messages of a publish batch to their queues.
type Publish struct {
	Session  Session
	Seq      uint64 // the batch's sequence number in its session, starting at 1
	Sections []Section
	Refuse   bool // reject all messages as if the queues were full; set only when an in-memory log is out of space

	batch []byte // the encoded batch, from which per-message attributes are read on demand
}

// Section is a part of a publish batch. All messages in a section go to the same queues. They have the ordinals First to First+Count-1, in
// arrival order.
type Section struct {
	Queues []ID // ascending
	First  uint32
	Count  uint32
	Bytes  uint64 // total body size
	Timed  bool   // at least one message has a TTL
	Ranked bool   // at least one message has a priority
	Moves  bool   // at least one message is a dead letter moving between one node's in-memory queues (Message.Moves)

	Extended  bool // at least one message has extensions or a deduplication stamp
	Stamped   bool // at least one message has a deduplication stamp
	Scheduled bool // at least one message has a due time
	Checked   bool // at least one message has a DuplicateCheck

	Sequenced bool // at least one message is a stream entry with a named publisher
	// SubBatches is set if at least one message is a sub-batch with several ordinals. Count includes all of them, but Bytes includes the
	// body once. Such a section has exactly one queue.
	SubBatches bool

	interleaved bool // messages of other sections may lie between this section's messages
}

// Level returns the lowest level that supports the batch. Applying the batch raises the state to that level.
func (c Publish) Level() uint64 {
	needed := uint64(level.First)
	for i := range c.Sections {
		switch s := &c.Sections[i]; {
		case s.Sequenced, s.SubBatches:
			return level.Fourth
		case s.Scheduled, s.Checked:
			needed = level.Third
		case s.Extended:
			needed = max(needed, level.Second)
		}
	}
	return needed
}

// Settle removes messages from a queue, skipping any that are already settled. If the queue uses dead-lettering, any outcome other than an
// acknowledgement turns the messages into pending dead letters.
type Settle struct {
	Queue  ID
	Kind   SettleKind
	Ranges []Range
	Bytes  uint64 // total body size, supplied by the leader because the state only tracks sizes per run
}

// UnknownBytes is a value for Settle.Bytes that makes the state machine estimate the size. The estimate is exact if the queue has a byte
// limit or a whole publish batch is settled at once.
const UnknownBytes = math.MaxUint64

// Requeue increments the requeue count of each unsettled message in Ranges. A message that exceeds the queue's delivery
// limit is dead-lettered or dropped. Result.Count is the number of messages requeued.
type Requeue struct {
	Queue  ID
	Failed bool // whether the deliveries failed; failures count toward the delivery limit in every queue type
	Ranges []Range
}

// DeadLettered removes pending dead letters after the target queues have stored them. It identifies them by DeadLetter.Number.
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

// Held records the number of unacknowledged messages, which do not count toward length limits. Only the leader knows this number, because
// deliveries are not logged. If the queue rejects publishes on overflow, the leader logs a change before the next publish batch.
type Held struct {
	Queue           ID
	Messages, Bytes uint64
}

// Seal makes a queue stop accepting messages, as the first step in deleting it. For later publishes, Result.Sealed lists the queue, and the
// confirm waits until the deletion completes.
//
// Result.Count is the queue's message count, excluding the unacknowledged messages listed in Held. With IfEmpty, the queue is sealed only
// if Count is 0. In that mode, Count also includes messages in prepared transactions and, from level 4, pending dead letters. One command
// both checks and seals, so no message can arrive in between and be lost.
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

// Mark sets a queue's delivery mark: messages up to Seq may have been delivered. A leader raises the mark before delivering past it.
//
// A leader that stops can lower the mark to its last actual delivery, by setting Term to its own term. Such a Mark is ignored if its log
// entry has a different term, since another leader may have delivered further messages in between.
type Mark struct {
	Queue ID
	Seq   uint64
	Term  uint64
}

// Level enables a cluster level (see broker/level) for all later entries of the group. Result.Count is the resulting
// level.
type Level struct{ Level uint64 }

// Renew moves a current or former queue of the group to the recovery epoch given by the Life field. It is appended to the surviving log
// after a forced recovery. Consumers may still hold messages that the recovery lost, so new messages get higher sequence numbers than any
// lost one. An acknowledgement for a lost message then cannot settle a new message.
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

// Interrupt requeues messages whose delivery ended through no fault of the consumer. Unlike Requeue, it never counts as a failed delivery,
// so it cannot push a message over the delivery limit. Result.Count is the number of requeued messages.
type Interrupt struct {
	Queue  ID
	Ranges []Range
}

func (Interrupt) command() {}

// Level returns the lowest level that supports the command.
func (Interrupt) Level() uint64 { return level.Fourth }

func (s *State) interrupt(c Interrupt) Result {
	s.level = max(s.level, c.Level())
	return s.on(c.Queue, func(q *Queue) (n uint64) {
		q.countsChanged = s.index
		exception := !q.settings.Quorum // a non-quorum queue computes failures as requeues minus interruptions, so record the interruption
		for _, r := range q.tx.unlocked(c.Ranges) {
			q.runsIn(r, func(c *chunk, i int, first, last uint64) { n += c.requeue(i, first, last, exception) })
			q.jobs.SetRunning(r.First, r.Last, false)
		}
		if n > 0 {
			s.touch(q)
		}
		return n
	})
}

// restoredExceptions returns the count to store in details.failed for messages restored from a backup. That is the number of failed
// deliveries in a quorum queue, and the number of requeues that were not failures in other queues (from level 4).
func (q *Queue) restoredExceptions(m moment, span *RestoreSpan) uint32 {
	switch {
	case q.settings.Quorum:
		return span.Failed
	case m.level >= level.Fourth:
		return span.Returned - min(span.Returned, span.Failed)
	}
	return 0
}
