package streamarchive

import (
	"context"
	"errors"
	"slices"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/dataloss"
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
func (r *Repairer) readers(ctx context.Context, id streamfile.ID, nodes []string) (copies []streamfile.ReadFunc) {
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
func (r *Repairer) salvage(ctx context.Context, d damagedSegment) (s salvaged, err error) {
	copies := r.readers(ctx, d.id, d.corruptOn)
	if len(copies) == 0 {
		return s, nil
	}
	if err := r.archive.node.cfg.Storage.CheckSpace(int64(d.Size)); err != nil {
		return s, err
	}
	s.intact, s.repaired, err = r.files.Combine(r.archive.ID, &d.Segment, copies)
	if err == nil && !s.repaired && len(s.intact) == 0 { // the index may be corrupt too
		s.intact, err = r.files.IntactBlocks(d.id, copies)
	}
	if ctx.Err() != nil {
		return salvaged{}, ctx.Err()
	}
	if s.repaired {
		r.archive.node.repairs.repaired.Add(1)
		r.archive.Logger.Warn("corrupt stream segment file repaired from the intact parts of its copies", "file", d.id.String(), "copies", len(copies))
	}
	return s, err
}

// lose commits the loss of segments of which no replica has an intact copy. Each intact range of a file becomes a segment of its own, so
// only the messages in corrupt blocks are lost. A follower leaves this to the leader, which has found that it lacks the files too.
func (r *Repairer) lose(ctx context.Context, hopeless []damagedSegment) error {
	a := r.archive
	if elected, serving := a.group.Leadership(); !elected || !serving {
		return dataloss.ErrNoCopy
	}
	release := a.KeepFiles() // the state does not list the new files yet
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
		losses = append(losses, queue.LoseSegment{Queue: d.Queue, Number: d.Number, InRecovery: noCopy && a.Epoch > 0, Keep: keep})
	}
	if len(losses) == 0 {
		return failed
	}
	lost := 0
	err := a.group.RequestLoss(ctx, func(s *queue.State) dataloss.Report {
		report := DescribeLoss(s, losses)
		lost = len(report.Commands)
		return report
	})
	if err != nil {
		r.AwaitOutcome(ctx)
		return err
	}
	a.node.repairs.lost.Add(uint64(lost))
	return failed
}

// AwaitOutcome waits until a failed proposal has been applied after all, or can no longer be committed. A read index follows the proposal
// in the log, if the proposal is still there.
func (r *Repairer) AwaitOutcome(ctx context.Context) {
	a := r.archive
	for {
		index, err := a.leaderReadIndex(ctx)
		if err == nil {
			err = a.group.AwaitApplied(ctx, index)
		}
		if err == nil || !wait.Sleep(ctx, repairRetry) {
			return
		}
	}
}

// DescribeLoss describes the losses of the segments that the state still lists.
func DescribeLoss(s *queue.State, losses []queue.LoseSegment) dataloss.Report {
	report := dataloss.Report{Text: "messages lost: no replica has an intact copy of their stream segment file"}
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
		report.Commands = append(report.Commands, c)
		line := []any{"vhost", settings.VHost, "queue", settings.Name, "segment", c.Number}
		report.Lines = append(report.Lines, append(line, dataloss.DescribeMessages(gaps, segment.Overlap)...))
	}
	return report
}

// When LoseSegment is committed, only the leader has the files of the parts that it kept. The other replicas therefore keep the corrupt
// original until they have those files, and extract the parts themselves if the leader fails first.

// contains reports whether a file covers the range of another file.
func contains(original, part streamfile.ID) bool {
	return original != part && original.Queue == part.Queue && original.First <= part.First && part.Last <= original.Last
}

// holdsMissingPart reports whether a file covers a listed segment whose own file is missing.
func holdsMissingPart(s *queue.State, files *streamfile.Store, id streamfile.ID) bool {
	q := s.Queue(id.Queue)
	if q == nil {
		return false
	}
	for segment := range q.Segments(id.First) {
		part := streamfile.IDOf(id.Group, &segment)
		if part.First > id.Last {
			break
		}
		if contains(id, part) && !files.Has(part) {
			return true
		}
	}
	return false
}

// extractPart writes a missing file from the copies of its original, if this node has one. It reports whether the node now has the file.
func (r *Repairer) extractPart(ctx context.Context, part streamfile.ID) (done bool, err error) {
	a := r.archive
	for _, original := range r.files.List(a.ID) {
		if !contains(original, part) || copyOf(r.files, original) == copyAbsent {
			continue
		}
		if err := a.node.cfg.Storage.CheckSpace(int64(original.Size + part.Size)); err != nil {
			return false, err
		}
		c := a.node.takeCensus(ctx, a.ID, a.possibleHolders(), []streamfile.ID{original})
		holders := slices.Concat(c.holders(0, copyCorrupt), c.holders(0, copyIntact))
		blocks, err := r.files.IntactBlocks(original, r.readers(ctx, original, holders))
		if err != nil {
			return false, err
		}
		blocks = slices.DeleteFunc(blocks, func(b streamfile.Block) bool { return b.Next <= part.First || b.First > part.Last })
		_, err = r.files.Extract(original, blocks, 1) // if a block is missing, the result has another name, and the sweeper deletes it
		if err != nil {
			return false, err
		}
		if r.files.Has(part) {
			a.node.repairs.repaired.Add(1)
			a.Logger.Info("missing stream segment file rebuilt from the file that it was cut from", "file", part.String(), "original", original.String())
			return true, nil
		}
	}
	return false, nil
}
