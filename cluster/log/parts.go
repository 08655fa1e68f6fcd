package log

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/hashicorp/raft"
)

const (
	// probeBytes is the size of the first read of an entry that may be read in parts: its head and its first block.
	probeBytes = headBytes + minCheckedBlock
	// partAheadBytes limits how far a read continues beyond the requested range of an entry.
	partAheadBytes = 128 << 10
	// piecesMax is the maximum number of cached pieces of one entry.
	piecesMax = 256
	// pieceCost is the memory overhead of a piece, and partsCost that of a Parts.
	pieceCost = 96
	partsCost = 192
)

var errReadWhole = errors.New("the entry must be read whole")

// OpenPayload is like Payload, for a caller that needs only some of an entry's bytes. It returns either the whole payload, or Parts for
// reading ranges of it. If fromDisk is true, the caller should report to Consumed what it has used, so that the log can read ahead.
func (g *Group) OpenPayload(index uint64) (whole []byte, parts *Parts, fromDisk bool, err error) {
	var ingested, own *Parts
	e, fromDisk, err := g.bodyAgain(index, func(p location) (e raft.Log, fromDisk bool, err error) {
		if p.ingested {
			e, ingested, fromDisk, err = g.log.open(p)
		} else {
			e, own, fromDisk, err = g.log.open(p)
		}
		return e, fromDisk, err
	})
	switch {
	case err != nil || len(e.Data) > 0:
		return e.Data, nil, fromDisk, err
	case ingested != nil && ingested.term == e.Term: // the Raft entry wins only with a higher term; see Group.body
		return nil, ingested, true, nil
	}
	return e.Data, own, fromDisk, nil
}

// open is like fetch, but may return Parts instead of the entry's data.
func (l *Log) open(p location) (e raft.Log, parts *Parts, fromDisk bool, err error) {
	if e, ok := l.recent.get(p.key()); ok {
		l.stats.hits.Add(1)
		return e, nil, false, nil
	}
	e, parts, ok := l.ahead.getOrParts(p.key())
	if ok && (parts == nil || (parts.at.seg == p.seg && parts.at.changed == p.changed)) {
		l.stats.hits.Add(1)
		return e, parts, true, nil
	}
	e, parts, err = l.miss(p, p.group.consumers.plan(p.index, l.cfg.ReadAheadBytes))
	return e, parts, err == nil, err
}

// Parts reads verified ranges of one stored entry, and caches them. It is safe for concurrent use.
type Parts struct {
	at        location
	term      uint64
	start     int64 // file offset of the payload
	size      int
	checksums blockChecksums

	mu     sync.Mutex
	pieces []piece // oldest first
	bytes  int     // memory held by pieces
}

// piece is a verified range of whole blocks.
type piece struct {
	from int
	data []byte
	// since is the offset from which the payload has been read without a gap up to this piece.
	since int
}

func (p *piece) end() int { return p.from + len(p.data) }

// openParts returns Parts for the record at the given offset, whose first bytes are in b. It returns nil if the entry is at most wholeBytes
// long or has no usable block checksums. The caller then reads the entry whole, which detects any corruption of the entry itself.
func (s *segment) openParts(f File, b []byte, offset int64, p location, limit int64, wholeBytes int) *Parts {
	h, ok := s.entryHead(b, offset, p, limit)
	if !ok || !h.hasChecksums() || int(h.bodyBytes) <= wholeBytes {
		return nil
	}
	parts := &Parts{at: p, term: h.term, start: offset + headBytes, size: int(h.bodyBytes)}
	// A batch ends with its table of contents, so the last block is read together with the checksums that follow it.
	block, mark := checkedBlock(parts.size), h.checksumsHead()
	last := (parts.size - 1) / block * block
	if offset+h.size()+mark.size() > limit {
		return nil
	}
	tail := make([]byte, h.size()-headBytes-int64(last)+mark.size())
	if readFull(f, tail, parts.start+int64(last)) != nil {
		return nil
	}
	parts.checksums, ok = parseChecksums(tail[int64(len(tail))-mark.size():], s.seed, &h)
	if !ok {
		return nil
	}
	if data := tail[:parts.size-last]; parts.checksums.match(data, last) {
		parts.keep(piece{from: last, data: data[:len(data):len(data)], since: last})
	}
	if len(b) >= headBytes+block && parts.checksums.match(b[headBytes:headBytes+block], 0) {
		parts.keep(piece{data: slices.Clone(b[headBytes : headBytes+block])})
	}
	return parts
}

// Size returns the size of the payload.
func (r *Parts) Size() int { return r.size }

// ReadRange returns the payload from offset from up to offset to, or further. The result is immutable, and keeps pinned bytes in memory.
//
// After any error, the caller must use Group.Payload instead. That read finds out whether the entry is corrupt, and reports it for repair.
// Other causes are that compaction has moved the entry, or that the range is so large that readers should share the whole entry.
func (r *Parts) ReadRange(from, to int) (b []byte, pinned int, err error) {
	if from < 0 || from >= to || to > r.size || to-from >= sharedBytes {
		return nil, 0, errReadWhole
	}
	p, ok := r.find(from, to)
	if !ok {
		if p, err = r.read(from, to, p.since); err != nil {
			r.at.group.log.ahead.removeParts(r)
			return nil, 0, fmt.Errorf("group %d entry %d: %w", r.at.group.id, r.at.index, err)
		}
		r.keep(p)
	}
	return p.data[from-p.from:], len(p.data), nil
}

// find returns a piece that holds [from, to). If there is none, only the since field of the result is set, for the piece to be read.
func (r *Parts) find(from, to int) (piece, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	since := from
	for i := len(r.pieces) - 1; i >= 0; i-- {
		p := &r.pieces[i]
		if p.from > from || from > p.end() {
			continue
		}
		if to <= p.end() {
			return *p, true
		}
		since = min(since, p.since)
	}
	return piece{since: since}, false
}

// read reads and verifies the blocks that hold [from, to). It reads at least as much as was read without a gap before from. A sequential
// reader thus needs few reads, and at most half of the bytes are wasted.
func (r *Parts) read(from, to, since int) (piece, error) {
	l, block := r.at.group.log, r.checksums.block
	to = max(to, from+min(from-since, partAheadBytes))
	from, to = from/block*block, min((to+block-1)/block*block, r.size)
	l.stats.misses.Add(1)
	l.activity.reads.Begin()
	defer l.activity.reads.End()
	f, err := l.files.acquire(r.at.seg)
	if err != nil {
		return piece{}, err
	}
	defer l.files.release(r.at.seg)
	data := make([]byte, to-from)
	if err := readFull(f, data, r.start+int64(from)); err != nil {
		return piece{}, err
	}
	if !r.checksums.match(data, from) {
		return piece{}, errBodyChecksum
	}
	return piece{from: from, data: data, since: since}, nil
}

// keep caches a piece. One entry may take a quarter of the cache. Beyond that, its oldest pieces are dropped.
func (r *Parts) keep(p piece) {
	cache := r.at.group.log.ahead
	limit := max(int(cache.budget/4), 4*maxCheckedBlock)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pieces = append(r.pieces, p)
	r.bytes += len(p.data) + pieceCost
	for r.bytes > limit || len(r.pieces) > piecesMax {
		r.bytes -= len(r.pieces[0].data) + pieceCost
		r.pieces = slices.Delete(r.pieces, 0, 1)
	}
	cache.addParts(r, int64(partsCost+r.checksums.block+len(r.checksums.sums)+r.bytes)) // the checksums share a buffer with the last block
}

var errNotBuffered = errors.New("the entry cannot be read into the caller's buffer")

// PayloadInto is like Payload, for a committed entry that is needed only once. It reads into buf, and does not fill the caches. The result
// is either in buf or immutable.
//
// If ok is false, the entry is larger than buf, arrived with a snapshot, or is unreadable. The caller must then use Payload or OpenPayload,
// which return the error and report corruption for repair.
func (g *Group) PayloadInto(index uint64, buf []byte) (payload []byte, ok bool) {
	e, _, err := g.bodyAgain(index, func(p location) (e raft.Log, fromDisk bool, err error) {
		if p.ingested { // Group.body may need two entries at once, and there is only one buffer
			return raft.Log{}, false, errNotBuffered
		}
		if e, ok := g.log.recent.get(p.key()); ok {
			g.log.stats.hits.Add(1)
			return e, false, nil
		}
		e, err = g.log.readInto(p, buf)
		return e, true, err
	})
	if err != nil || len(e.Data) > len(buf) {
		return nil, false
	}
	return e.Data, true
}

// readInto reads one entry into buf, and verifies its checksum.
func (l *Log) readInto(p location, buf []byte) (raft.Log, error) {
	l.stats.misses.Add(1)
	l.activity.reads.Begin()
	defer l.activity.reads.End()
	f, err := l.files.acquire(p.seg)
	if err != nil {
		return raft.Log{}, err
	}
	defer l.files.release(p.seg)
	places, limit, err := p.seg.places(f, p, 1)
	if err != nil {
		return raft.Log{}, err
	}
	b, offset := make([]byte, headBytes), int64(places[0].offset)
	if err := readFull(f, b, offset); err != nil {
		return raft.Log{}, err
	}
	if h, ok := p.seg.entryHead(b, offset, p, limit); !ok || int(h.bodyBytes) > len(buf) {
		return raft.Log{}, errNotBuffered
	}
	return p.seg.entryInto(buf, f, b, offset, p, limit)
}
