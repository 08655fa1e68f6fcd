package queue

import (
	"encoding/binary"
	"iter"
	"sort"
)

// gapsPerMark is the most gaps that a search decodes.
const gapsPerMark = 64

// gaps lists the unused sequence numbers inside a segment. A stream that was copied from RabbitMQ can have a gap after every few messages,
// so a short gap takes little more than 2 bytes. Positions count from the segment's first message. A nil list is empty, and a list is
// immutable once its segment is closed.
type gaps struct {
	data  []byte    // for each gap: the distance from the previous gap's end uv, length uv
	marks []gapMark // the state before every gapsPerMark-th gap
	last  gapMark   // the state after the last gap
	count int
}

// gapMark is a place between two gaps.
type gapMark struct {
	offset  uint32 // in data
	end     uint32 // position after the previous gap
	missing uint32 // total length of the previous gaps
}

// add appends the gap [start, end), and returns the list. A message must separate it from the previous gap.
func (g *gaps) add(start, end uint64) *gaps {
	if g == nil {
		g = new(gaps)
	}
	if g.count%gapsPerMark == 0 {
		g.marks = append(g.marks, g.last)
	}
	g.data = binary.AppendUvarint(binary.AppendUvarint(g.data, start-uint64(g.last.end)), end-start)
	g.last, g.count = gapMark{uint32(len(g.data)), uint32(end), g.last.missing + uint32(end-start)}, g.count+1
	return g
}

// after yields the start and end of each gap that follows a mark.
func (g *gaps) after(mark gapMark) iter.Seq2[uint64, uint64] {
	return func(yield func(start, end uint64) bool) {
		for r, end := (reader{b: g.encoded()[mark.offset:]}), uint64(mark.end); len(r.b) > 0; {
			start := end + r.uvarint()
			end = start + r.uvarint()
			if !yield(start, end) {
				return
			}
		}
	}
}

func (g *gaps) encoded() []byte {
	if g == nil {
		return nil
	}
	return g.data
}

// locate returns the first position of a message at or after pos, and the number of unused positions before that message.
func (g *gaps) locate(pos uint64) (next, missing uint64) {
	switch {
	case g == nil:
		return pos, 0
	case pos >= uint64(g.last.end):
		return pos, uint64(g.last.missing)
	}
	mark := g.marks[sort.Search(len(g.marks), func(i int) bool { return uint64(g.marks[i].end) > pos })-1]
	missing = uint64(mark.missing)
	for start, end := range g.after(mark) {
		if start > pos {
			break
		}
		pos, missing = max(pos, end), missing+end-start
	}
	return pos, missing
}

// within returns the gaps between the messages at two positions, relative to the first.
func (g *gaps) within(first, last uint64) (part *gaps) {
	for start, end := range g.after(gapMark{}) {
		if start > first && end <= last {
			part = part.add(start-first, end-first)
		}
	}
	return part
}

func (g *gaps) append(dst []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(g.encoded()))), g.encoded()...)
}

// gaps decodes the gaps of a segment whose last message is at the given position.
func (r *reader) gaps(last uint64) (g *gaps) {
	data := reader{b: r.take(r.uvarint())}
	for end := uint64(0); len(data.b) > 0; {
		distance, length := data.uvarint(), data.uvarint()
		if data.bad || distance == 0 || length == 0 || distance > last-end || length > last-end-distance {
			r.fail()
			return nil
		}
		g = g.add(end+distance, end+distance+length)
		end += distance + length
	}
	return g
}
