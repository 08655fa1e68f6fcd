package streamarchive

import (
	"cmp"
	"context"
	"errors"
	"math/bits"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/dataloss"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/internal/health"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// lossesAtOnce is the number of segments whose loss one log entry records. Each such entry restarts the group's engine.
	lossesAtOnce = 256
	// returnPoll is the time between two searches for the files of segments that were given up.
	returnPoll = 3 * time.Second
)

// giveUpRequest passes an operator's command to Repairer.run, which owns the downloads.
type giveUpRequest struct {
	stream  queue.ID
	confirm bool

	files []health.UnavailableFile
	err   error
	done  chan struct{}
}

// GiveUp describes the files of a stream of which no node has an intact copy. If confirm is set, it removes their unreadable messages. It
// works only on the leader.
func (a *Archive) GiveUp(ctx context.Context, stream queue.ID, confirm bool) ([]health.UnavailableFile, error) {
	if a.Repairer == nil || !a.leads() {
		return nil, errNotLeader
	}
	request := &giveUpRequest{stream: stream, confirm: confirm, done: make(chan struct{})}
	for requests := a.Repairer.requests; ; requests = nil {
		select {
		case requests <- request:
		case <-request.done:
			return request.files, request.err
		case <-a.Closed:
			return nil, ErrStopped
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

func (a *Archive) leads() bool {
	elected, serving := a.group.Leadership()
	return elected && serving
}

// serve looks for copies once more, and then answers an operator's command.
func (r *Repairer) serve(ctx context.Context, request *giveUpRequest) {
	defer close(request.done)
	missing := slices.DeleteFunc(r.Scan(false), func(m *missingSegment) bool { return m.Queue != request.stream })
	hopeless, err := r.searchAgain(ctx, missing)
	for _, m := range missing {
		if f, ok := r.describe(m); ok && !r.files.Has(m.id) {
			request.files = append(request.files, f)
		}
	}
	switch {
	case err != nil && (request.confirm || len(request.files) == 0):
		request.err = err
	case request.confirm:
		request.err = r.giveUp(ctx, hopeless, true)
	}
}

// searchAgain repeats every remedy, and returns the segments of which it is certain that no node has an intact copy. The error concerns
// the others.
func (r *Repairer) searchAgain(ctx context.Context, missing []*missingSegment) (hopeless []*missingSegment, err error) {
	for _, m := range missing {
		m.attempt = attempt{}
		r.objects.expire(m.id)
	}
	hopeless, _, err = r.repairAll(ctx, missing)
	return hopeless, err
}

// giveUpOverdue gives up the segments whose wait is over, if this replica leads.
func (r *Repairer) giveUpOverdue(ctx context.Context, hopeless []*missingSegment) error {
	if len(hopeless) == 0 || !r.archive.leads() {
		return nil
	}
	var groupLevel uint64
	r.archive.group.Locked(func(s *queue.State) { groupLevel = s.Level() })
	early := func(m *missingSegment) bool {
		at := r.deadline(m.outage, groupLevel)
		return at.IsZero() || time.Now().Before(at)
	}
	overdue, err := r.searchAgain(ctx, slices.DeleteFunc(hopeless, early))
	return errors.Join(err, r.giveUp(ctx, slices.DeleteFunc(overdue, early), false))
}

// giveUp commits the loss of the messages that are in none of the segments' salvaged parts.
func (r *Repairer) giveUp(ctx context.Context, hopeless []*missingSegment, byOperator bool) error {
	a := r.archive
	for some := range slices.Chunk(hopeless, lossesAtOnce) {
		var losses []queue.GiveUpSegment
		r.mu.Lock()
		for _, m := range some {
			losses = append(losses, queue.GiveUpSegment{Queue: m.Queue, Number: m.Number, ByOperator: byOperator, Keep: r.usablePartsLocked(m)})
		}
		r.mu.Unlock()
		for i := range losses {
			var err error
			if losses[i].LastChunks, err = r.lastChunks(losses[i].Keep); err != nil {
				return err
			}
		}
		lost := 0
		err := a.group.RequestLoss(ctx, func(s *queue.State) dataloss.Report {
			report := DescribeLoss(s, losses)
			lost = len(report.Commands)
			return report
		})
		if errors.Is(err, dataloss.ErrNoCopy) { // no serving leader took the request
			return errNotLeader
		} else if err != nil {
			return err
		}
		a.node.repairs.lost.Add(uint64(lost))
	}
	return nil
}

// lastChunks returns the first sequence number of each part's last chunk.
func (r *Repairer) lastChunks(parts []queue.Segment) (list []uint64, err error) {
	for _, part := range parts {
		buffer := queue.StreamBuffer{Whole: true}
		if err := r.files.Read(streamfile.IDOf(r.archive.ID, &part), part.Last, &buffer, 1); err != nil {
			return nil, err
		}
		list = append(list, buffer.Chunks[0].First)
	}
	return list, nil
}

// DescribeLoss describes the losses of the segments that the state still lists, with commands that the state's level supports.
func DescribeLoss(s *queue.State, losses []queue.GiveUpSegment) dataloss.Report {
	report := dataloss.Report{Text: "messages lost: no replica has an intact copy of their stream segment file"}
	for _, c := range losses {
		segment, listed := s.Segment(c.Number)
		if !listed || segment.Offloaded {
			continue
		}
		c.Keep = limitBytes(keptAt(s.Level(), c.Keep), segment.Bytes)
		if s.Level() >= level.Fifth {
			report.Commands = append(report.Commands, c)
		} else {
			report.Commands = append(report.Commands, queue.LoseSegment{Queue: c.Queue, Number: c.Number, Keep: c.Keep})
		}
		settings := s.Queue(c.Queue).Settings()
		line := []any{"vhost", settings.VHost, "queue", settings.Name, "segment", c.Number, "by_operator", c.ByOperator}
		report.Lines = append(report.Lines, append(line, dataloss.DescribeMessages(rangesBetween(&segment, c.Keep), segment.Overlap)...))
	}
	return report
}

// limitBytes scales the sizes of a segment's parts, so that their sum is at most the segment's size. A salvage counts whole messages, but
// messages that were stored below level 5 count only with their bodies. A loss must not make retention remove more.
func limitBytes(parts []queue.Segment, limit uint64) []queue.Segment {
	var total uint64
	for _, part := range parts {
		total += part.Bytes
	}
	if total <= limit {
		return parts
	}
	parts = slices.Clone(parts)
	for i := range parts {
		high, low := bits.Mul64(parts[i].Bytes, limit)
		parts[i].Bytes, _ = bits.Div64(high, low, total)
	}
	return parts
}

// returnSegments puts back the segments that were given up and whose files some node or the object store has again, if this
// replica leads. It reports whether the state has segments that can return.
func (r *Repairer) returnSegments(ctx context.Context) (waiting bool, failed error) {
	a := r.archive
	var lost []queue.Segment
	a.group.Locked(func(s *queue.State) { lost = s.LostSegments() })
	for i := range lost {
		failed = cmp.Or(failed, r.restoreAside(ctx, &lost[i]))
	}
	if len(lost) == 0 || !a.leads() {
		return len(lost) > 0, failed
	}
	for batch := range slices.Chunk(lost, inventoryMax) {
		ids := FileIDs(a.ID, batch)
		c := a.node.takeCensus(ctx, a.ID, a.possibleHolders(), ids)
		var found []queue.Segment
		for i, id := range ids {
			err := r.obtain(ctx, &batch[i], c.holders(i, copyIntact))
			var object objectCopy
			if err == nil && !r.files.Has(id) && batch[i].Uploader != "" && a.node.objects() != nil {
				object, err = r.objects.find(ctx, &batch[i]) // the repair that follows the return marks the segment as offloaded
			}
			if err == nil && (r.files.Has(id) || object.condition == copyIntact) {
				found = append(found, batch[i])
			}
			failed = errors.Join(failed, err)
		}
		if len(found) > 0 {
			failed = errors.Join(failed, a.group.RequestLoss(ctx, func(s *queue.State) dataloss.Report { return describeReturn(s, a.ID, found) }))
		}
	}
	return true, failed
}

// restoreAside puts an intact set-aside copy of a segment's file back, so that the leader finds it.
func (r *Repairer) restoreAside(ctx context.Context, segment *queue.Segment) error {
	a, id := r.archive, streamfile.IDOf(r.archive.ID, segment)
	if r.files.Has(id) {
		return nil
	}
	read, err := r.files.IntactAside(ctx, id)
	if read == nil {
		return err
	}
	if err := a.node.cfg.Storage.CheckSpace(int64(id.Size)); err != nil {
		return err
	}
	_, complete, err := r.files.Combine(a.ID, segment, []streamfile.ReadFunc{read})
	if err == nil && !complete {
		r.files.DistrustAside(id)
	}
	return err
}

// obtain verifies the local file of a segment that was given up, or else fetches it from one of the sources.
func (r *Repairer) obtain(ctx context.Context, segment *queue.Segment, sources []string) error {
	id := streamfile.IDOf(r.archive.ID, segment)
	if r.files.Has(id) {
		if err := r.files.Verify(id, func(int) error { return ctx.Err() }); !streamfile.IsCorruptOrMissing(err) {
			return err
		}
	}
	if len(sources) == 0 {
		return nil
	}
	defer wait.Signal(r.archive.sweeper.wake)
	return r.fetch(ctx, &missingSegment{Segment: *segment, id: id, givenUp: true}, sources)
}

func describeReturn(s *queue.State, group uint64, found []queue.Segment) dataloss.Report {
	report := dataloss.Report{Text: "stream segment file is back; restoring the messages that were given up", Returns: true}
	for _, segment := range found {
		if q := s.Queue(segment.Queue); q != nil {
			report.Commands = append(report.Commands, queue.ReturnSegment{Queue: segment.Queue, Number: segment.Number})
			report.Lines = append(report.Lines, []any{
				"vhost", q.Settings().VHost, "queue", q.Settings().Name, "file", fileName(streamfile.IDOf(group, &segment)),
				"first_offset", segment.First - 1, "last_offset", segment.Last - 1,
			})
		}
	}
	return report
}
