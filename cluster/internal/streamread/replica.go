package streamread

import (
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/broker/queue"
)

// Replica is this node's replica of a queue group. See group.Group for the meaning of its methods.
type Replica interface {
	ReadStream(id queue.ID, from uint64, into *queue.StreamBuffer, maxBytes int) error
	SeekStream(id queue.ID, t time.Time) (uint64, error)
	AwaitStream(ctx context.Context, id queue.ID, seq uint64) error
	LearnCommit(ctx context.Context, term, index uint64) error
	Locked(func(*queue.State))
	Lives() bool // whether the replica belongs to its group's latest recovery epoch
}

var (
	errNoReplica = errors.New("the node has no replica of the stream")
	errBehind    = errors.New("the replica does not have the messages yet")
)

// endOf returns the sequence number after the replica's last message, or 0 if the replica does not have the stream.
func endOf(r Replica, id queue.ID) (next uint64) {
	r.Locked(func(s *queue.State) {
		if q := s.Queue(id); q != nil {
			next = q.NextSeq()
		}
	})
	return next
}

// lastChunkOf returns the first sequence number of the replica's newest chunk, or 0.
func lastChunkOf(r Replica, id queue.ID) (seq uint64) {
	r.Locked(func(s *queue.State) {
		if q := s.Queue(id); q != nil {
			_, seq, _ = q.Bounds()
		}
	})
	return seq
}

// removedBetween tells how much of a jump in the sequence numbers is due to retention.
func removedBetween(r Replica, id queue.ID, from, to uint64) (messages uint64) {
	if to <= from {
		return 0
	}
	r.Locked(func(s *queue.State) { messages = s.RemovedBetween(id, from, to) })
	return messages
}

const (
	// largeBytes is the message size above which memory is reserved before the read. The log reserves memory only after it has read a message.
	largeBytes = 256 << 10
	// largeRunBytes is the size from which a run may hide a large message or sub-batch behind a small average. Edges close a
	// batch at largeBytes, so small messages alone do not reach it.
	largeRunBytes = 2 * largeBytes
)

// estimateSize returns the size of the entry that holds seq, or of the first entry if seq was removed. That is the average body size in
// its run, or the size of a large run in the log. It returns 0 in a gap, and for an offloaded entry, which must not take memory
// before it has been fetched.
func estimateSize(r Replica, id queue.ID, seq uint64) (bytes int) {
	r.Locked(func(s *queue.State) {
		q := s.Queue(id)
		if q == nil {
			return
		}
		seq = max(seq, q.First())
		messages, average := q.RunAt(seq)
		segment, archived := q.SegmentFrom(seq)
		if segment.Offloaded {
			return
		}
		bytes = average
		if total := messages * average; !archived && average <= largeBytes && total >= largeRunBytes {
			bytes = total
		}
	})
	return bytes
}

// readLocal reads from this node's replica, and returns the position of the next read, which is above from. It appends no chunk if
// retention has removed the remaining messages, or a forced recovery has skipped their sequence numbers.
func (s *Streams) readLocal(group uint64, id queue.ID, from uint64, into *queue.StreamBuffer, maxBytes int, memory *readMemory) (next uint64, err error) {
	r, err := s.replica(group)
	if err != nil {
		return 0, err
	}
	if size := estimateSize(r, id, from); size > largeBytes {
		if err := memory.reserveTotal(size); err != nil {
			return 0, err
		}
	}
	before := len(into.Chunks)
	for {
		err := r.ReadStream(id, from, into, maxBytes)
		switch n := len(into.Chunks); {
		case n > before: // if a later chunk has failed, the next read reports that
			into.Removed = removedBetween(r, id, from, into.Chunks[before].First)
			if into.Whole {
				into.LastChunk = lastChunkOf(r, id)
			}
			return into.Chunks[n-1].Next(), nil
		case err != nil:
			return 0, err
		case next > from:
			into.Removed = removedBetween(r, id, from, next)
			return next, nil
		}
		// Only a read that starts after this lookup proves that there is no message below next.
		next = endOf(r, id)
		if next <= from {
			return 0, errBehind
		}
	}
}

// earliestAt returns a lower bound for the result of a search by time. It reads no file.
func (s *Streams) earliestAt(group uint64, id queue.ID, t time.Time) (seq uint64) {
	if r, err := s.replica(group); err == nil {
		r.Locked(func(s *queue.State) {
			if q := s.Queue(id); q != nil {
				seq = q.Since(t)
			}
		})
	}
	return seq
}

// seekLocal returns the first sequence number that was appended at or after t. The replica must have all messages below end.
func (s *Streams) seekLocal(group uint64, id queue.ID, t time.Time, end uint64) (uint64, error) {
	r, err := s.replica(group)
	if err != nil {
		return 0, err
	}
	if endOf(r, id) < end {
		return 0, errBehind
	}
	return r.SeekStream(id, t)
}
