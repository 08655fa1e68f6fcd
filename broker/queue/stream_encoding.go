package queue

import (
	"encoding/binary"
	"slices"
)

// In a control batch, these fields follow the queue ID:
//
//	close segment    last u64
//	commit segment   number u64, size u64, checksum u64
//	lose segment     number u64, in recovery u8, kept segments u32, each: first, last, bytes, oldest, newest, size, checksum as u64
//	store offsets    named values
//	delete offset    name
//	declare publisher reference and node as names, epoch u64, replaced generation u64
//	restore tracking backup u64, from u64, offsets and publishers as named values
//	named values: count u32, each: name, value u64
//	name: length u32 and bytes
//
// In a snapshot, a queue's stream state follows its ledger:
//
//	segments uv, each: number uv, first uv, last - first uv, bytes uv, oldest zigzag uv, newest zigzag uv, size uv, checksum u64,
//	    runs uv, last - last chunk uv, owners uv, each by owner: owner u64, bytes uv; gaps: uv length and bytes
//	pending segment: number uv (0: none), [last uv]
//	offsets as named values, by name
//	publishers uv, least recently used first, each: name, ID uv, stored u8, generation uv, node as a name, epoch uv
const (
	leastNamedValue = 4 + 8
	leastPublisher  = 4 + 3 + 4 + 1
	leastSegment    = 10 + 8
	leastOwnerShare = 8 + 1

	// hasStream is set in the bitmask of a queue's ledger counters if the stream state follows.
	hasStream = 1 << 62
	// hasSegments is set in a snapshot's level if the last segment number follows.
	hasSegments = 1 << 32
)

func appendStreamName(dst []byte, name string) []byte {
	return append(binary.LittleEndian.AppendUint32(dst, uint32(len(name))), name...)
}

func (r *reader) streamName() string { return string(r.take(uint64(r.u32()))) }

func appendNamedValues(dst []byte, list []NamedValue) []byte {
	le := binary.LittleEndian
	dst = le.AppendUint32(dst, uint32(len(list)))
	for _, v := range list {
		dst = le.AppendUint64(appendStreamName(dst, v.Name), v.Value)
	}
	return dst
}

func (r *reader) namedValues() []NamedValue {
	n := r.count32(leastNamedValue)
	if n == 0 {
		return nil
	}
	list := make([]NamedValue, n)
	for i := range list {
		list[i] = NamedValue{Name: r.streamName(), Value: r.u64()}
	}
	return list
}

func (q *Queue) appendStream(dst []byte) []byte {
	a := &q.stream.archive
	dst = binary.AppendUvarint(dst, uint64(len(a.files)))
	for i := range a.files {
		dst = a.files[i].append(dst)
	}
	if a.pending == nil {
		dst = append(dst, 0)
	} else {
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, a.pending.Number), a.pending.Last)
	}
	return q.stream.publishers.append(appendNamedValues(dst, q.Offsets()))
}

func (p *publishers) append(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(p.byName)))
	for e := p.order.Front(); e != nil; e = e.Next() {
		r, stored := e.Value.(*publisherRecord), byte(0)
		if r.stored {
			stored = 1
		}
		dst = append(binary.AppendUvarint(appendStreamName(dst, r.Name), r.Value), stored)
		dst = binary.AppendUvarint(appendStreamName(binary.AppendUvarint(dst, r.Generation), r.Node), r.Epoch)
	}
	return dst
}

func (f *file) append(dst []byte) []byte {
	for _, v := range [...]uint64{f.Number, f.First, f.Last - f.First, f.Bytes} {
		dst = binary.AppendUvarint(dst, v)
	}
	dst = binary.AppendVarint(binary.AppendVarint(dst, f.Oldest), f.Newest)
	dst = binary.LittleEndian.AppendUint64(binary.AppendUvarint(dst, f.Size), f.Checksum)
	for _, v := range [...]uint64{f.runs, f.Last - f.lastChunk, uint64(len(f.owners))} {
		dst = binary.AppendUvarint(dst, v)
	}
	for _, share := range f.owners {
		dst = binary.AppendUvarint(binary.LittleEndian.AppendUint64(dst, uint64(share.owner)), share.bytes)
	}
	return f.gaps.append(dst)
}

// restoreStream decodes the output of appendStream. Once the queue has its runs, restoreSegments must complete the result.
func (q *Queue) restoreStream(r *reader) {
	s := q.needStream()
	var before file
	for range r.countUvarint(leastSegment) {
		f := r.file(q.id)
		if r.bad || f.Number == 0 || f.First <= before.Last {
			r.fail()
			return
		}
		s.archive.insert(len(s.archive.files), f)
		before = f
	}
	if number := r.uvarint(); number != 0 {
		s.archive.pending = &file{Segment: Segment{Number: number, Last: r.uvarint()}}
	}
	valid, name := true, ""
	for _, offset := range r.namedValues() {
		stored := q.storeOffset(offset)
		valid, name = valid && stored && offset.Name > name, offset.Name
	}
	for i := range r.countUvarint(leastPublisher) {
		p := publisherRecord{NamedValue{r.streamName(), r.uvarint()}, r.boolean(), Declaration{r.uvarint(), r.streamName(), r.uvarint()}}
		valid = valid && i < MaxStreamPublishers && validStreamName(p.Name) && s.publishers.byName[p.Name] == nil
		if valid {
			*s.publishers.need(p.Name) = p
		}
	}
	if !valid || s.empty() {
		r.fail()
	}
}

func (r *reader) file(q ID) file {
	f := file{Segment: Segment{Queue: q, Number: r.uvarint(), First: r.uvarint()}}
	extent := r.uvarint()
	f.Last, f.Bytes, f.Oldest, f.Newest = f.First+extent, r.uvarint(), r.varint(), r.varint()
	f.Size, f.Checksum, f.runs = r.uvarint(), r.u64(), r.uvarint()
	lastRun := r.uvarint()
	f.lastChunk = f.Last - lastRun
	valid := extent < maxSegmentMessages && f.First < highest-extent && f.Oldest <= f.Newest && f.runs > 0 && f.runs <= extent+1 && lastRun <= extent
	before, unowned := Owner(0), f.Bytes
	for range r.countUvarint(leastOwnerShare) {
		share := ownerShare{Owner(r.u64()), r.uvarint()}
		valid = valid && share.owner > before && share.bytes > 0 && share.bytes <= unowned
		f.owners, before, unowned = append(f.owners, share), share.owner, unowned-share.bytes
	}
	if !valid {
		r.fail()
	}
	f.gaps = r.gaps(extent)
	return f
}

// restoreSegments checks a restored queue's segments against its runs, and adds them to the index.
func (x *segmentIndex) restoreSegments(q *Queue) error {
	a := &q.streamOrEmpty().archive
	segments := slices.Collect(q.Segments(0))
	if n := len(a.files); n > 0 && a.files[n-1].Last >= q.firstInLog() {
		return malformed("segment that overlaps later messages")
	}
	if p := a.pending; p != nil {
		f := q.measure(func(f *file) bool { return f.Last >= p.Last })
		if f.runs == 0 || f.Last != p.Last {
			return malformed("pending segment")
		}
		f.Number = p.Number
		a.pending, segments = &f, append(segments, f.Segment)
	}
	for _, s := range segments {
		if s.Number > x.last || x.places[s.Number].queue != nil {
			return malformed("number of a segment")
		}
		x.add(q, &s)
	}
	return nil
}
