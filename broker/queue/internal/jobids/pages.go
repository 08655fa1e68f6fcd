package jobids

import (
	"encoding/binary"
	"iter"
	"slices"
	"sort"
)

const (
	entryBytes = 8 + 16
	pageBytes  = 128 * entryBytes

	runningBit = 0x80 // in the highest byte of an entry's number, which no sequence number reaches
)

func numberOf(entry []byte) uint64 { return binary.LittleEndian.Uint64(entry) &^ (runningBit << 56) }
func isRunning(entry []byte) bool  { return entry[7]&runningBit != 0 }
func digestOf(entry []byte) Digest { return Digest(entry[8:]) }

// pages holds entries in ascending order. No page is empty.
type pages []page

// page keeps its entries in their snapshot encoding, so that a snapshot can share them.
type page struct {
	entries []byte
	dropped int  // bytes before entries that are still allocated
	shared  bool // a snapshot may read the entries, so they must be copied before any is overwritten
}

func (p *page) last() uint64 { return numberOf(p.entries[len(p.entries)-entryBytes:]) }

// offset returns the position of the first entry whose number satisfies found.
func (p *page) offset(found func(number uint64) bool) int {
	return entryBytes * sort.Search(len(p.entries)/entryBytes, func(i int) bool { return found(numberOf(p.entries[i*entryBytes:])) })
}

func (ps *pages) push(number uint64, d Digest) {
	if n := len(*ps); n == 0 || len((*ps)[n-1].entries) >= pageBytes {
		*ps = append(*ps, page{})
	}
	p := &(*ps)[len(*ps)-1]
	p.entries = append(binary.LittleEndian.AppendUint64(p.entries, number), d[:]...) // a snapshot never reads past its own length
}

// remove deletes the entries with numbers from first to last, and calls removed for each.
func (ps *pages) remove(first, last uint64, removed func(entry []byte)) {
	list := *ps
	from := sort.Search(len(list), func(i int) bool { return list[i].last() >= first })
	kept, to := from, from
	for ; to < len(list) && numberOf(list[to].entries) <= last; to++ {
		p := list[to]
		i, j := p.offset(func(n uint64) bool { return n >= first }), p.offset(func(n uint64) bool { return n > last })
		for e := p.entries[i:j]; len(e) > 0; e = e[entryBytes:] {
			removed(e)
		}
		if p.cut(i, j); len(p.entries) > 0 {
			list[kept] = p
			kept++
		}
	}
	if kept < len(list)-to { // close the gap from the side with fewer pages
		copy(list[to-kept:to], list[:kept])
		clear(list[:to-kept])
		list = list[to-kept:]
	} else {
		list = slices.Delete(list, kept, to)
	}
	if len(list) == 0 && cap(list) > 4 {
		list = nil
	}
	*ps = list
}

// within yields the page and the offset of each entry with a number from first to last.
func (ps pages) within(first, last uint64) iter.Seq2[*page, int] {
	return func(yield func(*page, int) bool) {
		for i := sort.Search(len(ps), func(i int) bool { return ps[i].last() >= first }); i < len(ps); i++ {
			p := &ps[i]
			for at := p.offset(func(n uint64) bool { return n >= first }); at < len(p.entries); at += entryBytes {
				if numberOf(p.entries[at:]) > last || !yield(p, at) {
					return
				}
			}
		}
	}
}

// cut deletes the bytes [i, j). It copies a page that is mostly unused, so that one old message does not keep a whole page allocated.
func (p *page) cut(i, j int) {
	switch {
	case i == 0:
		p.entries, p.dropped = p.entries[j:], p.dropped+j
	case p.shared:
		*p = page{entries: slices.Concat(p.entries[:i], p.entries[j:])}
	default:
		p.entries = slices.Delete(p.entries, i, j)
	}
	if n := len(p.entries); n > 0 && p.dropped+cap(p.entries) > 4*n+8*entryBytes {
		*p = page{entries: slices.Clone(p.entries)}
	}
}

func (ps pages) appendParts(parts [][]byte) [][]byte {
	head, bytes := len(parts), 0
	parts = append(parts, nil)
	for i := range ps {
		ps[i].shared = true
		parts, bytes = append(parts, ps[i].entries), bytes+len(ps[i].entries)
	}
	parts[head] = binary.AppendUvarint(nil, uint64(bytes/entryBytes))
	return parts
}
