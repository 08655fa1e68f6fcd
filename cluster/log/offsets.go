package log

import "encoding/binary"

// offsetBlock is the number of offsets per block. A lookup decodes at most one block.
const offsetBlock = 64

// offsetUnit is the alignment of offsets; see align.
const offsetUnit = 8

// offsets is a compressed list of the file offsets of consecutive entries. Compression matters because the active segment may hold a
// million small entries. Each block stores one full offset, followed by varint deltas in multiples of offsetUnit.
type offsets struct {
	count  int
	last   uint32
	blocks []offsetsFrom
	steps  []byte
}

// offsetsFrom describes a block: its first offset, and the position of its deltas.
type offsetsFrom struct{ offset, steps uint32 }

func (o *offsets) add(offset uint32) {
	if o.count%offsetBlock == 0 {
		o.blocks = append(o.blocks, offsetsFrom{offset, uint32(len(o.steps))})
	} else {
		o.steps = binary.AppendUvarint(o.steps, uint64(offset-o.last)/offsetUnit)
	}
	o.last = offset
	o.count++
}

// each passes the offsets at positions [at, at+count) to the callback.
func (o *offsets) each(at, count int, do func(offset uint32)) {
	var offset uint32
	var steps []byte
	for i := at - at%offsetBlock; i < at+count; i++ {
		if i%offsetBlock == 0 {
			b := o.blocks[i/offsetBlock]
			offset, steps = b.offset, o.steps[b.steps:]
		} else {
			step, n := binary.Uvarint(steps)
			offset, steps = offset+uint32(step)*offsetUnit, steps[n:]
		}
		if i >= at {
			do(offset)
		}
	}
}

// cut truncates the list to the given length, which must be at least 1.
func (o *offsets) cut(count int) {
	block := (count - 1) / offsetBlock
	whole := block * offsetBlock
	rest := make([]uint32, 0, offsetBlock)
	o.each(whole, count-whole, func(offset uint32) { rest = append(rest, offset) })
	o.count, o.steps, o.blocks = whole, o.steps[:o.blocks[block].steps], o.blocks[:block]
	for _, offset := range rest {
		o.add(offset)
	}
}
