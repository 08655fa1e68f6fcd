// Package gaps is a compact, searchable list of the unused sequence numbers inside a stream's segment.
//
// A stream that was copied from RabbitMQ can have a gap after every few messages, so a short gap takes little more than 2 bytes. Positions
// count from the segment's first message. The package takes no locks.
package gaps

import (
	"encoding/binary"
	"iter"
	"sort"

	"github.com/warrenmq/warren/internal/varint"
)

// gapsPerMark is the most gaps that a search decodes.
const gapsPerMark = 64

// List holds the gaps of one segment. A nil list is empty, and a list is immutable once its segment is closed.
type List struct {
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

// Add appends the gap [start, end), and returns the list. A message must separate it from the previous gap.
func (g *List) Add(start, end uint64) *List {
	if g == nil {
		g = new(List)
	}
	if g.count%gapsPerMark == 0 {
		g.marks = append(g.marks, g.last)
	}
	g.data = binary.AppendUvarint(binary.AppendUvarint(g.data, start-uint64(g.last.end)), end-start)
	g.last, g.count = gapMark{uint32(len(g.data)), uint32(end), g.last.missing + uint32(end-start)}, g.count+1
	return g
}

// after yields the start and end of each gap that follows a mark.
func (g *List) after(mark gapMark) iter.Seq2[uint64, uint64] {
	return func(yield func(start, end uint64) bool) {
		for r, end := varint.NewStrictReader(g.encoded()[mark.offset:]), uint64(mark.end); r.Len() > 0; {
			start := end + r.Uvarint()
			end = start + r.Uvarint()
			if !yield(start, end) {
				return
			}
		}
	}
}

func (g *List) encoded() []byte {
	if g == nil {
		return nil
	}
	return g.data
}

// Locate returns the first position of a message at or after pos, and the number of unused positions before that message.
func (g *List) Locate(pos uint64) (next, missing uint64) {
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

// Within returns the gaps between the messages at two positions, relative to the first.
func (g *List) Within(first, last uint64) (part *List) {
	for start, end := range g.after(gapMark{}) {
		if start > first && end <= last {
			part = part.Add(start-first, end-first)
		}
	}
	return part
}

// Append encodes the list for a snapshot.
func (g *List) Append(dst []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(g.encoded()))), g.encoded()...)
}

// Read decodes the gaps of a segment whose last message is at the given position.
func Read(r *varint.Reader, last uint64) (g *List) {
	data := varint.NewStrictReader(r.Bytes())
	for end := uint64(0); data.Len() > 0; {
		distance, length := data.Uvarint(), data.Uvarint()
		if data.Failed() || distance == 0 || length == 0 || distance > last-end || length > last-end-distance {
			r.Fail()
			return nil
		}
		g = g.Add(end+distance, end+distance+length)
		end += distance + length
	}
	return g
}
