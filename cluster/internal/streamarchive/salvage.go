package streamarchive

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamfile"
)

// readers returns functions that read the local copy of a file, if there is one, and the copies on the given nodes.
func (a *Archive) readers(ctx context.Context, id streamfile.ID, nodes []string) (copies []streamfile.ReadFunc) {
	if files := a.node.Files; copyOf(files, id) != copyAbsent {
		copies = append(copies, func(p []byte, offset int64) error { return errors.Join(ctx.Err(), files.ReadRaw(id, p, offset)) })
	}
	for _, node := range nodes {
		copies = append(copies, func(p []byte, offset int64) error {
			return a.receive(ctx, node, id, offset, int64(len(p)), func(data []byte) error {
				p = p[copy(p, data):]
				return nil
			})
		})
	}
	return copies
}

// salvage combines the intact blocks of all copies of a file. If they do not add up to the file, it writes each intact range to a file of
// its own. Readers use those parts, and they replace the segment if the rest is given up. It fails if a copy could not be examined.
func (r *Repairer) salvage(
	ctx context.Context, m *missingSegment, corruptOn []string, object objectCopy, allResponded bool,
) (repaired bool, err error) {
	a := r.archive
	copies := slices.Concat(a.readers(ctx, m.id, corruptOn), r.files.CopiesAside(m.id), r.files.MisnamedCopies(m.id))
	if object.condition == copyCorrupt {
		read, done := streamfile.ScanObject(ctx, a.node.objects(), m.id.ObjectKey(object.uploader), object.Size)
		defer done()
		copies = append(copies, read)
	}
	// The download has what an earlier salvage or fetch has found. It is not worth cutting up while the fetch may still resume.
	if len(copies) == 0 && (!allResponded || !r.files.HasDownload(m.id)) {
		return false, nil
	}
	if err := a.node.cfg.Storage.CheckSpace(2 * int64(m.Size)); err != nil {
		return false, err
	}
	intact, repaired, err := r.files.Combine(a.ID, &m.Segment, copies)
	if err != nil || ctx.Err() != nil {
		return false, errors.Join(err, ctx.Err())
	}
	if repaired {
		a.node.repairs.repaired.Add(1)
		a.Logger.Warn("corrupt stream segment file repaired from the intact parts of its copies", "file", m.id.String(), "copies", len(copies))
		return true, nil
	}
	parts, err := r.files.Extract(m.id, intact, math.MaxInt)
	if err != nil {
		return false, err
	}
	if len(copies) > 0 || len(intact) > 0 { // in format 1, a download cannot verify its own blocks
		a.sweeper.extracted.Store(m.id, nil)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if m.messagesIn(parts) >= m.messagesIn(r.usablePartsLocked(m)) { // otherwise a copy has become worse
		m.parts = parts
	}
	return false, nil
}

func (m *missingSegment) messagesIn(parts []queue.Segment) (n uint64) {
	for _, part := range parts {
		n += m.Overlap(queue.Range{First: part.First, Last: part.Last})
	}
	return n
}

// usablePartsLocked returns the salvaged parts of a segment whose files are intact.
func (r *Repairer) usablePartsLocked(m *missingSegment) []queue.Segment {
	return slices.DeleteFunc(slices.Clone(m.parts), func(part queue.Segment) bool { return !r.files.Has(streamfile.IDOf(m.id.Group, &part)) })
}

// partAt returns the salvaged part that holds a segment's first message at or after seq.
func (r *Repairer) partAt(s *queue.Segment, seq uint64) (part streamfile.ID, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	m, seq := r.missingLocked(s.Number), s.Next(seq)
	if m == nil {
		return part, false
	}
	at := slices.IndexFunc(m.parts, func(p queue.Segment) bool { return p.First <= seq && seq <= p.Last })
	if at < 0 {
		return part, false
	}
	return streamfile.IDOf(m.id.Group, &m.parts[at]), true
}

// seekParts is Archive.SeekTime for the salvaged parts of a segment. It finds nothing if the answer may be an unreadable message, which is
// the case unless a readable message with an earlier time directly precedes the result.
func (r *Repairer) seekParts(s *queue.Segment, at int64) (seq uint64, found bool) {
	var parts []queue.Segment
	r.mu.Lock()
	if m := r.missingLocked(s.Number); m != nil {
		parts = m.parts
	}
	r.mu.Unlock()
	i := slices.IndexFunc(parts, func(part queue.Segment) bool { return part.Newest >= at })
	if i < 0 {
		return 0, false
	}
	seq, found, err := r.files.Seek(streamfile.IDOf(r.archive.ID, &parts[i]), parts[i].First, at)
	return seq, err == nil && found && (seq > parts[i].First || seq == s.First)
}

// When messages are given up, a replica may lack the files of the parts that the leader has kept. It therefore keeps the corrupt original
// until it has those files, and extracts the parts itself if the leader fails first.

// contains reports whether a file covers the range of another file.
func contains(original, part streamfile.ID) bool {
	return original != part && original.Queue == part.Queue && original.First <= part.First && part.Last <= original.Last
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
		blocks, err := r.files.IntactBlocks(original, a.readers(ctx, original, holders))
		if err != nil {
			return false, err
		}
		// If a block is missing, the result has another name, and the sweeper disposes of it.
		_, err = r.files.ExtractRanges(original, blocks, queue.Range{First: part.First, Last: part.Last})
		if err != nil && !errors.Is(err, streamfile.ErrNoMessages) {
			return false, err
		}
		a.sweeper.extracted.Store(original, nil)
		if r.files.Has(part) {
			a.node.repairs.repaired.Add(1)
			a.Logger.Info("missing stream segment file rebuilt from the file that it was cut from", "file", part.String(), "original", original.String())
			return true, nil
		}
	}
	return false, nil
}
