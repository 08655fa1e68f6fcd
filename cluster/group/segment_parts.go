package group

import (
	"context"
	"slices"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
)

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
func (r *segmentRepairer) extractPart(ctx context.Context, part streamfile.ID) (done bool, err error) {
	g := r.group
	for _, original := range r.files.List(g.id) {
		if !contains(original, part) || copyOf(r.files, original) == copyAbsent {
			continue
		}
		if err := g.host.cfg.Streams.CheckSpace(int64(original.Size + part.Size)); err != nil {
			return false, err
		}
		c := g.host.takeCensus(ctx, g.id, g.possibleHolders(), []streamfile.ID{original})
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
			g.host.segmentRepairs.repaired.Add(1)
			g.logger.Info("missing stream segment file rebuilt from the file that it was cut from", "file", part.String(), "original", original.String())
			return true, nil
		}
	}
	return false, nil
}
