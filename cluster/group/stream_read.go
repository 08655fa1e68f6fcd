package group

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamarchive"
	"github.com/warrenmq/warren/internal/wait"
)

var (
	// ErrCannotServe means that this replica cannot read the stream now, but another replica may. A file or a log entry is missing or
	// corrupt, or the replica is closed, halted or stale. It also wraps the errors of package objectcache, because reads do not wait
	// for the object store.
	ErrCannotServe = errors.New("this replica cannot serve the stream")
	// ErrNoStream means that this replica's state has no such stream. The stream was deleted, or the replica has yet to apply its creation.
	ErrNoStream = errors.New("this replica has no such stream")
)

const (
	// runsPerLock is the number of runs that a read lists before it releases the state lock.
	runsPerLock = 128
	// chunkOverhead is the memory of a queue.StreamChunk. It counts toward the size of a read, because it can exceed that of a message.
	chunkOverhead = 80
)

// ReadStream appends about maxBytes of a stream to into, starting at the first message at or after a sequence number. It appends at least
// one entry, unless this replica has applied none there. The first chunk starts before from only with into.Whole, or if from is
// inside a sub-batch.
//
// ReadStream works on any replica, and may be called concurrently. If it fails, it has appended nothing. The error is ErrCannotServe,
// ErrNoStream or an error of into.Reserve.
func (g *Group) ReadStream(id queue.ID, from uint64, into *queue.StreamBuffer, maxBytes int) error {
	r := streamRead{group: g, id: id, into: into, next: from, left: max(maxBytes, 1), had: len(into.Chunks)}
	if reserve := into.Reserve; reserve != nil {
		defer func() { into.Reserve = reserve }()
		into.Reserve = func(bytes int) error {
			if err := reserve(bytes); err != nil {
				return reserveError{err}
			}
			return nil
		}
	}
	err := r.read()
	if closed := g.checkServes(); closed != nil { // check after the read, because a closed replica's log may have been replaced meanwhile
		into.Chunks = into.Chunks[:r.had]
		return closed
	}
	if r.appended() {
		return nil // if there was an error, the next read reports it
	}
	if refused, ok := errors.AsType[reserveError](err); ok {
		return refused.error
	}
	return err
}

// reserveError marks an error of StreamBuffer.Reserve, which says nothing about the replica.
type reserveError struct{ error }

// streamRead is one call of ReadStream.
type streamRead struct {
	group *Group
	id    queue.ID
	into  *queue.StreamBuffer
	had   int    // number of chunks before the call
	next  uint64 // the sequence number to read next
	left  int    // bytes that may still be appended
}

func (r *streamRead) appended() bool { return len(r.into.Chunks) > r.had }

func (r *streamRead) read() error {
	var space [runsPerLock]queue.StreamRun
	var failedAt queue.Ref
	var failure error
	for r.left > 0 {
		segment, runs, err := r.locate(space[:0])
		if err != nil || (segment.Number == 0 && len(runs) == 0) {
			return err
		}
		at := segment.Ref(segment.First)
		if len(runs) > 0 {
			at = runs[0].Ref
		}
		// The state is not locked during a read, so the messages may have been archived or removed. That explains a failure only if the
		// state has changed.
		if failure != nil && at == failedAt {
			return r.group.cannotServe(failure)
		}
		switch {
		case len(runs) == 0:
			err = r.group.archive.Read(&segment, max(r.next, segment.First), r.into, r.left)
		case r.into.Whole:
			err = r.readWholeRuns(runs)
		default:
			err = r.readRuns(runs)
		}
		_, refused := errors.AsType[reserveError](err)
		if refused || (err != nil && r.appended()) || (err == nil && len(runs) < runsPerLock) {
			return err
		}
		failedAt, failure = at, err
	}
	return nil
}

// locate returns either the segment or the runs that hold the next messages, or neither if the read ends here.
func (r *streamRead) locate(runs []queue.StreamRun) (queue.Segment, []queue.StreamRun, error) {
	f := r.group.fsm
	f.mu.Lock()
	defer f.mu.Unlock()
	q, err := r.group.streamLocked(r.id)
	if err != nil {
		return queue.Segment{}, nil, err
	}
	if r.appended() && r.next < q.First() { // retention has overtaken this read; readers count such a gap only at the start of a read
		return queue.Segment{}, nil, nil
	}
	if segment, archived := q.SegmentFrom(r.next); archived {
		return segment, nil, nil
	}
	if f.last < f.awaited.omittedUntil {
		return queue.Segment{}, nil, r.group.cannotServe(streamarchive.ErrBehind)
	}
	left := r.left
	for run := range q.Runs(r.next) {
		if !r.into.Whole || run.Bytes > maxRereadBytes {
			run = run.From(r.next)
		}
		runs = append(runs, run)
		left -= int(run.Bytes) + chunkOverhead
		if left <= 0 || len(runs) == runsPerLock {
			break
		}
	}
	return queue.Segment{}, runs, nil
}

func (r *streamRead) readRuns(runs []queue.StreamRun) error {
	for _, run := range runs {
		for run.Count > 0 {
			if r.appended() && int(run.Bytes/run.Count) >= r.left {
				r.left = 0
				return nil
			}
			before := len(r.into.Chunks)
			n, err := r.group.readRun(run.Ref, run.First, run.Count, run.At, r.into, r.left)
			if err != nil {
				return err
			}
			for _, c := range r.into.Chunks[before:] {
				r.left -= len(c.Data) + chunkOverhead
			}
			r.next = run.First + uint64(n)
			run = run.From(r.next)
		}
	}
	return nil
}

// SeekStream returns the sequence number of a stream's first message that was appended at or after t. If this replica has none, it returns
// the number of the next message. The error is ErrCannotServe or ErrNoStream.
func (g *Group) SeekStream(id queue.ID, t time.Time) (uint64, error) {
	var failedAt uint64
	var failure error
	for {
		seq, segment, err := g.locateTime(id, t)
		switch {
		case err != nil:
			return 0, err
		case segment.Number == 0 || !time.Unix(0, segment.Oldest).Before(t):
			return seq, g.checkServes()
		case segment.Number == failedAt: // retention has not removed the file
			return 0, g.cannotServe(failure)
		}
		seq, found, err := g.archive.SeekTime(&segment, t.UnixNano())
		if found {
			return seq, g.checkServes()
		}
		if err == nil {
			err = fmt.Errorf("segment %d ends before the time that its record states", segment.Number)
		}
		failedAt, failure = segment.Number, err
	}
}

// locateTime returns the first message at or after t. If that message is in a segment, it returns the segment and its first message.
func (g *Group) locateTime(id queue.ID, t time.Time) (seq uint64, segment queue.Segment, err error) {
	g.fsm.mu.Lock()
	defer g.fsm.mu.Unlock()
	q, err := g.streamLocked(id)
	if err != nil {
		return 0, segment, err
	}
	seq = q.Since(t)
	segment, _ = q.SegmentFrom(seq)
	return seq, segment, nil
}

// AwaitStream returns when this replica has applied a message of the stream at or after a sequence number. Retention may have removed that
// message already. The error is ErrCannotServe, ErrNoStream or the cause of ctx's end.
func (g *Group) AwaitStream(ctx context.Context, id queue.ID, seq uint64) error {
	for {
		var changed <-chan struct{}
		g.fsm.mu.Lock()
		q, err := g.streamLocked(id)
		if err == nil && q.NextSeq() <= seq {
			changed = g.fsm.streams.NextChange(id)
		}
		g.fsm.mu.Unlock()
		if changed == nil {
			return err
		}
		select {
		case <-changed:
		case <-g.closed:
			return g.cannotServe(errReplicaStopped)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// streamLocked finds a stream. The caller holds the state lock.
func (g *Group) streamLocked(id queue.ID) (*queue.Queue, error) {
	if g.fsm.halted != nil {
		return nil, g.cannotServe(g.fsm.halted)
	}
	q := g.fsm.state.Queue(id)
	if q == nil {
		return nil, ErrNoStream
	}
	return q, nil
}

// checkServes fails if the replica is closed, or if a forced recovery has made its messages invalid.
func (g *Group) checkServes() error {
	if wait.Closed(g.closed) {
		return g.cannotServe(errReplicaStopped)
	}
	if !g.Lives() {
		return g.cannotServe(errStaleEpoch)
	}
	return nil
}

func (g *Group) cannotServe(cause error) error {
	return fmt.Errorf("group %d: %w: %w", g.id, ErrCannotServe, cause)
}

// A follower learns that an entry is committed only with the next append, or after Raft's CommitTimeout. A consumer at the end of a stream
// cannot wait that long. The leader therefore sends the commit index to the consumer's node (leader.StreamStatus), which passes it to its
// replica.

// CommitIndex returns the commit index, or 0 if the given term has ended. A leader has committed a barrier before it serves, so the entry
// at that index belongs to the leader's term.
func (g *Group) CommitIndex(term uint64) uint64 {
	index := g.raft.CommitIndex()
	if g.raft.CurrentTerm() != term { // checked last, because Raft changes its term before it accepts another leader's commit index
		return 0
	}
	return index
}

// LearnCommit passes this replica a result of the leader's CommitIndex. See peer.Transport.LearnCommit.
func (g *Group) LearnCommit(ctx context.Context, term, index uint64) error {
	return g.transport.LearnCommit(ctx, term, index)
}
