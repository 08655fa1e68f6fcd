package group

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"syscall"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/internal/wait"
)

// A forced recovery can lose the commit of a segment although its file exists, and is the only copy of its messages. The recovery source
// commits such files again if it can. Every replica renames the other unlisted files instead of deleting them.

// keyOrphansKept is the stable store key for the last recovery epoch in which the replica has set its unlisted files aside.
var keyOrphansKept = []byte("OrphansKept")

// recommitSegments commits each intact file whose messages the state has as runs. The replica must be the only voter, so that its files
// are on a majority.
func (g *Group) recommitSegments(ctx context.Context) error {
	if g.host.files == nil {
		return nil
	}
	files := g.host.files.List(g.id)
	slices.SortFunc(files, func(a, b streamfile.ID) int {
		return cmp.Or(cmp.Compare(a.First, b.First), cmp.Compare(b.Last, a.Last))
	})
	bodiless := sync.OnceValues(func() ([]queue.Command, error) { return g.settleBodiless(ctx) })
	for _, id := range files {
		first := g.nextToArchive(id.Queue)
		if first == 0 || first > id.First {
			continue
		}
		err := g.host.files.Verify(id, func(int) error { return ctx.Err() })
		if err == nil && first < id.First {
			if err := g.clearBefore(ctx, id, first, bodiless); err != nil {
				return err
			}
		}
		if err == nil && g.nextToArchive(id.Queue) == id.First {
			err = g.recommit(ctx, id)
		}
		if err != nil && !isDamage(err) {
			return err
		}
	}
	return nil
}

// clearBefore removes or archives a stream's runs from first up to a file.
func (g *Group) clearBefore(ctx context.Context, id streamfile.ID, first uint64, bodiless func() ([]queue.Command, error)) error {
	commands, err := bodiless()
	if err != nil {
		return err
	}
	if err := g.settleWithin(ctx, commands, id.Queue, queue.Range{First: first, Last: id.First - 1}); err != nil {
		return err
	}
	return g.archiveBefore(ctx, id)
}

// nextToArchive returns the sequence number at which a stream's next segment would begin, or 0 if it cannot have one.
func (g *Group) nextToArchive(stream queue.ID) (seq uint64) {
	g.Locked(func(s *queue.State) {
		if q := s.Queue(stream); q != nil && s.Level() >= level.Fourth {
			seq = firstInLog(q)
		}
	})
	return seq
}

// settleWithin applies the part of the commands of settleBodiless that concerns one range of a stream. If the recovery has lost a Purge,
// the purged messages would otherwise keep all later files from being committed.
func (g *Group) settleWithin(ctx context.Context, commands []queue.Command, stream queue.ID, within queue.Range) error {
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
			g.logger.Warn("completing recovery: removing stream messages that are neither in the log nor in a usable segment file",
				"queue", stream, "first_offset", ranges[0].First-1, "last_offset", ranges[len(ranges)-1].Last-1)
			settle.Ranges = ranges
			return g.proposeAndWait(ctx, settle)
		}
	}
	return nil
}

// archiveBefore copies the runs that precede a file to new segments, because a segment can begin only at the stream's oldest run. Such runs
// remain if their own file is missing or corrupt, or if the recovery has lost their Purge.
func (g *Group) archiveBefore(ctx context.Context, id streamfile.ID) error {
	limits := &g.host.cfg.Streams.Limits
	for {
		var last uint64
		g.Locked(func(s *queue.State) { last = boundaryBefore(s.Queue(id.Queue), id, limits) })
		if last == 0 {
			return nil
		}
		pending, err := g.closeSegment(ctx, id.Queue, last)
		if err != nil || pending.Number == 0 || pending.Last >= id.First {
			return err
		}
		file, err := g.awaitCopy(ctx, &pending)
		if err != nil {
			g.logger.Warn("completing recovery: cannot copy earlier stream messages from the log, so a segment file is not used",
				"file", id.String(), "error", err)
			return ctx.Err()
		}
		err = g.proposeAndWait(ctx, queue.CommitSegment{Queue: id.Queue, Number: pending.Number, Size: file.Size, Checksum: file.Checksum})
		if err != nil {
			return err
		}
	}
}

// boundaryBefore returns the end of the stream's next segment before a file. It returns 0 if no run precedes the file, or if the stream
// ends too early to use the file.
func boundaryBefore(q *queue.Queue, id streamfile.ID, limits *SegmentLimits) (last uint64) {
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
func (g *Group) closeSegment(ctx context.Context, stream queue.ID, last uint64) (pending queue.Segment, err error) {
	if err := g.proposeAndWait(ctx, queue.CloseSegment{Queue: stream, Last: last}); err != nil {
		return pending, err
	}
	g.Locked(func(s *queue.State) {
		if q := s.Queue(stream); q != nil {
			pending, _ = q.PendingSegment()
		}
	})
	return pending, nil
}

// awaitCopy returns the file of a pending segment. It waits until the disk accepts the file, because giving up would drop the messages of
// later files.
func (g *Group) awaitCopy(ctx context.Context, pending *queue.Segment) (streamfile.ID, error) {
	for warned := false; ; warned = true {
		file, err := g.streams.writer.await(ctx, pending.Number)
		if !blocksCopy(err) {
			return file, err
		}
		if !warned {
			g.logger.Warn("forced recovery is waiting to write a stream segment file; free some disk space, lower the disk limit, or repair the disk",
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
func (g *Group) recommit(ctx context.Context, id streamfile.ID) error {
	gaps, messages, err := g.readGaps(ctx, id)
	if err != nil {
		return err
	}
	var removed []queue.Range
	var shared uint64
	g.Locked(func(s *queue.State) {
		if q := s.Queue(id.Queue); q != nil {
			removed, shared = compareWithFile(q, id, gaps)
		}
	})
	if shared != messages {
		return nil
	}
	if len(removed) > 0 { // the recovery has lost their removal too, and the segment's record must have the same gaps as its file
		g.logger.Warn("completing recovery: removing corrupt stream messages that the lost replicas had already removed",
			append([]any{"file", id.String()}, describeRanges(removed)...)...)
		if err := g.proposeAndWait(ctx, queue.Settle{Queue: id.Queue, Kind: queue.Corrupt, Ranges: removed}); err != nil {
			return err
		}
	}
	pending, err := g.closeSegment(ctx, id.Queue, id.Last)
	if err != nil || pending.First != id.First || pending.Last != id.Last {
		return err
	}
	g.logger.Info("completing recovery: using a stream segment file whose commit was lost", "file", id.String())
	return g.proposeAndWait(ctx, queue.CommitSegment{Queue: id.Queue, Number: pending.Number, Size: id.Size, Checksum: id.Checksum})
}

// readGaps returns the unused sequence numbers of a file, and the number of its messages.
func (g *Group) readGaps(ctx context.Context, id streamfile.ID) (gaps []queue.Range, messages uint64, err error) {
	var buffer queue.StreamBuffer
	space := make([]byte, 0, 2*copyBytes)
	for next := id.First; next <= id.Last && ctx.Err() == nil; {
		buffer.Reuse(space)
		if err := g.host.files.Read(id, next, &buffer, copyBytes); err != nil {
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

// keepOrphans sets the unlisted files aside, once per recovery epoch. The sweeper deletes nothing until it has succeeded.
func (s *sweeper) keepOrphans(ctx context.Context) error {
	g := s.group
	if g.epoch == 0 {
		return nil
	}
	kept, err := storedNumber(g.stable, keyOrphansKept)
	if err != nil || kept >= g.epoch {
		return err
	}
	files := g.host.files.List(g.id)
	if len(files) > 0 {
		if err := s.checkRecovered(ctx); err != nil {
			return err
		}
	}
	for _, id := range files {
		err := g.streams.change(func() error {
			listed := false
			g.Locked(func(state *queue.State) { listed = listsFile(state, id) })
			if listed {
				return nil
			}
			return g.host.setAside(id)
		})
		if err != nil {
			return err
		}
	}
	return g.streams.change(func() error { return g.stable.SetUint64(keyOrphansKept, g.epoch) })
}

// checkRecovered fails until the replica has caught up and, if it is the recovery source, has committed the files that it can use.
func (s *sweeper) checkRecovered(ctx context.Context) error {
	g := s.group
	by, err := storedNumber(g.stable, keySettledBy)
	if err != nil {
		return err
	}
	if by == lostSettled && g.host.cfg.Life(g.id).Heir == g.host.cfg.Self {
		return errBehind
	}
	return s.checkCaughtUp(ctx)
}

// keepStaleFiles sets the files of a removed replica aside if it never caught up with the last forced recovery. It cannot tell which of
// their messages the recovery lost.
func (h *Host) keepStaleFiles(group uint64) error {
	epoch, files := h.cfg.Life(group).Number, h.files.List(group)
	if epoch == 0 || len(files) == 0 {
		return nil
	}
	stable, err := h.cfg.Stable(group)
	if err != nil {
		return err
	}
	kept, err := storedNumber(stable, keyOrphansKept)
	for i := 0; err == nil && kept < epoch && i < len(files); i++ {
		err = h.setAside(files[i])
	}
	return err
}

func (h *Host) setAside(id streamfile.ID) error {
	name, err := h.files.SetAside(id)
	if name != "" {
		h.logger.Warn("stream segment file set aside after a forced recovery; it may hold lost messages, so delete it only if you do not need them",
			"group", id.Group, "file", name, "first_offset", id.First-1, "last_offset", id.Last-1)
	}
	return err
}
