package log

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"slices"
	"syscall"

	"github.com/warrenmq/warren/internal/xmaps"
)

const scanWindow = 1 << 20

// scan is the raw result of reading a segment's records. The result may include an unsynced tail.
type scan struct {
	items  []item
	synced int64 // highest synced offset in any intact record
	end    int64 // offset after the last record
	stray  bool  // whether leftover data after the last record could pass for records; it must be zeroed before appending
	short  bool  // the file is truncated

	unread []int64 // pages that the disk cannot read, ascending
	blind  int64   // end offset of the unreadable pages that may hide synced records of any group; 0 if there are none
}

// item is a record, or a range of bytes that is not a valid record.
type item struct {
	at, size int64
	kind     kind
	group    uint64
	index    uint64
	last     uint64 // last index of a span
	state    itemState
	unread   bool // whether part of the body is unreadable; such a record never counts as a torn write
}

type itemState uint8

const (
	intact  itemState = iota
	badBody           // the body is corrupt, but the head is intact
	noHead            // the content is unknown
)

// scanner reads a segment's file through a sliding buffer.
type scanner struct {
	f    File
	seed uint32
	size int64
	buf  []byte
	from int64 // file offset of the window

	unread map[int64]bool // pages that the disk cannot read
}

// window returns n bytes at pos, or fewer at the end of the file. n must not exceed scanWindow/2.
func (s *scanner) window(pos int64, n int) ([]byte, error) {
	n = int(min(int64(n), s.size-pos))
	if n <= 0 {
		return nil, nil
	}
	if pos < s.from || pos+int64(n) > s.from+int64(len(s.buf)) {
		s.buf = s.buf[:min(int64(cap(s.buf)), s.size-pos)]
		s.from = pos
		if err := s.fill(); err != nil {
			s.buf = s.buf[:0]
			return nil, fmt.Errorf("read segment: %w", err)
		}
	}
	at := pos - s.from
	return s.buf[at : at+int64(n)], nil
}

// fill reads the window from the file. Unreadable pages are added to s.unread and replaced with zeros in the buffer.
func (s *scanner) fill() error {
	if !s.misses(s.from, s.from+int64(len(s.buf))) {
		if err := readFull(s.f, s.buf, s.from); !unreadable(err) {
			return err
		}
	}
	for at := s.from; at < s.from+int64(len(s.buf)); {
		page := at - at%blockBytes
		part := s.buf[at-s.from : min(int64(len(s.buf)), page+blockBytes-s.from)]
		if !s.unread[page] {
			err := readFull(s.f, part, at)
			if err != nil && !unreadable(err) {
				return err
			}
			if err != nil {
				xmaps.Put(&s.unread, page, true)
			}
		}
		if s.unread[page] {
			clear(part)
		}
		at += int64(len(part))
	}
	return nil
}

// misses reports whether any part of [from, to) is known to be unreadable.
func (s *scanner) misses(from, to int64) bool { return s.missed(from, to) > 0 }

// missed returns the end of the last unreadable page that overlaps [from, to), or 0 if there is none.
func (s *scanner) missed(from, to int64) (end int64) {
	for page := range s.unread {
		if page < to && from < page+blockBytes {
			end = max(end, page+blockBytes)
		}
	}
	return end
}

// unreadable reports whether err is a media error: the disk responds but has lost the data.
func unreadable(err error) bool { return errors.Is(err, syscall.EIO) }

// record returns the head at pos, and whether the head and the body are intact.
func (s *scanner) record(pos int64) (h head, headOK, bodyOK bool, err error) {
	b, err := s.window(pos, headBytes)
	if err != nil {
		return head{}, false, false, err
	}
	h, ok := parseHead(b, s.seed)
	if !ok || pos+headBytes+int64(h.bodyBytes) > s.size {
		return head{}, false, false, nil
	}
	var sum uint32
	for at, left := pos+headBytes, int64(h.bodyBytes); left > 0; {
		b, err := s.window(at, int(min(left, scanWindow/2)))
		if err != nil {
			return head{}, false, false, err
		}
		sum = crc32.Update(sum, castagnoli, b)
		at, left = at+int64(len(b)), left-int64(len(b))
	}
	return h, true, sum == h.bodyCRC && !s.misses(pos+headBytes, pos+headBytes+int64(h.bodyBytes)), nil
}

// next returns the offset of the first intact record at or after pos, or the file size if there is no such record. The result "stray" is
// true if the search skipped a valid head with a corrupt body.
func (s *scanner) next(pos int64) (at int64, stray bool, err error) {
	for ; pos < s.size; pos += 8 {
		b, err := s.window(pos, headBytes)
		if err != nil {
			return 0, false, err
		}
		if len(b) >= 8 && binary.LittleEndian.Uint64(b) == 0 {
			continue // a valid checksum is never zero, so no record begins here
		}
		if _, ok := parseHead(b, s.seed); !ok {
			continue
		}
		if _, headOK, bodyOK, err := s.record(pos); err != nil || (headOK && bodyOK) {
			return pos, stray, err
		}
		stray = true
	}
	return s.size, stray, nil
}

// scanSegment reads all records of a segment.
func scanSegment(f File, seed uint32, size int64) (*scan, error) {
	s := scanner{f: f, seed: seed, size: size, buf: make([]byte, 0, min(scanWindow, size))}
	out := &scan{synced: blockBytes, end: blockBytes}
	defer func() { out.unread = slices.Sorted(maps.Keys(s.unread)) }()
	for pos := int64(blockBytes); pos < size; {
		h, headOK, bodyOK, err := s.record(pos)
		switch {
		case err != nil:
			return nil, err
		case !headOK:
			at, stray, err := s.next(pos)
			if err != nil {
				return nil, err
			}
			if err := s.checkUnreadableGap(out, pos, at); err != nil {
				return nil, err
			}
			if at >= size {
				out.stray = stray
				return out, nil
			}
			out.items = append(out.items, item{at: pos, size: at - pos, state: noHead})
			pos = at
		case h.kind == kindFooter: // the records end here; the footer need not be intact, because it can be rebuilt from them
			out.stray = true
			return out, nil
		default:
			out.add(pos, &h, bodyOK, s.misses(pos+headBytes, pos+headBytes+int64(h.bodyBytes)))
			pos += h.size()
		}
	}
	return out, nil
}

// checkUnreadableGap examines [pos, at), a range without intact records. It sets out.blind if unreadable pages there may hide synced
// records. That is ruled out if the bytes at pos are readable zeros, because records are written back to back and the first hidden one
// would start at pos.
func (s *scanner) checkUnreadableGap(out *scan, pos, at int64) error {
	end := s.missed(pos, at)
	if end == 0 {
		return nil
	}
	b, err := s.window(pos, 8)
	if err != nil {
		return err
	}
	if s.misses(pos, pos+8) || len(bytes.Trim(b, "\x00")) > 0 {
		out.blind = min(end, s.size)
	}
	return nil
}

func (s *scan) add(pos int64, h *head, bodyOK, unread bool) {
	it := item{at: pos, size: h.size(), kind: h.kind, group: h.group, index: h.index, unread: unread}
	s.end = pos + h.size()
	if h.kind == kindSpan {
		it.last = h.term
	}
	if !bodyOK {
		it.state = badBody
		s.items = append(s.items, it)
		return
	}
	s.items = append(s.items, it)
	s.synced = max(s.synced, int64(h.synced))
}

// bound returns the offset up to which data may have been synced. A bad record below it is corruption, not a torn write.
func (s *scan) bound() int64 { return max(s.synced, s.blind) }

// cut drops the torn tail of an unacknowledged write, and reports whether there was one. The tail starts at the first bad record beyond the
// synced data (s.bound). A record with an unreadable page counts as corrupt instead, because the page may hold proof of a sync.
func (s *scan) cut() bool {
	for i, it := range s.items {
		if it.state != intact && !it.unread && it.at >= s.bound() {
			s.items, s.end, s.stray = s.items[:i], it.at, true
			return true
		}
	}
	return false
}

// corrupt reports whether the scan still has a bad item, or part of the segment is missing.
func (s *scan) corrupt() bool {
	return slices.ContainsFunc(s.items, func(it item) bool { return it.state != intact }) || s.short || s.end < s.bound()
}

// stretch is a byte range of a file.
type stretch struct{ from, to int64 }

// readable returns the readable parts of [from, to). The last part may be empty.
func (s *scan) readable(from, to int64) (parts []stretch) {
	for _, page := range s.unread {
		if from < min(page, to) {
			parts = append(parts, stretch{from, min(page, to)})
		}
		if page < to {
			from = max(from, page+blockBytes)
		}
	}
	return append(parts, stretch{min(from, to), to})
}

// readFull fills b from offset off. A short read is an error.
func readFull(f io.ReaderAt, b []byte, off int64) error {
	n, err := f.ReadAt(b, off)
	if n == len(b) {
		return nil
	}
	if err == nil || errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}
