package streamfile

import (
	"cmp"
	"errors"
	"slices"

	"github.com/warrenmq/warren/broker/queue"
)

// ReadFunc fills p with the bytes of one copy of a file at an offset. It fails with ErrCorrupt or ErrMissing if they are unreadable.
type ReadFunc func(p []byte, offset int64) error

// Condition reports whether the store has a copy of the file, and whether that copy is known to be corrupt. It does not use the disk.
func (s *Store) Condition(id ID) (intact, corrupt bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.catalog[id.Group][id]
	return f != nil && !f.corrupt, f != nil && f.corrupt
}

// collected describes the verified blocks that a salvage has left in a file's download.
type collected struct {
	blocks          []Block // ascending
	header, entries []byte  // nil unless the blocks are the whole file
}

// Combine assembles a file from corrupt copies. If each block is intact in some copy, it installs the file and reports it as complete.
// Otherwise it returns the intact blocks, which it leaves in the file's download for Extract. It holds one block in memory at a time.
func (s *Store) Combine(group uint64, segment *queue.Segment, copies []ReadFunc) (intact []Block, complete bool, err error) {
	d, err := s.Download(IDOf(group, segment))
	if err != nil {
		return nil, false, err
	}
	defer func() { err = errors.Join(err, d.Close()) }()
	c, err := collect(d, copies, summaryOf(segment))
	if err != nil || c.header == nil {
		return c.blocks, false, err
	}
	if err := errors.Join(d.WriteAt(c.header, 0), d.WriteAt(c.entries, int64(d.id.Size)-int64(len(c.entries)))); err != nil {
		return nil, false, err
	}
	d.offset = int64(d.id.Size)
	err = d.Install(nil)
	return nil, err == nil, err
}

// IntactBlocks is like Combine, but never installs the file, and needs no record of the segment. Without that record, it may find less in a
// file of format 1 whose header is corrupt.
func (s *Store) IntactBlocks(id ID, copies []ReadFunc) (intact []Block, err error) {
	d, err := s.Download(id)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, d.Close()) }()
	c, err := collect(d, copies)
	return c.blocks, err
}

// collect gathers the intact blocks of all copies in the download. The download is a copy too, because an interrupted one may have blocks
// that no other copy has now. Format 1 can use known summaries in place of a corrupt header.
func collect(d *Download, copies []ReadFunc, known ...summary) (collected, error) {
	var headers [][]byte
	for _, read := range copies {
		header := make([]byte, headerBytes)
		if err := read.readOrZero(header[:min(headerBytes, d.id.Size)], 0); err != nil {
			return collected{}, err
		}
		headers = append(headers, header)
	}
	x, header, err := findIndex(d.id, copies, headers)
	if IsCorruptOrMissing(err) || (err == nil && header[len(magic)] == format2) {
		if c, err := collectChunks(d, copies); err != nil || len(c.blocks) > 0 || x != nil {
			return c, err
		}
		x, header, err = rebuildIndex(d.id, copies, headers, known) // the file has format 1, or no intact chunk
	}
	var candidates []Block
	if err == nil {
		candidates = x.plausibleBlocks()
	} else if IsCorruptOrMissing(err) {
		candidates, err = unverifiedBlocks(d.id, copies, headers)
	}
	if err != nil {
		return collected{}, err
	}
	blocks, err := copyIntact(d, candidates, append([]ReadFunc{d.ReadAt}, copies...))
	if err != nil || x == nil || len(blocks) < x.blocks() {
		return collected{blocks: blocks}, err
	}
	return collected{blocks, header, x.entries}, nil
}

// Extract writes a new file for each range of consecutive blocks that Combine or IntactBlocks has returned. If there are more than limit
// ranges, it keeps those with the most messages.
func (s *Store) Extract(id ID, intact []Block, limit int) (segments []queue.Segment, err error) {
	ranges := Ranges(intact)
	slices.SortStableFunc(ranges, func(a, b queue.Range) int { return cmp.Compare(b.Last-b.First, a.Last-a.First) })
	ranges = ranges[:min(len(ranges), limit)]
	slices.SortFunc(ranges, func(a, b queue.Range) int { return cmp.Compare(a.First, b.First) })
	for _, r := range ranges {
		segment, err := s.ExtractRanges(id, intact, r)
		if err != nil {
			return nil, err
		}
		segments = append(segments, segment)
	}
	return segments, nil
}

// Ranges returns the sequence numbers that ascending blocks cover. A range may begin with unused numbers, but ends with a message.
func Ranges(blocks []Block) (ranges []queue.Range) {
	for i, b := range blocks {
		if i == 0 || b.First != blocks[i-1].Next {
			ranges = append(ranges, queue.Range{First: b.First})
		}
		ranges[len(ranges)-1].Last = b.Next - 1
	}
	return ranges
}
