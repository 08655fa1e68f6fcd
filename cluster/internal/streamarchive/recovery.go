package streamarchive

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"math"
	"slices"
	"sync"
	"syscall"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/dataloss"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/internal/wait"
)

// A forced recovery can lose the commit of a segment although its file exists, and is the only copy of its messages. The recovery source
// commits such files again if it can. The sweepers set the other unlisted files aside.

// Recommit commits each intact file whose messages the state has as runs. The replica must be the only voter, so that its files
// are on a majority. settleBodiless returns the commands that remove the messages whose bodies are gone from the log.
func (a *Archive) Recommit(ctx context.Context, settleBodiless func(context.Context) ([]queue.Command, error)) error {
	if a.node.Files == nil {
		return nil
	}
	files := a.node.Files.List(a.ID)
	slices.SortFunc(files, func(a, b streamfile.ID) int {
		return cmp.Or(cmp.Compare(a.First, b.First), cmp.Compare(b.Last, a.Last))
	})
	bodiless := sync.OnceValues(func() ([]queue.Command, error) { return settleBodiless(ctx) })
	for _, id := range files {
		first := a.nextToArchive(id.Queue)
		if first == 0 || first > id.First {
			continue
		}
		_, err := a.node.Files.Recheck(id, func(int) error { return ctx.Err() })
		if err == nil && first < id.First {
			if err := a.clearBefore(ctx, id, first, bodiless); err != nil {
				return err
			}
		}
		if err == nil && a.nextToArchive(id.Queue) == id.First {
			err = a.recommit(ctx, id)
		}
		if err != nil && (!streamfile.IsCorruptOrMissing(err) || errors.Is(err, fs.ErrPermission)) { // an operator can correct permissions
			return err
		}
	}
	return nil
}

// clearBefore removes or archives a stream's runs from first up to a file.
func (a *Archive) clearBefore(ctx context.Context, id streamfile.ID, first uint64, bodiless func() ([]queue.Command, error)) error {
	commands, err := bodiless()
	if err != nil {
		return err
	}
	if err := a.settleWithin(ctx, commands, id.Queue, queue.Range{First: first, Last: id.First - 1}); err != nil {
		return err
	}
	return a.archiveBefore(ctx, id)
}

// nextToArchive returns the sequence number at which a stream's next segment would begin, or 0 if it cannot have one.
func (a *Archive) nextToArchive(stream queue.ID) (seq uint64) {
	a.group.Locked(func(s *queue.State) {
		if q := s.Queue(stream); q != nil && s.Level() >= level.Fourth {
			seq = firstInLog(q)
		}
	})
	return seq
}

// settleWithin applies the part of the commands of settleBodiless that concerns one range of a stream. If the recovery has lost a Purge,
// the purged messages would otherwise keep all later files from being committed.
func (a *Archive) settleWithin(ctx context.Context, commands []queue.Command, stream queue.ID, within queue.Range) error {
	for _, command := range commands {
		settle, ok := command.(queue.Settle)
		if !ok || settle.Queue != stream {
			continue
		}
		var ranges []queue.Range
		for _, r := range settle.Ranges {
			if r.First <= within.Last && r.Last >= within.First {
				ranges = append(ranges, queue.Range{First: max(r.First, within.First), Last: min(r.Last, within.Last)})
			}
		}
		if len(ranges) > 0 {
			a.Logger.Warn("completing recovery: removing stream messages that are neither in the log nor in a usable segment file",
				"queue", stream, "first_offset", ranges[0].First-1, "last_offset", ranges[len(ranges)-1].Last-1)
			settle.Ranges = ranges
			return a.proposeAndWait(ctx, settle)
		}
	}
	return nil
}

// archiveBefore copies the runs that precede a file to new segments, because a segment can begin only at the stream's oldest run. Such runs
// remain if their own file is missing or corrupt, or if the recovery has lost their Purge.
func (a *Archive) archiveBefore(ctx context.Context, id streamfile.ID) error {
	limits := &a.node.cfg.Storage.Limits
	for {
		var last uint64
		a.group.Locked(func(s *queue.State) { last = boundaryBefore(s.Queue(id.Queue), id, limits) })
		if last == 0 {
			return nil
		}
		pending, err := a.closeSegment(ctx, id.Queue, last)
		if err != nil || pending.Number == 0 || pending.Last >= id.First {
			return err
		}
		file, err := a.awaitCopy(ctx, &pending)
		if err != nil {
			a.Logger.Warn("completing recovery: cannot copy earlier stream messages from the log, so a segment file is not used",
				"file", id.String(), "error", err)
			return ctx.Err()
		}
		err = a.proposeAndWait(ctx, queue.CommitSegment{Queue: id.Queue, Number: pending.Number, Size: file.Size, Checksum: file.Checksum})
		if err != nil {
			return err
		}
	}
}

// boundaryBefore returns the end of the stream's next segment before a file. It returns 0 if no run precedes the file, or if the stream
// ends too early to use the file.
func boundaryBefore(q *queue.Queue, id streamfile.ID, limits *Limits) (last uint64) {
	if q == nil || q.MessagesFrom(id.Last) == 0 {
		return 0
	}
	first, bytes, runs := firstInLog(q), uint64(0), 0
	for run := range q.Runs(0) {
		if run.Next() > id.First || run.Next()-first > math.MaxUint32 || bytes >= limits.Bytes || runs >= limits.Runs {
			break
		}
		last, bytes, runs = run.Next()-1, bytes+uint64(run.Bytes), runs+1
	}
	return last
}

// closeSegment proposes a segment, and returns the stream's pending segment. That can be an earlier one, or the zero value.
func (a *Archive) closeSegment(ctx context.Context, stream queue.ID, last uint64) (pending queue.Segment, err error) {
	if err := a.proposeAndWait(ctx, queue.CloseSegment{Queue: stream, Last: last}); err != nil {
		return pending, err
	}
	a.group.Locked(func(s *queue.State) {
		if q := s.Queue(stream); q != nil {
			pending, _ = q.PendingSegment()
		}
	})
	return pending, nil
}

// awaitCopy returns the file of a pending segment. It waits until the disk accepts the file, because giving up would drop the messages of
// later files.
func (a *Archive) awaitCopy(ctx context.Context, pending *queue.Segment) (streamfile.ID, error) {
	for warned := false; ; warned = true {
		file, err := a.writer.await(ctx, pending.Number)
		if !blocksCopy(err) {
			return file, err
		}
		if !warned {
			a.Logger.Warn("forced recovery is waiting to write a stream segment file; free some disk space, lower the disk limit, or repair the disk",
				"queue", pending.Queue, "error", err)
		}
		if !wait.Sleep(ctx, archiveRetry) {
			return file, context.Cause(ctx)
		}
	}
}

// blocksCopy reports whether a copy failed for a reason that an operator can remove, as opposed to unreadable messages.
func blocksCopy(err error) bool {
	_, fromSystem := errors.AsType[syscall.Errno](err)
	return errors.Is(err, errNoCopySpace) || log.NoDescriptor(err) || (fromSystem && !errors.Is(err, errLogRead))
}

// recommit closes and commits the segment of a file. It does nothing if the state lacks some of the file's messages.
func (a *Archive) recommit(ctx context.Context, id streamfile.ID) error {
	gaps, messages, err := a.readGaps(ctx, id)
	if err != nil {
		return err
	}
	var removed []queue.Range
	var shared uint64
	a.group.Locked(func(s *queue.State) {
		if q := s.Queue(id.Queue); q != nil {
			removed, shared = compareWithFile(q, id, gaps)
		}
	})
	if shared != messages {
		return nil
	}
	if len(removed) > 0 { // the recovery has lost their removal too, and the segment's record must have the same gaps as its file
		a.Logger.Warn("completing recovery: removing corrupt stream messages that the lost replicas had already removed",
			append([]any{"file", id.String()}, dataloss.DescribeRanges(removed)...)...)
		if err := a.proposeAndWait(ctx, queue.Settle{Queue: id.Queue, Kind: queue.Corrupt, Ranges: removed}); err != nil {
			return err
		}
	}
	pending, err := a.closeSegment(ctx, id.Queue, id.Last)
	if err != nil || pending.First != id.First || pending.Last != id.Last {
		return err
	}
	a.Logger.Info("completing recovery: using a stream segment file whose commit was lost", "file", id.String())
	return a.proposeAndWait(ctx, queue.CommitSegment{Queue: id.Queue, Number: pending.Number, Size: id.Size, Checksum: id.Checksum})
}

// readGaps returns the unused sequence numbers of a file, and the number of its messages.
func (a *Archive) readGaps(ctx context.Context, id streamfile.ID) (gaps []queue.Range, messages uint64, err error) {
	var buffer queue.StreamBuffer
	space := make([]byte, 0, 2*copyBytes)
	for next := id.First; next <= id.Last && ctx.Err() == nil; {
		buffer.Reuse(space)
		if err := a.node.Files.Read(id, next, &buffer, copyBytes); err != nil {
			return nil, 0, err
		}
		for _, c := range buffer.Chunks {
			if c.First > next {
				gaps = append(gaps, queue.Range{First: next, Last: c.First - 1})
			}
			next, messages = c.Next(), messages+uint64(c.Count)
		}
	}
	return gaps, messages, ctx.Err()
}

// compareWithFile returns the gaps of a file in which the stream has messages, and the number of messages that both have.
func compareWithFile(q *queue.Queue, id streamfile.ID, gaps []queue.Range) (occupied []queue.Range, shared uint64) {
	shared = q.MessagesFrom(id.First) - q.MessagesFrom(id.Last+1)
	for _, gap := range gaps {
		it, ok := q.After(gap.First - 1)
		if ok && it.Seq <= gap.Last {
			occupied, shared = append(occupied, gap), shared-(q.MessagesFrom(gap.First)-q.MessagesFrom(gap.Last+1))
		}
	}
	return occupied, shared
}

// firstInLog returns the sequence number of a stream's oldest message that is not in a segment, or 0.
func firstInLog(q *queue.Queue) uint64 {
	for run := range q.Runs(0) {
		return run.First
	}
	return 0
}
