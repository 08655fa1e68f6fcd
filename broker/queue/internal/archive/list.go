package archive

import (
	"encoding/binary"
	"slices"
	"sort"

	"github.com/warrenmq/warren/broker/queue/internal/ident"
	"github.com/warrenmq/warren/internal/varint"
	"github.com/warrenmq/warren/internal/xmaps"
)

// List holds the segments of one stream. They are always taken from the oldest runs, so every segment precedes every run. A segment's
// messages never change. It is removed as a whole. The zero value is an empty list.
type List struct {
	files   []File // ascending by sequence number
	Pending *File  // nil unless a segment is closed but not committed

	messages, bytes, runs uint64 // sums over files
	owned                 map[ident.Owner]uint64

	offloaded      int // number of offloaded files
	offloadedBytes uint64
}

// Files returns the committed files in order. The caller must not change them.
func (a *List) Files() []File { return a.files }

// Messages returns the number of messages in the committed files.
func (a *List) Messages() uint64 { return a.messages }

// Bytes returns the size of the messages in the committed files.
func (a *List) Bytes() uint64 { return a.bytes }

// Runs returns the number of runs that the committed files replaced.
func (a *List) Runs() uint64 { return a.runs }

// Owned returns the parts of Bytes by owner. The caller must not change the map.
func (a *List) Owned() map[ident.Owner]uint64 { return a.owned }

// Empty reports whether the list has neither a committed nor a pending file.
func (a *List) Empty() bool { return len(a.files) == 0 && a.Pending == nil }

// Insert adds a file at index i.
func (a *List) Insert(i int, f File) {
	a.files = slices.Insert(a.files, i, f)
	a.messages, a.bytes, a.runs = a.messages+f.Messages(), a.bytes+f.Bytes, a.runs+f.Runs
	a.countOffloaded(&f, 1)
	for _, share := range f.Owners {
		xmaps.Put(&a.owned, share.Owner, a.owned[share.Owner]+share.Bytes)
	}
}

// Delete removes files [i, j).
func (a *List) Delete(i, j int) {
	for _, f := range a.files[i:j] {
		a.messages, a.bytes, a.runs = a.messages-f.Messages(), a.bytes-f.Bytes, a.runs-f.Runs
		a.countOffloaded(&f, -1)
		for _, share := range f.Owners {
			a.owned[share.Owner] -= share.Bytes
			if a.owned[share.Owner] == 0 {
				delete(a.owned, share.Owner)
			}
		}
	}
	a.files = slices.Delete(a.files, i, j)
	if len(a.files) == 0 {
		a.files, a.owned = nil, nil
	}
}

// Search returns the index of the first file that ends at or after seq.
func (a *List) Search(seq uint64) int { return len(a.files) - len(a.From(seq)) }

// From returns the files that end at or after seq.
func (a *List) From(seq uint64) []File {
	if n := len(a.files); n == 0 || a.files[n-1].Last < seq {
		return nil
	}
	return a.files[sort.Search(len(a.files), func(i int) bool { return a.files[i].Last >= seq }):]
}

// Live counts the messages in r.
func (a *List) Live(r ident.Range) (n uint64) {
	for _, f := range a.From(r.First) {
		n += f.Overlap(r)
	}
	return n
}

// isChunked is set in the encoded number of a pending file that has Segment.Chunked.
const isChunked = 1 << 62

// Append encodes the list for a snapshot:
//
//	files uv, each: see File.append
//	pending file: number uv (0: none; see isChunked), [last uv]
func (a *List) Append(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(a.files)))
	for i := range a.files {
		dst = a.files[i].append(dst)
	}
	if a.Pending == nil {
		return append(dst, 0)
	}
	number := a.Pending.Number
	if a.Pending.Chunked {
		number |= isChunked
	}
	return varint.AppendUvarints(dst, number, a.Pending.Last)
}

// Restore decodes the output of Append into an empty list. The pending file has only its Number, Last and Chunked: the caller must measure
// it again.
func (a *List) Restore(r *varint.Reader, q ident.ID) {
	var before File
	for range r.Count(leastSegment) {
		f := readFile(r, q)
		if r.Failed() || f.Number == 0 || f.First <= before.Last {
			r.Fail()
			return
		}
		if f.Uploader == before.Uploader {
			f.Uploader = before.Uploader // shares the string's memory
		}
		a.Insert(len(a.files), f)
		before = f
	}
	if number := r.Uvarint(); number != 0 {
		a.Pending = &File{Segment: Segment{Number: number &^ isChunked, Chunked: number&isChunked != 0, Last: r.Uvarint()}}
		if a.Pending.Number == 0 {
			r.Fail()
		}
	}
}
