package streamfile

import (
	"cmp"
	"errors"
	"slices"
)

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
