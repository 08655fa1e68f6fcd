package control

import (
	"github.com/warrenmq/warren/broker/leader/internal/seqs"
	"github.com/warrenmq/warren/broker/queue"
)

// Fate is the outcome of a message.
type Fate uint8

// Each Fate except Unseen corresponds to a command in the log.
const (
	Acked Fate = iota + 1
	Rejected
	Requeued    // counted toward the delivery limit, except in a quorum queue
	Released    // logged like Requeued, but with a queue.Modify that keeps it from counting
	Failed      // requeued, and counted toward the delivery limit
	Interrupted // requeued, and never counted toward the delivery limit
	Expired
	Dropped      // removed by a length limit
	Skipped      // removed by a front end
	Deleted      // removed by an operator
	Moved        // moved by an operator
	DeadLettered // a pending dead letter is finished, so its source queue can remove it
	Unseen       // the delivery never reached a client
)

// Requeues reports whether the log command for f requeues the message.
func (f Fate) Requeues() bool {
	return f == Requeued || f == Released || f == Failed || f == Interrupted
}

// UnknownBytes stands in for the body size when this leader has not read the message.
const UnknownBytes = -1

// Settlement is a set of messages with the same queue and fate.
type Settlement struct {
	Queue   queue.ID
	Fate    Fate
	Outcome queue.Counter // set only for DeadLettered
	Ranges  []queue.Range
	Count   int
	Bytes   uint64 // the sum of the known body sizes
	unknown bool   // some body sizes are unknown
}

var settleKinds = map[Fate]queue.SettleKind{
	Acked: queue.Ack, Rejected: queue.Reject, Expired: queue.Expire, Dropped: queue.Drop,
	Skipped: queue.Skip, Deleted: queue.Delete, Moved: queue.Move,
}

// command returns the log command for s.
func (s *Settlement) command() queue.Command {
	bytes := s.Bytes
	if s.unknown {
		bytes = queue.UnknownBytes
	}
	switch s.Fate {
	case Acked: // the order of acks is irrelevant, and sorted ranges are applied faster
		s.Ranges = seqs.Merge(s.Ranges)
	case Requeued, Released, Failed:
		return queue.Requeue{Queue: s.Queue, Failed: s.Fate == Failed, Ranges: s.Ranges}
	case Interrupted:
		return queue.Interrupt{Queue: s.Queue, Ranges: s.Ranges}
	case DeadLettered:
		return queue.DropDeadLetters{Queue: s.Queue, As: s.Outcome, Ranges: s.Ranges}
	}
	kind, ok := settleKinds[s.Fate]
	if !ok {
		panic("leader: unknown settlement type")
	}
	return queue.Settle{Queue: s.Queue, Kind: kind, Ranges: s.Ranges, Bytes: bytes}
}
