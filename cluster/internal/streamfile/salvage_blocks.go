package streamfile

import (
	"cmp"
	"slices"
)

// In format 1, only the index can verify a block. A salvage therefore uses the best index that it can get: an intact one, a rebuilt one
// that matches the file's checksum, or the remains of one.

// findIndex tries the header of each copy with the index of each copy.
func findIndex(id ID, copies []ReadFunc, headers [][]byte) (x *index, header []byte, err error) {
	for _, header := range headers {
		for _, read := range copies {
			x, err := readIndex(id, func(p []byte, offset int64) error {
				if offset > 0 {
					return read(p, offset)
				}
				copy(p, header)
				return nil
			})
			if !IsCorruptOrMissing(err) {
				return x, header, err
			}
		}
	}
	return nil, nil, corrupt("no copy has an intact index")
}

// copyIntact writes each candidate that is intact in some copy to the download. A block must match the CRC and the range of sequence
// numbers of its entry.
func copyIntact(d *Download, candidates []Block, copies []ReadFunc) (intact []Block, err error) {
	var data []byte
	var previous Block
	for _, b := range candidates {
		if b.Offset < previous.Offset+previous.Size || b.First < previous.Next {
			continue
		}
		data = slices.Grow(data[:0], int(b.Size))[:b.Size]
		for _, read := range copies {
			err := read(data, b.Offset)
			if err == nil {
				_, err = b.appendChunks(nil, data, b.Next)
			}
			if IsCorruptOrMissing(err) {
				continue
			}
			if err == nil {
				err = d.WriteAt(data, b.Offset)
			}
			if err != nil {
				return nil, err
			}
			intact, previous = append(intact, b), b
			break
		}
	}
	return intact, nil
}

func (x *index) plausible(b *Block) bool {
	inFile := b.Offset >= headerBytes && b.Size > 0 && b.Size <= maxBlockBytes && x.id.checkRange(b.Offset, int(b.Size)) == nil
	return inFile && b.First < b.Next && b.Next <= x.id.Last+1
}

func (x *index) plausibleBlocks() (blocks []Block) {
	for i := range x.blocks() {
		if b := x.block(i); x.plausible(&b) {
			blocks = append(blocks, b)
		}
	}
	return blocks
}

// unverifiedBlocks lists the plausible blocks of every copy's index, by offset. Each corrupt entry costs up to two blocks. The copy's
// header must have the file's checksum, because the blocks of an intact file with other content would match their entries too.
func unverifiedBlocks(id ID, copies []ReadFunc, headers [][]byte) (blocks []Block, err error) {
	for i, read := range copies {
		if le.Uint64(headers[i][checksumAt:]) != id.Checksum {
			continue
		}
		x, err := readUnverifiedIndex(id, read, headers[i])
		if err != nil {
			return nil, err
		}
		blocks = append(blocks, x.plausibleBlocks()...)
	}
	slices.SortStableFunc(blocks, func(a, b Block) int { return cmp.Compare(a.Offset, b.Offset) })
	return slices.Compact(blocks), nil
}

// readUnverifiedIndex returns the readable entries of an index, and zeros for the others. It finds the index by its first entry, or else by
// the header's number of blocks. The result is empty if both are corrupt.
func readUnverifiedIndex(id ID, read ReadFunc, header []byte) (*index, error) {
	most := min(2*id.Size/blockTarget+2, maxBlocks, (max(id.Size, headerBytes)-headerBytes)/indexEntry) // two blocks never fit in one
	tail := make([]byte, most*indexEntry)
	if err := read.readOrZero(tail, int64(id.Size)-int64(len(tail))); err != nil {
		return nil, err
	}
	for start := len(tail) - indexEntry; start >= 0; start -= indexEntry {
		if le.Uint64(tail[start:]) == headerBytes && le.Uint32(tail[start+8:]) == 0 {
			return &index{id: id, entries: tail[start:]}, nil
		}
	}
	if blocks := uint64(le.Uint32(header[4:])); blocks <= most {
		return &index{id: id, entries: tail[(most-blocks)*indexEntry:]}, nil
	}
	return &index{id: id}, nil
}
