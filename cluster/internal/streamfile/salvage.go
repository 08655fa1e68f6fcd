package streamfile

import (
	"cmp"
	"errors"
	"hash/crc32"
	"math"
	"slices"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/varint"
)

// ReadFunc fills p with the bytes of one copy of a file at an offset. It fails with ErrCorrupt or ErrMissing if they are unreadable.
type ReadFunc func(p []byte, offset int64) error

func isDamage(err error) bool { return errors.Is(err, ErrCorrupt) || errors.Is(err, ErrMissing) }

// Condition reports whether the store has a copy of the file, and whether that copy is known to be corrupt. It does not use the disk.
func (s *Store) Condition(id ID) (intact, corrupt bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.catalog[id.Group][id]
	return f != nil && !f.corrupt, f != nil && f.corrupt
}

// Combine assembles a file from corrupt copies. If each block is intact in some copy, it installs the file and reports it as complete.
// Otherwise it returns the intact blocks, which it leaves in the file's download for Extract. It holds one block in memory at a time.
func (s *Store) Combine(group uint64, segment *queue.Segment, copies []ReadFunc) (intact []Block, complete bool, err error) {
	id := IDOf(group, segment)
	d, err := s.Download(id)
	if err != nil {
		return nil, false, err
	}
	defer func() { err = errors.Join(err, d.Close()) }()
	x, header, err := findIndex(id, copies)
	if isDamage(err) {
		complete, err = s.reindexAny(group, segment, copies)
		return nil, complete, err
	}
	if err != nil {
		return nil, false, err
	}
	copies = append([]ReadFunc{d.ReadAt}, copies...) // an interrupted download may have blocks that no copy has now
	var data []byte
	for i := range x.blocks() {
		b := x.block(i)
		data = slices.Grow(data[:0], int(b.Size))[:b.Size]
		found, err := readIntact(&b, data, copies)
		if found {
			intact, err = append(intact, b), d.WriteAt(data, b.Offset)
		}
		if err != nil {
			return nil, false, err
		}
	}
	if len(intact) < x.blocks() {
		return intact, false, nil
	}
	if err := errors.Join(d.WriteAt(header, 0), d.WriteAt(x.entries, int64(id.Size)-int64(len(x.entries)))); err != nil {
		return nil, false, err
	}
	d.offset = int64(id.Size)
	err = d.Install(nil)
	return nil, err == nil, err
}

// findIndex tries the header of each copy with the index of each copy.
func findIndex(id ID, copies []ReadFunc) (x *index, header []byte, err error) {
	err = ErrMissing
	for _, headerFrom := range copies {
		for _, indexFrom := range copies {
			x, err = readIndex(id, func(p []byte, offset int64) error {
				if offset > 0 {
					return indexFrom(p, offset)
				}
				header = p
				return headerFrom(p, offset)
			})
			if !isDamage(err) {
				return x, header, err
			}
		}
	}
	return nil, nil, err
}

// readIntact fills data with a block from the first copy in which the block is intact.
func readIntact(b *Block, data []byte, copies []ReadFunc) (found bool, err error) {
	for _, read := range copies {
		err := read(data, b.Offset)
		if err != nil && !isDamage(err) {
			return false, err
		}
		if err == nil && crc32.Checksum(data, castagnoli) == b.CRC {
			return true, nil
		}
	}
	return false, nil
}

// reindexAny repairs a file whose header or index is corrupt in every copy. That needs one copy in which all blocks are intact.
func (s *Store) reindexAny(group uint64, segment *queue.Segment, copies []ReadFunc) (repaired bool, err error) {
	for _, read := range copies {
		err := s.reindex(group, segment, read)
		if !isDamage(err) {
			return err == nil, err
		}
	}
	return false, nil
}

// reindex writes a new file from the unverified chunks of a copy. The new file's checksum shows whether the chunks were intact.
func (s *Store) reindex(group uint64, segment *queue.Segment, read ReadFunc) (err error) {
	w, err := s.Create(group, segment.Queue, segment.First)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, w.Close()) }()
	c, offset := queue.StreamChunk{First: segment.First}, int64(headerBytes)
	for c.Next() <= segment.Last {
		offset, err = readNextChunk(&c, segment, offset, read)
		if err == nil {
			w.SkipTo(c.First)
			err = w.Append(&c)
		}
		if err != nil {
			return err
		}
	}
	written, err := w.Finish()
	if err != nil || IDOf(group, &written) == IDOf(group, segment) {
		return err
	}
	if err := s.Remove(IDOf(group, &written)); err != nil {
		return err
	}
	return corrupt("the messages do not match the file's checksum")
}

// readNextChunk replaces c with the chunk that follows it, which is at the given offset. It returns the offset after that chunk.
func readNextChunk(c *queue.StreamChunk, segment *queue.Segment, offset int64, read ReadFunc) (int64, error) {
	rest := int64(segment.Size) - offset - chunkHeadMax // the index follows the last chunk, and is longer than a chunk's head
	if rest < 0 {
		return 0, corrupt("the file ends before its last message")
	}
	head := make([]byte, chunkHeadMax)
	if err := read(head, offset); err != nil {
		return 0, err
	}
	if gap, n := cutGap(head); n > 0 {
		if gap == 0 || gap > segment.Last-c.Next() || c.Count == 0 {
			return 0, corrupt("invalid gap at offset %d", offset)
		}
		c.First, c.Count = c.Next()+gap, 0
		return readNextChunk(c, segment, offset+int64(n), read)
	}
	r := varint.NewReader(head)
	count, at, length := r.Uvarint(), r.Varint(), r.Uvarint()
	if r.Failed() || count == 0 || count > min(segment.Last+1-c.Next(), math.MaxUint32) || length > uint64(min(rest, maxBlockBytes)) {
		return 0, corrupt("invalid chunk at offset %d", offset)
	}
	if at < segment.Oldest || at > segment.Newest { // only the first chunk of a block has an absolute time
		at += c.At
	}
	offset += int64(len(head) - r.Len())
	*c = queue.StreamChunk{First: c.Next(), Count: uint32(count), At: at, Data: slices.Grow(c.Data[:0], int(length))[:length]}
	if err := read(c.Data, offset); err != nil {
		return 0, err
	}
	var cursor queue.StreamCursor
	for cursor.Reset(c); cursor.Advance(); {
	}
	if err := cursor.Err(); err != nil {
		return 0, corrupt("invalid chunk at offset %d: %v", offset, err)
	}
	return offset + int64(length), nil
}

// Extract writes a new file for each range of consecutive blocks that Combine has returned. If there are more than limit ranges, it keeps
// those with the most messages.
func (s *Store) Extract(id ID, intact []Block, limit int) (segments []queue.Segment, err error) {
	if len(intact) == 0 {
		return nil, nil
	}
	var ranges [][]Block
	for start, i := 0, 1; i <= len(intact); i++ {
		if i == len(intact) || intact[i].First != intact[i-1].Next {
			ranges, start = append(ranges, intact[start:i]), i
		}
	}
	messages := func(r []Block) uint64 { return r[len(r)-1].Next - r[0].First }
	slices.SortStableFunc(ranges, func(a, b []Block) int { return cmp.Compare(messages(b), messages(a)) })
	ranges = ranges[:min(len(ranges), limit)]
	slices.SortFunc(ranges, func(a, b []Block) int { return cmp.Compare(a[0].First, b[0].First) })
	d, err := s.Download(id)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, d.Close()) }()
	for _, blocks := range ranges {
		segment, err := d.extract(blocks)
		if err != nil {
			return nil, err
		}
		segments = append(segments, segment)
	}
	return segments, nil
}

func (d *Download) extract(blocks []Block) (segment queue.Segment, err error) {
	w, err := d.store.Create(d.id.Group, d.id.Queue, blocks[0].First)
	if err != nil {
		return segment, err
	}
	defer func() { err = errors.Join(err, w.Close()) }()
	var data []byte
	for _, b := range blocks {
		data = slices.Grow(data[:0], int(b.Size))[:b.Size]
		if err := d.ReadAt(data, b.Offset); err != nil {
			return segment, err
		}
		chunks, err := b.AppendChunks(nil, data)
		for i := 0; err == nil && i < len(chunks); i++ {
			w.SkipTo(chunks[i].First)
			err = w.Append(&chunks[i])
		}
		if err != nil {
			return segment, err
		}
	}
	return w.Finish()
}

// indexPiece is the size of the reads of an unverified index. They are small, so that a file that ends inside its index loses few entries.
const indexPiece = 32 * indexEntry

// IntactBlocks collects the blocks that are intact in some copy of a file, even if no copy has an intact index. It leaves them in the file's
// download for Extract. A block counts only if it matches the CRC and the range of sequence numbers of an index entry.
// If a block and the index are both corrupt in every copy, each corrupt index entry costs up to two more blocks.
func (s *Store) IntactBlocks(id ID, copies []ReadFunc) (intact []Block, err error) {
	candidates, err := candidateBlocks(id, copies)
	if err != nil || len(candidates) == 0 {
		return nil, err
	}
	d, err := s.Download(id)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, d.Close()) }()
	var data []byte
	var previous Block
	for _, b := range candidates {
		if b.Offset < previous.Offset+previous.Size || b.First < previous.Next {
			continue
		}
		data = slices.Grow(data[:0], int(b.Size))[:b.Size]
		found, err := readIntact(&b, data, copies)
		if err != nil {
			return nil, err
		}
		if _, mismatch := b.AppendChunks(nil, data); !found || mismatch != nil {
			continue
		}
		if err := d.WriteAt(data, b.Offset); err != nil {
			return nil, err
		}
		intact, previous = append(intact, b), b
	}
	return intact, nil
}

// candidateBlocks lists the blocks of a verified index, or else the plausible blocks of every copy's index, by offset.
func candidateBlocks(id ID, copies []ReadFunc) (blocks []Block, err error) {
	add := func(x *index) {
		for i := range x.blocks() {
			b := x.block(i)
			inFile := b.Offset >= headerBytes && b.Size > 0 && b.Size <= maxBlockBytes && id.checkRange(b.Offset, int(b.Size)) == nil
			if inFile && b.First < b.Next && b.Next <= id.Last+1 {
				blocks = append(blocks, b)
			}
		}
	}
	x, _, err := findIndex(id, copies)
	if err == nil {
		add(x)
	}
	if !isDamage(err) {
		return blocks, err
	}
	for _, read := range copies {
		x, err := readUnverifiedIndex(id, read)
		if err == nil {
			add(x)
		} else if !isDamage(err) {
			return nil, err
		}
	}
	slices.SortStableFunc(blocks, func(a, b Block) int { return cmp.Compare(a.Offset, b.Offset) })
	return slices.Compact(blocks), nil
}

// readUnverifiedIndex returns the readable entries of an index, and zeros for the others. The header must have the file's checksum, because
// the blocks of an intact file with other content would match their index entries too.
func readUnverifiedIndex(id ID, read ReadFunc) (*index, error) {
	header := make([]byte, headerBytes)
	if err := read(header, 0); err != nil {
		return nil, err
	}
	blocks := uint64(le.Uint32(header[4:]))
	if le.Uint64(header[checksumAt:]) != id.Checksum || blocks > maxBlocks || headerBytes+blocks*indexEntry > id.Size {
		return nil, corrupt("the header does not match the name")
	}
	x := &index{id: id, entries: make([]byte, blocks*indexEntry)}
	offset := int64(id.Size) - int64(len(x.entries))
	for piece := range slices.Chunk(x.entries, indexPiece) {
		err := read(piece, offset)
		if isDamage(err) {
			clear(piece)
		} else if err != nil {
			return nil, err
		}
		offset += int64(len(piece))
	}
	return x, nil
}
