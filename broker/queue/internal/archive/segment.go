// Package archive records which segment files hold the older messages of streams. A List has the files of one stream, and an Index finds a
// file in any list of a group by its number. The package never touches the files themselves.
//
// The records are part of the replicated state machine in package queue, so they are deterministic, and a change to their encoding requires
// a new cluster level. Package queue exports Segment, so what only the state machine needs belongs on File. The package takes no locks.
package archive

import (
	"encoding/binary"
	"math"
	"math/bits"

	"github.com/warrenmq/warren/broker/queue/internal/gaps"
	"github.com/warrenmq/warren/broker/queue/internal/ident"
	"github.com/warrenmq/warren/internal/varint"
)

// Segment describes a stream's segment file: an immutable copy of a range of messages, which replaces their runs. Every replica has the
// same bytes. Segments require level 4.
type Segment struct {
	Number      uint64 // unique in the group, starting at 1
	Queue       ident.ID
	First, Last uint64 // sequence numbers of the file's first and last message
	Bytes       uint64 // size of the messages, as in Queue.Bytes

	Oldest, Newest int64 // earliest and latest append time, in Unix nanoseconds

	Size     uint64 // size of the file
	Checksum uint64 // identifies the file's content

	// Chunked is set for a pending segment whose file must have format 2, which requires level 5. A committed file states its own format.
	Chunked bool

	// Offloaded is set while the object store has the file, so that replicas need no copy. It requires level 5.
	Offloaded bool
	// Uploader is the ID of the cluster that has uploaded the file, which is part of the object's key. It is empty if the segment was never
	// offloaded, and stays set if the segment is recalled. A cluster's ID can change in a forced recovery.
	Uploader string

	gaps *gaps.List // known only to the state
}

// MaxMessages is the most sequence numbers in one segment, so that Ref.Ordinal can address each of them.
const MaxMessages = math.MaxUint32

// Ref returns the address of the segment's message with the given sequence number.
func (s *Segment) Ref(seq uint64) ident.Ref {
	return ident.Ref{Index: ident.InSegment | s.Number, Ordinal: uint32(seq - s.First)}
}

// Messages returns the number of messages in the segment. A sub-batch counts once per record.
func (s *Segment) Messages() uint64 { return s.messagesBefore(s.Last + 1) }

// messagesBefore counts the messages below seq, which must not be below First.
func (s *Segment) messagesBefore(seq uint64) uint64 {
	next, missing := s.gaps.Locate(seq - s.First)
	return next - missing
}

// Next returns the sequence number of the segment's first message at or after seq, which must not be above Last.
func (s *Segment) Next(seq uint64) uint64 {
	next, _ := s.gaps.Locate(max(seq, s.First) - s.First)
	return s.First + next
}

// Overlap returns how many of the segment's messages are in r.
func (s *Segment) Overlap(r ident.Range) uint64 {
	first, last := max(s.First, r.First), min(s.Last, r.Last)
	if first > last {
		return 0
	}
	return s.messagesBefore(last+1) - s.messagesBefore(first)
}

// File is a Segment and what the state must remember of the runs that it replaced.
type File struct {
	Segment
	Runs      uint64
	LastChunk uint64  // first sequence number of the last run
	Owners    []Share // ascending; immutable
}

// Share is the size of one user's messages in a segment.
type Share struct {
	Owner ident.Owner
	Bytes uint64
}

// Extend adds a run of the given size and append time to the end of a file that is being measured. It returns false, and changes
// nothing, if the file would span more than MaxMessages sequence numbers.
func (f *File) Extend(first, next, bytes uint64, at int64) bool {
	switch {
	case f.Runs == 0:
		f.First, f.Oldest, f.Newest = first, at, at
	case next-f.First > MaxMessages:
		return false
	case first > f.Last+1:
		f.gaps = f.gaps.Add(f.Last+1-f.First, first-f.First)
	}
	f.Last, f.LastChunk = next-1, first
	f.Oldest, f.Newest = min(f.Oldest, at), max(f.Newest, at)
	f.Bytes += bytes
	f.Runs++
	return true
}

// CanKeep reports whether the parts are ascending, disjoint and inside f, and begin and end with a message.
func (f *File) CanKeep(parts []Segment) bool {
	next := f.First
	for _, part := range parts {
		if part.First < next || part.Last < part.First || part.Last > f.Last || part.Oldest > part.Newest {
			return false
		}
		if f.Next(part.First) != part.First || f.Next(part.Last) != part.Last {
			return false
		}
		next = part.Last + 1
	}
	return true
}

// Part returns the record for a new file with some of f's messages. It estimates the runs and the owners' shares.
func (f *File) Part(s Segment) File {
	s.gaps = f.gaps.Within(s.First-f.First, s.Last-f.First)
	part := File{Segment: s, Runs: max(scale(f.Runs, s.Messages(), f.Messages()), 1), LastChunk: min(max(f.LastChunk, s.First), s.Last)}
	for _, share := range f.Owners {
		if bytes := scale(share.Bytes, min(s.Bytes, f.Bytes), f.Bytes); bytes > 0 {
			part.Owners = append(part.Owners, Share{share.Owner, bytes})
		}
	}
	return part
}

// scale returns n * part / whole, for 0 < whole and part <= whole.
func scale(n, part, whole uint64) uint64 {
	high, low := bits.Mul64(n, part)
	quotient, _ := bits.Div64(high, low, whole)
	return quotient
}

// The minimum encoded sizes.
const (
	leastSegment    = 10 + 8
	leastOwnerShare = 8 + 1
)

// append encodes the file for a snapshot:
//
//	number uv, first uv, last - first uv, bytes uv, oldest zigzag uv, newest zigzag uv, size uv, checksum u64,
//	runs uv (see hasUploader), last - last chunk uv, owners uv, each by owner: owner u64, bytes uv; gaps: uv length and bytes; [uploader]
func (f *File) append(dst []byte) []byte {
	dst = varint.AppendUvarints(dst, f.Number, f.First, f.Last-f.First, f.Bytes)
	dst = binary.AppendVarint(binary.AppendVarint(dst, f.Oldest), f.Newest)
	dst = binary.LittleEndian.AppendUint64(binary.AppendUvarint(dst, f.Size), f.Checksum)
	dst = varint.AppendUvarints(dst, f.Runs|f.tierFlags(), f.Last-f.LastChunk, uint64(len(f.Owners)))
	for _, share := range f.Owners {
		dst = binary.AppendUvarint(binary.LittleEndian.AppendUint64(dst, uint64(share.Owner)), share.Bytes)
	}
	return f.appendUploader(f.gaps.Append(dst))
}

func readFile(r *varint.Reader, q ident.ID) File {
	f := File{Segment: Segment{Queue: q, Number: r.Uvarint(), First: r.Uvarint()}}
	extent := r.Uvarint()
	f.Last, f.Bytes, f.Oldest, f.Newest = f.First+extent, r.Uvarint(), r.Varint(), r.Varint()
	f.Size, f.Checksum, f.Runs = r.Uvarint(), r.Uint64(), r.Uvarint()
	tier, lastRun := f.Runs&(hasUploader|isOffloaded), r.Uvarint()
	f.Runs &^= tier
	f.LastChunk = f.Last - lastRun
	valid := extent < MaxMessages && f.First < math.MaxInt64-extent && f.Oldest <= f.Newest
	valid = valid && f.Runs > 0 && f.Runs <= extent+1 && lastRun <= extent
	before, unowned := ident.Owner(0), f.Bytes
	for range r.Count(leastOwnerShare) {
		share := Share{ident.Owner(r.Uint64()), r.Uvarint()}
		valid = valid && share.Owner > before && share.Bytes > 0 && share.Bytes <= unowned
		f.Owners, before, unowned = append(f.Owners, share), share.Owner, unowned-share.Bytes
	}
	if !valid {
		r.Fail()
	}
	f.gaps = gaps.Read(r, extent)
	f.readTier(r, tier)
	return f
}
