package streamarchive

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/internal/backoff"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xmaps"
)

const (
	// maxCopies is the number of segment files that a node writes at the same time.
	maxCopies = 2
	// copyBytes is the amount of messages that a copy reads at a time.
	copyBytes = 256 << 10
	// spaceCheckBytes is the amount that a copy writes between two checks of the free disk space.
	spaceCheckBytes = 4 << 20
	// archiveRetry is the first delay after a failed step of archiving. The delay doubles up to archiveRetryMax.
	archiveRetry    = time.Second
	archiveRetryMax = 16 * time.Second
)

var (
	archiveBackoff = backoff.Exponential{First: archiveRetry, Limit: archiveRetryMax}

	errNotPending  = errors.New("the segment is no longer pending")
	errNoCopySpace = errors.New("not enough disk space")
	errLogRead     = errors.New("cannot read the messages from the log")
)

// segmentWriter copies each pending segment of a replica from the log to a file.
//
// It remembers its files only in memory, and writes them again after a restart. A failed read is never a reason to distrust the replica:
// while it replays its log, it can apply the closing of a segment whose messages were archived and compacted long ago.
type segmentWriter struct {
	archive *Archive
	wake    chan struct{}
	current atomic.Pointer[queue.Segment] // the segment that is being copied, or nil
	pacer   copyPacer

	mu      sync.Mutex
	results map[uint64]copyResult // of the last attempt for each pending segment, by number
	changed chan struct{}         // closed when a result is added; nil if there are no waiters
}

type copyResult struct {
	file streamfile.ID
	err  error
}

func (w *segmentWriter) run(ctx context.Context) {
	retryUntilDone(ctx, w.wake, func() bool { return w.writePending(ctx) })
}

// retryUntilDone calls step at once, and then whenever wake is signaled. It repeats a step that returns false, with a growing delay.
func retryUntilDone(ctx context.Context, wake <-chan struct{}, step func() (done bool)) {
	for pauses := archiveBackoff; ctx.Err() == nil; {
		var retry <-chan time.Time
		if step() {
			pauses.Reset()
		} else {
			retry = time.After(pauses.Next())
		}
		select {
		case <-ctx.Done():
		case <-wake:
		case <-retry:
		}
	}
}

// writePending makes one attempt for each pending segment without a file, oldest first. It reports whether all attempts succeeded.
func (w *segmentWriter) writePending(ctx context.Context) (done bool) {
	a := w.archive
	var pending []queue.Segment
	a.group.Locked(func(s *queue.State) { pending = s.PendingSegments() })
	w.mu.Lock()
	maps.DeleteFunc(w.results, func(number uint64, _ copyResult) bool {
		return !slices.ContainsFunc(pending, func(s queue.Segment) bool { return s.Number == number })
	})
	earlier := maps.Clone(w.results)
	w.mu.Unlock()
	done = true
	for _, segment := range pending {
		last := earlier[segment.Number]
		if a.node.Files.Has(last.file) {
			continue
		}
		file, err := w.write(ctx, &segment)
		if ctx.Err() != nil {
			return true
		}
		w.record(segment.Number, copyResult{file, err})
		wait.Signal(a.wanted)       // the segment may be committed by now, and a failed copy must then be fetched
		wait.Signal(a.sweeper.wake) // or it may be abandoned
		if err == nil || errors.Is(err, errNotPending) {
			continue
		}
		done = false
		if last.err == nil && !a.progress().AwaitsBodies {
			a.Logger.Warn("cannot write stream segment file; retrying", "queue", segment.Queue, "segment", segment.Number, "error", err)
		}
	}
	return done
}

func (w *segmentWriter) record(number uint64, r copyResult) {
	w.mu.Lock()
	defer w.mu.Unlock()
	xmaps.Put(&w.results, number, r)
	if w.changed != nil {
		close(w.changed)
		w.changed = nil
	}
}

// lacksSpace reports whether a pending segment could not be written for lack of disk space.
func (w *segmentWriter) lacksSpace() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range w.results {
		if errors.Is(r.err, errNoCopySpace) || log.NoSpace(r.err) {
			return true
		}
	}
	return false
}

// await returns the synced file of a pending segment, or the error of the last attempt to write it.
func (w *segmentWriter) await(ctx context.Context, number uint64) (streamfile.ID, error) {
	for {
		w.mu.Lock()
		r, attempted := w.results[number]
		if w.changed == nil {
			w.changed = make(chan struct{})
		}
		changed := w.changed
		w.mu.Unlock()
		if attempted && (r.err != nil || w.archive.node.Files.Has(r.file)) {
			return r.file, r.err
		}
		if attempted { // the file has turned out to be corrupt
			wait.Signal(w.wake)
		}
		select {
		case <-changed:
		case <-w.archive.Closed:
			return r.file, ErrStopped
		case <-ctx.Done():
			return r.file, context.Cause(ctx)
		}
	}
}

// write copies one segment. It continues if the segment is committed meanwhile, because the log usually still has the messages.
func (w *segmentWriter) write(ctx context.Context, segment *queue.Segment) (id streamfile.ID, err error) {
	a := w.archive
	runs := w.listRuns(segment)
	if len(runs) == 0 {
		return id, errNotPending
	}
	w.current.Store(segment)
	defer w.current.Store(nil)
	if !wait.Send(ctx, a.node.copying, struct{}{}) {
		return id, context.Cause(ctx)
	}
	defer func() { <-a.node.copying }()
	if err := w.check(segment, 0); err != nil {
		return id, err
	}
	file, err := a.node.Files.CreateFor(a.ID, segment)
	if err != nil {
		return id, err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	if err := w.copyRuns(ctx, segment, runs, file); err != nil {
		if _, pending := w.status(segment); !pending {
			return id, errNotPending
		}
		return id, err
	}
	var written queue.Segment
	err = a.change(func() (err error) {
		written, err = file.Finish()
		return err
	})
	if err != nil {
		return id, err
	}
	if written.Last != segment.Last {
		return id, errors.New("the segment ends inside a sub-batch")
	}
	return streamfile.IDOf(a.ID, &written), nil
}

// listRuns returns the runs of a segment, or nil if it is no longer pending.
func (w *segmentWriter) listRuns(segment *queue.Segment) (runs []queue.StreamRun) {
	const perLock = 4096
	for next, pending := segment.First, true; next <= segment.Last; {
		w.archive.group.Locked(func(s *queue.State) {
			pending = isPending(s, segment)
			if !pending {
				return
			}
			for run := range s.Queue(segment.Queue).Runs(next) {
				runs, next = append(runs, run), run.Next()
				if next > segment.Last || len(runs)%perLock == 0 {
					return
				}
			}
		})
		if !pending {
			return nil
		}
	}
	return runs
}

func isPending(s *queue.State, segment *queue.Segment) bool {
	q := s.Queue(segment.Queue)
	if q == nil {
		return false
	}
	pending, _ := q.PendingSegment()
	return pending.Number == segment.Number
}

// status reports whether the replica still needs a segment's file, and whether the segment is still pending.
func (w *segmentWriter) status(segment *queue.Segment) (needed, pending bool) {
	var committed queue.Segment
	w.archive.group.Locked(func(s *queue.State) {
		committed, needed = s.Segment(segment.Number)
		pending = isPending(s, segment)
	})
	return pending || (needed && !committed.Offloaded && !w.archive.node.Files.Has(streamfile.IDOf(w.archive.ID, &committed))), pending
}

// check fails if the copy is no longer needed, or if the rest of it would leave too little disk space.
func (w *segmentWriter) check(segment *queue.Segment, copied int64) error {
	if needed, _ := w.status(segment); !needed {
		return errNotPending
	}
	rest, spare := max(int64(segment.Bytes)-copied, 0), int64(w.archive.node.cfg.Storage.Limits.Bytes)
	return checkFileSpace(w.archive, segment.Queue, true, rest, spare)
}

// checkFileSpace fails if there is no space for more bytes of a stream's file. A file that tiering needs may use space below the disk
// limit, because only its upload can end the alarm. Any other file frees no space, so it must leave the spare bytes above the limit.
func checkFileSpace(a *Archive, id queue.ID, forUpload bool, bytes, spare int64) error {
	a.group.Locked(func(s *queue.State) {
		forUpload = forUpload && s.Queue(id) != nil && s.Queue(id).Settings().Local.Set()
	})
	check := a.node.cfg.Storage.CheckSpace
	if tiering := a.node.cfg.Storage.CheckTieringSpace; forUpload && tiering != nil {
		check, spare = tiering, 0
	}
	if err := check(bytes + spare); err != nil {
		return fmt.Errorf("%w: %w", errNoCopySpace, err)
	}
	return nil
}

func (w *segmentWriter) copyRuns(ctx context.Context, segment *queue.Segment, runs []queue.StreamRun, file *streamfile.Writer) error {
	a := w.archive
	memory := a.node.cfg.Storage.Memory.Account(budget.Reading, "")
	defer memory.Close()
	buffer := logBuffer(ctx, memory)
	space := make([]byte, 0, 2*copyBytes)
	var copied, paced, checked int64
	for _, run := range runs {
		file.SkipTo(run.First)
		for run.Count > 0 {
			n, err := a.readRunOnce(run, &buffer, space)
			if err != nil {
				return fmt.Errorf("%w: %w", errLogRead, err)
			}
			for i := range buffer.Chunks {
				c, add := &buffer.Chunks[i], file.Append
				if c.Next() < run.Next() {
					add = file.AppendPart
				}
				if err := add(c); err != nil {
					return err
				}
				copied += int64(len(c.Data))
			}
			run = run.From(run.First + uint64(n))
			if copied-paced >= copyBytes {
				memory.Set(0)
				if !w.pacer.wait(ctx, a, copied-paced) {
					return context.Cause(ctx)
				}
				paced = copied
			}
			if copied-checked >= spaceCheckBytes {
				if err := w.check(segment, copied); err != nil {
					return err
				}
				checked = copied
			}
		}
	}
	return ctx.Err()
}

// logBuffer returns a buffer for reading runs. Small reads do not wait for memory, because archiving is what frees the memory of runs.
func logBuffer(ctx context.Context, memory *budget.Account) queue.StreamBuffer {
	return queue.StreamBuffer{Reserve: func(bytes int) error {
		if bytes <= 4*copyBytes {
			return nil
		}
		return memory.Acquire(ctx, int64(bytes))
	}}
}

// readRunOnce is like Group.ReadRun, but first empties the buffer, and may overwrite space. It reads a large run that makes up most of
// its entry directly into space. That saves an allocation, and leaves the log's cache to the consumers.
func (a *Archive) readRunOnce(run queue.StreamRun, into *queue.StreamBuffer, space []byte) (uint32, error) {
	const leastBytes = 16 << 10 // smaller entries are cheaper to read together
	into.Reuse(space)
	if size := int(run.Bytes); size >= leastBytes && size <= cap(space) {
		if batch, ok := a.Entries.PayloadInto(run.Ref.Index, space[:min(2*size, cap(space))]); ok {
			chunk, err := queue.ReadChunk(batch, run.Ref.Ordinal, run.First, run.Count, len(batch))
			if err != nil {
				return 0, fmt.Errorf("read entry %d: %w", run.Ref.Index, err)
			}
			chunk.At = run.At
			into.Chunks = append(into.Chunks, chunk)
			return min(run.Count, uint32(chunk.Next()-run.First)), nil
		}
	}
	return a.group.ReadRun(run.Ref, run.First, run.Count, run.At, into, copyBytes)
}

// copyPacer limits the rate of a replica's copies. Each byte that the group applies earns two bytes of copying, so the copies keep up with
// publishers at any rate. Only a backlog is limited to Limits.Rate.
type copyPacer struct {
	applied int64 // the group's applied bytes at the last call
	credit  int64
}

// wait accounts for copied bytes, and sleeps if they exceed the credit. It returns false if ctx has ended.
func (p *copyPacer) wait(ctx context.Context, a *Archive, bytes int64) bool {
	limits, applied := &a.node.cfg.Storage.Limits, a.group.AppliedBytes()
	p.credit = min(p.credit+2*(applied-p.applied), int64(limits.Bytes)) - bytes
	p.applied = applied
	if p.credit >= 0 {
		return ctx.Err() == nil
	}
	seconds := float64(-p.credit) * maxCopies / float64(limits.Rate)
	p.credit = 0
	return wait.Sleep(ctx, time.Duration(seconds*float64(time.Second)))
}
