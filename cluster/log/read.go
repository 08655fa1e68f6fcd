package log

import (
	"errors"
	"fmt"
	"io"
	"math"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	firstRead    = 4 << 10 // size of a record's first read: enough for its header and a small body
	aheadEntries = 256

	readBuffersMax = 16

	// readMax is the maximum size of a single read. Larger entries are read in parts.
	readMax = 4 << 20
)

var (
	errShort        = errors.New("record extends past the read buffer")
	errBodyChecksum = errors.New("checksum mismatch")
	// errCompacted means that compaction has removed an entry.
	errCompacted = fmt.Errorf("entry was removed by compaction: %w", raft.ErrLogNotFound)
	errPair      = fmt.Errorf("checksum mismatch in segment footer: %w", ErrCorrupt)
)

// fetch returns an entry from the cache of recent entries, the read-ahead cache or the disk.
func (l *Log) fetch(p location) (e raft.Log, fromDisk bool, err error) {
	key := p.key()
	if e, ok := l.recent.get(key); ok {
		l.stats.hits.Add(1)
		return e, false, nil
	}
	inOrder := p.group.inOrder(p.index)
	if e, ok := l.ahead.get(key); ok {
		l.stats.hits.Add(1)
		return e, true, nil
	}
	plan := readPlan{window: firstRead, wholeBytes: maxBodyBytes}
	if inOrder {
		plan.window = l.cfg.ReadAheadBytes
	}
	e, _, err = l.miss(p, plan)
	return e, err == nil, err
}

// miss reads an entry that is not cached.
func (l *Log) miss(p location, plan readPlan) (raft.Log, *Parts, error) {
	l.stats.misses.Add(1)
	l.activity.reads.Begin()
	e, parts, err := l.read(p, plan)
	l.activity.reads.End()
	switch {
	case err == raft.ErrLogNotFound, err == errCompacted, err == errGone: // not wrapped: Raft compares ErrLogNotFound with ==
		return raft.Log{}, nil, err
	case err != nil:
		return raft.Log{}, nil, fmt.Errorf("group %d entry %d: %w", p.group.id, p.index, err)
	}
	return e, parts, nil
}

// read reads an entry from disk, and the following entries if the plan allows. If it returns Parts, the entry has no data.
func (l *Log) read(p location, plan readPlan) (raft.Log, *Parts, error) {
	n := 1
	if plan.window > firstRead {
		n = int(min(aheadEntries, p.last-p.index+1))
	}
	f, err := l.files.acquire(p.seg)
	if err != nil {
		return raft.Log{}, nil, err
	}
	defer l.files.release(p.seg)
	places, limit, err := p.seg.places(f, p, n)
	if err != nil {
		return raft.Log{}, nil, l.reportCorruption(p, err)
	}
	if err := checkOffset(places[0].offset, limit); err != nil {
		return raft.Log{}, nil, l.reportCorruption(p, err)
	}
	buf := l.buffer(usefulWindow(places, plan.window))
	defer l.putBuffer(buf)
	base := int64(places[0].offset)
	buf, err = readStart(f, buf[:min(int64(len(buf)), limit-base)], base)
	if err != nil {
		return raft.Log{}, nil, l.reportCorruption(p, fmt.Errorf("read segment %d: %w", p.seg.number, err))
	}
	if parts := p.seg.openParts(f, buf, base, p, limit, plan.wholeBytes); parts != nil {
		return raft.Log{Index: p.index, Term: parts.term}, parts, nil
	}
	first, err := p.seg.entry(f, buf, base, p, limit)
	if err != nil {
		return raft.Log{}, nil, l.reportCorruption(p, err)
	}
	logs := make([]*raft.Log, 1, len(places))
	logs[0] = &first
	for _, next := range places[1:] {
		at := int64(next.offset) - base
		if at < 0 || at >= int64(len(buf)) || next.index > p.last {
			break
		}
		q := p
		q.index = next.index
		e, err := p.seg.entry(nil, buf[at:], int64(next.offset), q, limit)
		if err != nil {
			break // this entry extends past the window or is corrupt; leave it for a later read
		}
		logs = append(logs, &e)
	}
	p.group.keep(p, logs)
	return first, nil, nil
}

// usefulWindow shortens a read from places[0], so that it ends soon after the start of the last entry that it reaches.
func usefulWindow(places []pair, window int) int {
	last := 0
	for _, p := range places {
		if at := int(p.offset) - int(places[0].offset); at < window {
			last = max(last, at)
		}
	}
	return min(window, last+firstRead)
}

// readWritten fills b from the given offset. The range must have been written, so missing or unreadable data counts as corruption.
func readWritten(f File, b []byte, off int64) error {
	err := readFull(f, b, off)
	if unreadable(err) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return err
}

// readStart fills b, starting at a record's offset. If the read fails, it retries with only the record's head, because b may extend past
// the record and the bad sector may belong to a later one.
func readStart(f File, b []byte, off int64) ([]byte, error) {
	if err := readFull(f, b, off); err == nil {
		return b, nil
	}
	b = b[:headBytes]
	return b, readWritten(f, b, off)
}

// keep caches entries read from disk, unless a concurrent truncation may have invalidated them.
func (g *Group) keep(p location, logs []*raft.Log) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if g.changed == p.changed {
		g.log.ahead.add(g.id, p.ingested, logs...)
	}
}

// places returns the file offsets of up to n entries (at least one), starting at p. It also returns an upper bound on where records end.
func (s *segment) places(f File, p location, n int) ([]pair, int64, error) {
	s.mu.RLock()
	limit, sealed := s.end, s.sealed
	e, next, ok := s.event(p)
	var places []pair
	var err error
	if ok && !sealed { // an unsealed segment's offsets are in memory and still change, so read them under the lock
		places, err = e.places(nil, s.seed, p.index, next, n)
	}
	s.mu.RUnlock()
	if !ok { // the entry was truncated or dropped since the lookup
		return nil, 0, raft.ErrLogNotFound
	}
	if sealed {
		places, err = e.places(f, s.seed, p.index, next, n)
	}
	switch {
	case err != nil:
		return nil, 0, fmt.Errorf("read footer of segment %d: %w", s.number, err)
	case len(places) == 0 || places[0].index != p.index:
		return nil, 0, errCompacted
	}
	return places, limit, nil
}

// event returns the index event that contains the entry at p. The caller holds s.mu.
func (s *segment) event(p location) (e event, next uint64, ok bool) {
	if !p.ingested {
		return s.index.find(p.group.id, p.index)
	}
	if g := s.index[p.group.id]; g != nil && g.ingested.kind != 0 {
		return g.ingested, math.MaxUint64, true
	}
	return event{}, 0, false
}

func checkOffset(offset uint32, limit int64) error {
	if offset < blockBytes || int64(offset)+headBytes > limit {
		return fmt.Errorf("offset %d is outside the segment: %w", offset, ErrCorrupt)
	}
	return nil
}

// entry decodes the entry at p. The start of the record is in b. Any remainder is read from f, unless f is nil.
func (s *segment) entry(f File, b []byte, offset int64, p location, limit int64) (raft.Log, error) {
	return s.entryInto(nil, f, b, offset, p, limit)
}

// entryHead decodes the head in b, and reports whether it is a valid head for the entry at p.
func (s *segment) entryHead(b []byte, offset int64, p location, limit int64) (head, bool) {
	h, ok := parseHead(b, s.seed)
	want := kindEntry
	if p.ingested {
		want = kindIngested
	}
	return h, ok && h.kind == want && h.group == p.group.id && h.index == p.index && offset+headBytes+int64(h.bodyBytes) <= limit
}

// entryInto is like entry, but uses buf for the body if buf is large enough.
func (s *segment) entryInto(buf []byte, f File, b []byte, offset int64, p location, limit int64) (raft.Log, error) {
	h, ok := s.entryHead(b, offset, p, limit)
	if !ok {
		return raft.Log{}, fmt.Errorf("invalid record in segment %d at offset %d: %w", s.number, offset, ErrCorrupt)
	}
	have := b[headBytes:min(int64(len(b)), headBytes+int64(h.bodyBytes))]
	if f == nil && len(have) < int(h.bodyBytes) {
		return raft.Log{}, errShort
	}
	if len(buf) < int(h.bodyBytes) {
		buf = make([]byte, h.bodyBytes)
	}
	body := buf[:h.bodyBytes]
	for n := copy(body, have); n < len(body); n += readMax {
		if err := readWritten(f, body[n:min(n+readMax, len(body))], offset+headBytes+int64(n)); err != nil {
			return raft.Log{}, fmt.Errorf("read segment %d: %w", s.number, err)
		}
		// Count each part as a completed read, so that reading a large entry does not look like a disk stall.
		p.group.log.activity.reads.Begin()
		p.group.log.activity.reads.End()
	}
	if checksum(body) != h.bodyCRC {
		return raft.Log{}, fmt.Errorf("%w in segment %d at offset %d: %w", errBodyChecksum, s.number, offset, ErrCorrupt)
	}
	return h.entry(body), nil
}

// reportCorruption handles ErrCorrupt from a read at p, and returns other errors unchanged. It first tries to confine the corruption to one
// record. If that fails, it marks the whole group corrupt. The exception is an entry that has since been moved or removed: the corrupt data
// then no longer matters, and the result errGone tells the caller to repeat the lookup.
func (l *Log) reportCorruption(p location, err error) error {
	if !errors.Is(err, ErrCorrupt) {
		return err
	}
	if isolated := l.isolate(p, err); isolated != nil {
		return isolated
	}
	if p.seg != nil {
		p.seg.faulty.Store(true)
	}
	first, counts := p.group.markCorruptAt(&p, err)
	if !counts {
		return errGone
	}
	if first {
		l.stats.corruptions.Add(1)
		l.cfg.Logger.Error("corrupt log entry detected", "group", p.group.id, "index", p.index, "error", err)
		l.cfg.OnCorrupt(p.group.id, err)
	}
	return err
}

// reportBackgroundCorruption handles corruption found by the scrubber or the compactor. Marking a group corrupt takes the local replica out
// of service, so the group is marked only if it can run without this replica. If it cannot, the replica keeps serving its intact entries,
// and the segment is left uncompacted. The group is then marked when a reader needs the corrupt entry, or when the corruption is found
// again while the other replicas are healthy.
func (l *Log) reportBackgroundCorruption(p location, err error) error {
	if !errors.Is(err, ErrCorrupt) || p.group.check() != nil || l.cfg.Spare(p.group.id) {
		return l.reportCorruption(p, err)
	}
	if isolated := l.isolate(p, err); isolated != nil {
		return isolated
	}
	l.cfg.Logger.Error("corrupt log entry detected; keeping the replica in service because its group currently needs it for a majority",
		"group", p.group.id, "index", p.index, "error", err)
	p.seg.faulty.Store(true)
	p.seg.mu.Lock()
	p.seg.corruptAt = time.Now()
	p.seg.mu.Unlock()
	return err
}

// buffer returns a read buffer of n bytes.
func (l *Log) buffer(n int) []byte {
	if n <= firstRead {
		return make([]byte, n)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if last := len(l.buffers) - 1; last >= 0 {
		b := l.buffers[last]
		l.buffers = l.buffers[:last]
		return b[:n]
	}
	return make([]byte, n, l.cfg.ReadAheadBytes)
}

func (l *Log) putBuffer(b []byte) {
	b = b[:cap(b)]
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(b) == l.cfg.ReadAheadBytes && len(l.buffers) < readBuffersMax {
		l.buffers = append(l.buffers, b)
	}
}

const (
	// followGap is the largest step between entry indexes that counts as the same consumer moving on.
	followGap = 64
	// aheadGap is the largest step after which the log still reads ahead. Larger steps mean that most entries are for other queues.
	aheadGap = 4
	// aheadFactor is the number of bytes that may be read for each byte that was consumed since the previous read.
	aheadFactor = 3
	// minCredit is the least that a consumed entry counts for. A system call costs about as much as copying that many bytes.
	minCredit = 2 << 10
)

// readPlan says how much to read on a cache miss.
type readPlan struct {
	window     int // size of the first read; above firstRead, the following entries in the window are cached too
	wholeBytes int // a larger entry is read in parts, if it has block checksums
}

// consumers decides how far to read ahead for the readers of a group's messages. A reader earns read-ahead by using most of the entries
// that it passes. One that needs only a small part of each entry, or one of many that take turns, earns none.
type consumers struct {
	mu     sync.Mutex
	slots  [readersMax]consumer
	oldest int
}

// consumer is a position in the log from which messages are being read.
type consumer struct {
	index      uint64
	size, used int  // of the entry at index
	credit     int  // bytes consumed in earlier entries since the last cache miss
	adjacent   bool // the previous entry was at most aheadGap before index
}

// Consumed records that a caller of OpenPayload has used some bytes of an entry of the given size.
func (g *Group) Consumed(index uint64, used, size int) {
	g.consumers.mu.Lock()
	defer g.consumers.mu.Unlock()
	c := g.consumers.atLocked(index)
	c.size, c.used = size, min(c.used+used, size)
}

// plan spends the credit of the reader that has reached index.
func (cs *consumers) plan(index uint64, maxWindow int) readPlan {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	c := cs.atLocked(index)
	plan := readPlan{window: probeBytes, wholeBytes: aheadFactor * c.credit}
	if c.adjacent {
		plan.window = max(probeBytes, min(plan.wholeBytes, maxWindow))
	}
	c.credit = 0
	return plan
}

// atLocked returns the consumer at index. If there is none, it moves the nearest one before index there, or else replaces the oldest.
func (cs *consumers) atLocked(index uint64) *consumer {
	var nearest *consumer
	for i := range cs.slots {
		c := &cs.slots[i]
		if c.index == index {
			return c
		}
		if c.index != 0 && c.index < index && index-c.index <= followGap && (nearest == nil || c.index > nearest.index) {
			nearest = c
		}
	}
	if nearest == nil {
		c := &cs.slots[cs.oldest]
		*c, cs.oldest = consumer{index: index}, (cs.oldest+1)%readersMax
		return c
	}
	next := consumer{index: index, adjacent: index-nearest.index <= aheadGap}
	if nearest.usedMost() {
		next.credit = min(nearest.credit+max(nearest.size, minCredit), readMax)
	}
	*nearest = next
	return nearest
}

// usedMost reports whether reading only parts of the entry would have saved little.
func (c *consumer) usedMost() bool {
	return c.used > 0 && (c.size < partialBytes || c.used >= c.size/3*2)
}
