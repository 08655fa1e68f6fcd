package group

import (
	"context"
	"errors"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/internal/wait"
)

// lossesAtOnce is the number of segments whose loss one log entry records. Each such entry restarts the group's engine.
const lossesAtOnce = 256

// damagedSegment is a segment of which no intact copy was found.
type damagedSegment struct {
	*missingSegment
	corruptOn []string // the other nodes that have a corrupt copy
}

// salvaged is the result of combining the corrupt copies of a file.
type salvaged struct {
	repaired bool               // the copies added up to the whole file, which is now installed
	intact   []streamfile.Block // otherwise, the blocks that are now in the file's download
}

// readers returns functions that read the local copy of a file, if there is one, and the copies on the given nodes.
func (r *segmentRepairer) readers(ctx context.Context, id streamfile.ID, nodes []string) (copies []streamfile.ReadFunc) {
	if copyOf(r.files, id) != copyAbsent {
		copies = append(copies, func(p []byte, offset int64) error { return errors.Join(ctx.Err(), r.files.ReadRaw(id, p, offset)) })
	}
	for _, node := range nodes {
		copies = append(copies, func(p []byte, offset int64) error {
			return r.receive(ctx, node, id, offset, int64(len(p)), func(data []byte) error {
				p = p[copy(p, data):]
				return nil
			})
		})
	}
	return copies
}

// salvage combines the intact blocks of all copies of a file. It fails if a copy could not be examined.
func (r *segmentRepairer) salvage(ctx context.Context, d damagedSegment) (s salvaged, err error) {
	copies := r.readers(ctx, d.id, d.corruptOn)
	if len(copies) == 0 {
		return s, nil
	}
	if err := r.group.host.cfg.Streams.CheckSpace(int64(d.Size)); err != nil {
		return s, err
	}
	s.intact, s.repaired, err = r.files.Combine(r.group.id, &d.Segment, copies)
	if err == nil && !s.repaired && len(s.intact) == 0 { // the index may be corrupt too
		s.intact, err = r.files.IntactBlocks(d.id, copies)
	}
	if ctx.Err() != nil {
		return salvaged{}, ctx.Err()
	}
	if s.repaired {
		r.group.host.segmentRepairs.repaired.Add(1)
		r.group.logger.Warn("corrupt stream segment file repaired from the intact parts of its copies", "file", d.id.String(), "copies", len(copies))
	}
	return s, err
}

// lose commits the loss of segments of which no replica has an intact copy. Each intact range of a file becomes a segment of its own, so
// only the messages in corrupt blocks are lost. A follower leaves this to the leader, which has found that it lacks the files too.
func (r *segmentRepairer) lose(ctx context.Context, hopeless []damagedSegment) error {
	g := r.group
	if g.raft.State() != raft.Leader || g.ledSince.Load() == 0 {
		return errNoCopy
	}
	release := g.streams.keepFiles() // the state does not list the new files yet
	defer release()
	var losses []queue.LoseSegment
	var failed error
	for _, d := range hopeless {
		s, err := r.salvage(ctx, d)
		var keep []queue.Segment
		if err == nil && !s.repaired {
			keep, err = r.files.Extract(d.id, s.intact, queue.MaxKeptSegments)
		}
		if err != nil || s.repaired {
			failed = errors.Join(failed, err)
			continue
		}
		noCopy := len(d.corruptOn) == 0 && copyOf(r.files, d.id) == copyAbsent
		losses = append(losses, queue.LoseSegment{Queue: d.Queue, Number: d.Number, InRecovery: noCopy && g.epoch > 0, Keep: keep})
	}
	if len(losses) == 0 {
		return failed
	}
	lost := 0
	err := g.repairer.requestLoss(ctx, func(s *queue.State) lossReport {
		report := segmentLoss(s, losses)
		lost = len(report.commands)
		return report
	})
	if err != nil {
		r.awaitOutcome(ctx)
		return err
	}
	g.host.segmentRepairs.lost.Add(uint64(lost))
	return failed
}

// awaitOutcome waits until a failed proposal has been applied after all, or can no longer be committed. A read index follows the proposal
// in the log, if the proposal is still there.
func (r *segmentRepairer) awaitOutcome(ctx context.Context) {
	g := r.group
	for {
		index, err := g.leaderReadIndex(ctx)
		if err == nil {
			err = g.AwaitApplied(ctx, index)
		}
		if err == nil || !wait.Sleep(ctx, repairRetry) {
			return
		}
	}
}

// segmentLoss describes the losses of the segments that the state still lists.
func segmentLoss(s *queue.State, losses []queue.LoseSegment) lossReport {
	report := lossReport{text: "messages lost: no replica has an intact copy of their stream segment file"}
	for _, c := range losses {
		segment, listed := s.Segment(c.Number)
		if !listed {
			continue
		}
		var gaps []queue.Range
		next := segment.First
		for _, kept := range append(slices.Clip(c.Keep), queue.Segment{First: segment.Last + 1}) {
			if kept.First > next {
				gaps = append(gaps, queue.Range{First: next, Last: kept.First - 1})
			}
			next = kept.Last + 1
		}
		settings := s.Queue(c.Queue).Settings()
		report.commands = append(report.commands, c)
		line := []any{"vhost", settings.VHost, "queue", settings.Name, "segment", c.Number}
		report.lines = append(report.lines, append(line, describeMessages(gaps, segment.Overlap)...))
	}
	return report
}
