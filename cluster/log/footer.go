package log

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/warrenmq/warren/internal/varint"
)

const trailerBytes = 40

var trailerMagic = []byte("WARRENFT")

// footer encodes the footer record and trailer that seal a segment. The argument "end" is the file offset for the footer record. As a side
// effect, footer stores each section's offset in x.
func (s *segment) footer(x index, end int64) (record, trailer []byte) {
	record = make([]byte, headBytes)
	ids := slices.Sorted(maps.Keys(x))
	for _, id := range ids {
		for i := range x[id].events {
			record = x[id].events[i].appendSection(record, end, s.seed)
		}
		record = x[id].ingested.appendSection(record, end, s.seed)
	}
	at := len(record)
	record = appendDirectory(record, ids, x)
	directory := record[at:]

	trailer = make([]byte, trailerBytes)
	copy(trailer, trailerMagic)
	le := binary.LittleEndian
	le.PutUint64(trailer[8:], s.number)
	le.PutUint32(trailer[16:], uint32(end))
	le.PutUint32(trailer[20:], uint32(end)+uint32(at))
	le.PutUint32(trailer[24:], uint32(len(directory)))
	le.PutUint32(trailer[28:], checksum(directory))
	le.PutUint32(trailer[32:], s.seed)
	le.PutUint32(trailer[36:], checksum(trailer[:36]))

	body := record[headBytes:]
	h := head{kind: kindFooter, bodyBytes: uint32(len(body)), bodyCRC: checksum(body)}
	h.put(record)
	stamp(record, s.seed, end)
	record = append(record, make([]byte, align(int64(len(record)))-int64(len(record)))...)
	return record, trailer
}

// appendSection appends a footer section with the locations of e's entries. It stores the section's file offset in e.
func (e *event) appendSection(record []byte, end int64, seed uint32) []byte {
	e.section = uint32(end) + uint32(len(record))
	if e.offsets != nil {
		e.offsets.each(0, int(e.count), func(offset uint32) { record = binary.LittleEndian.AppendUint32(record, offset) })
	}
	for _, p := range e.pairs {
		record = appendPair(record, p, seed)
	}
	return record
}

func appendDirectory(b []byte, ids []uint64, x index) []byte {
	b = binary.AppendUvarint(b, uint64(len(ids)))
	for _, id := range ids {
		g := x[id]
		b = binary.AppendUvarint(b, id)
		b = binary.AppendUvarint(b, g.bytes)
		events := g.events
		if g.ingested.kind != 0 {
			events = append(slices.Clip(events), g.ingested)
		}
		b = binary.AppendUvarint(b, uint64(len(events)))
		for _, e := range events {
			b = append(b, byte(e.kind))
			b = binary.AppendUvarint(b, e.first)
			switch e.kind {
			case kindSpan, kindIngested:
				b = binary.AppendUvarint(b, e.last-e.first)
				fallthrough
			case kindEntry:
				b = binary.AppendUvarint(b, uint64(e.count))
				b = binary.AppendUvarint(b, uint64(e.section))
			}
		}
	}
	return b
}

// trailer locates the parts of a sealed segment.
type trailer struct {
	number    uint64
	seed      uint32
	end       uint32
	directory uint32
	bytes     uint32
	sum       uint32
}

func parseTrailer(b []byte) (trailer, bool) {
	le := binary.LittleEndian
	if len(b) < trailerBytes || !bytes.HasPrefix(b, trailerMagic) || le.Uint32(b[36:]) != checksum(b[:36]) {
		return trailer{}, false
	}
	return trailer{
		number:    le.Uint64(b[8:]),
		end:       le.Uint32(b[16:]),
		directory: le.Uint32(b[20:]),
		bytes:     le.Uint32(b[24:]),
		sum:       le.Uint32(b[28:]),
		seed:      le.Uint32(b[32:]),
	}, true
}

var errDirectory = errors.New("malformed index in segment footer")

// parseDirectory decodes a footer's directory. Every listed section must lie within the file offsets [from, to).
func parseDirectory(b []byte, from, to int64) (index, error) {
	r := varint.NewReader(b)
	groups := r.Count(3)
	x := make(index, groups)
	var before uint64
	for i := range groups {
		id := r.Uvarint()
		g := &groupIndex{bytes: r.Uvarint()}
		g.events = make([]event, 0, r.Count(2))
		for range cap(g.events) {
			e, err := parseEvent(&r, from, to)
			switch {
			case err != nil:
				return nil, err
			case g.ingested.kind != 0: // no event may follow the ingested bodies
				return nil, errDirectory
			case e.kind == kindIngested:
				g.ingested = e
			default:
				g.events = append(g.events, e)
			}
		}
		if r.Failed() || (i > 0 && id <= before) {
			return nil, errDirectory
		}
		before = id
		x[id] = g
	}
	if !r.Done() {
		return nil, errDirectory
	}
	return x, nil
}

func parseEvent(r *varint.Reader, from, to int64) (event, error) {
	if r.Len() == 0 {
		return event{}, errDirectory
	}
	e := event{kind: kind(r.Byte()), first: r.Uvarint()}
	switch e.kind {
	case kindTruncate, kindRelease, kindDrop:
		return e, nil
	case kindEntry, kindSpan, kindIngested:
	default:
		return event{}, errDirectory
	}
	size, more := uint64(4), uint64(0)
	if e.kind != kindEntry {
		size, more = pairBytes, r.Uvarint()
	}
	count, section := r.Uvarint(), r.Uvarint()
	if e.kind == kindEntry {
		more = count - 1
	}
	badRange := e.first == 0 || more >= math.MaxUint64-e.first
	badCount := (count == 0 && e.kind != kindSpan) || (count > 0 && count-1 > more)
	badSection := section < uint64(from) || section > uint64(to) || count > (uint64(to)-section)/size
	if r.Failed() || badRange || badCount || badSection {
		return event{}, errDirectory
	}
	e.last, e.count, e.section = e.first+more, uint32(count), uint32(section)
	return e, nil
}

// loadFooter reads the index of a sealed segment. It returns false if the segment has no intact footer.
func (s *segment) loadFooter(f File, size int64) (bool, error) {
	if size < blockBytes+trailerBytes {
		return false, nil
	}
	b := make([]byte, min(size-blockBytes, directoryGuess))
	err := readFull(f, b, size-int64(len(b)))
	if unreadable(err) { // the bad sector may lie outside the footer, so retry with just the trailer
		b = b[len(b)-trailerBytes:]
		err = readFull(f, b, size-trailerBytes)
	}
	switch {
	case unreadable(err):
		return false, nil
	case err != nil:
		return false, fmt.Errorf("read footer: %w", err)
	}
	t, ok := parseTrailer(b[len(b)-trailerBytes:])
	stop := size - trailerBytes // end of the footer record
	if !ok || t.number != s.number || t.seed != s.seed || t.end < blockBytes || int64(t.end)+headBytes > int64(t.directory) ||
		int64(t.directory)+int64(t.bytes) > stop {
		return false, nil
	}
	d := make([]byte, t.bytes)
	if from := size - int64(len(b)); int64(t.directory) >= from {
		copy(d, b[int64(t.directory)-from:])
	} else if err := readFull(f, d, int64(t.directory)); unreadable(err) {
		return false, nil
	} else if err != nil {
		return false, fmt.Errorf("read the index in the segment footer: %w", err)
	}
	if checksum(d) != t.sum {
		return false, nil
	}
	x, err := parseDirectory(d, int64(t.end)+headBytes, int64(t.directory))
	if err != nil {
		return false, nil // valid checksum but invalid content: scan the records instead
	}
	s.index, s.end, s.size, s.sealed = x, int64(t.end), size, true
	return true, nil
}
