package control

import (
	"cmp"
	"sync"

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

// PieceMessages is the maximum number of messages that one command requeues. It bounds a replica's memory use and lock time, because the
// replica decodes a whole entry at once and applies it under the state lock.
const PieceMessages = 8192

// Proposer appends entries to a log. See leader.Log.
type Proposer interface {
	Propose(batch []byte, done func([]queue.Result, error))
}

// Propose appends the entry to the log, and calls done once, with one result for each of its Commands.
//
// A large requeue is split. Its last piece stays in the entry, and the others go first, each in an entry of its own. The
// messages become ready only after done is called, so consumers see one requeue. If the leader changes between two pieces,
// the edge resends the whole requeue, and the next leader skips the messages whose requeue count has already increased.
func (e Entry) Propose(log Proposer, withReasons bool, done func([]queue.Result, error)) {
	commands := e.Commands(withReasons)
	for i, s := range e.Settlements {
		// A modification must be in the same entry as its requeue, so an entry with modifications is never split.
		if !s.Fate.Requeues() || s.Count <= PieceMessages || len(e.Modifies) > 0 {
			continue
		}
		earlier := &pieceResults{index: i, done: done}
		commands[i], done = s.proposePieces(log, withReasons, earlier.add), earlier.finish
	}
	log.Propose(queue.EncodeCommands(commands...), done)
}

// proposePieces proposes all pieces of a requeue except the last one, which it returns.
func (s Settlement) proposePieces(log Proposer, withReasons bool, done func([]queue.Result, error)) queue.Command {
	piece := Settlement{Queue: s.Queue, Fate: s.Fate}
	command := func() queue.Command { return Entry{Settlements: []Settlement{piece}}.Commands(withReasons)[0] }
	for seq := range seqs.All(s.Ranges) {
		if piece.Count == PieceMessages {
			log.Propose(queue.EncodeCommands(command()), done)
			piece.Ranges, piece.Count = piece.Ranges[:0], 0
		}
		piece.Ranges = seqs.Append(piece.Ranges, seq)
		piece.Count++
	}
	return command()
}

// pieceResults adds the results of a requeue's earlier pieces to the result of its last piece.
type pieceResults struct {
	index int // the position of the last piece among the commands of its entry
	done  func([]queue.Result, error)

	mu    sync.Mutex // callbacks can overlap: a stopping log may fail an entry while it reports the results of earlier entries
	count uint64
	err   error
}

func (r *pieceResults) add(answers []queue.Result, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil {
		r.err = err
		return
	}
	r.count += answers[0].Count
}

func (r *pieceResults) finish(answers []queue.Result, err error) {
	r.mu.Lock()
	err = cmp.Or(r.err, err)
	if err == nil {
		answers[r.index].Count += r.count
	}
	r.mu.Unlock()
	r.done(answers, err)
}
