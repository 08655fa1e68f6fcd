package log

import (
	"maps"
	"unsafe"
	"weak"

	"github.com/hashicorp/raft"
)

// sharedBytes is the size from which a cache also keeps a weak reference to an entry.
const sharedBytes = 2 << 20

// sharedEntries finds large entries for as long as their data is in memory, but does not keep the data there. All readers
// therefore share one copy, even of an entry that does not fit in the cache. Otherwise each message of a large transaction
// would read the whole entry from disk again.
type sharedEntries map[cacheKey]sharedEntry

type sharedEntry struct {
	head  raft.Log // the entry without its data
	first weak.Pointer[byte]
	size  int
}

// add records an entry if it is large. It skips an entry with extensions, because they would keep the data in memory.
func (s sharedEntries) add(key cacheKey, e *raft.Log) {
	if len(e.Data) < sharedBytes || len(e.Extensions) > 0 {
		return
	}
	head := *e
	head.Data = nil
	s[key] = sharedEntry{head: head, first: weak.Make(&e.Data[0]), size: len(e.Data)}
}

func (s sharedEntries) get(key cacheKey) (raft.Log, bool) {
	e := s[key]
	first := e.first.Value()
	if first == nil {
		return raft.Log{}, false
	}
	e.head.Data = unsafe.Slice(first, e.size) // Go has no weak slices, so the slice is rebuilt from its first byte
	return e.head, true
}

func (s sharedEntries) remove(group uint64, ingested bool, first, last uint64) {
	maps.DeleteFunc(s, func(key cacheKey, _ sharedEntry) bool {
		return key.group == group && key.ingested == ingested && key.index >= first && key.index <= last
	})
}

// sweep forgets the entries whose data the garbage collector has freed. It must not be called often, because looking at a
// weak reference during a collection keeps the data until the next collection.
func (s sharedEntries) sweep() {
	maps.DeleteFunc(s, func(_ cacheKey, e sharedEntry) bool { return e.first.Value() == nil })
}

// Measure returns the term and the size of an entry that GetLog would have to read from disk, without reading its data.
// The result ok is false if the entry is in memory, or if its head cannot be read. In the second case, GetLog reports the
// error and handles any corruption.
func (g *Group) Measure(index uint64) (term uint64, size int, ok bool) {
	l, key := g.log, cacheKey{group: g.id, index: index}
	for _, c := range [...]*cache{l.recent, l.ahead} {
		if _, cached := c.get(key); cached {
			return 0, 0, false
		}
	}
	p, err := g.locate(index, false)
	if err != nil {
		return 0, 0, false
	}
	l.activity.reads.Begin()
	defer l.activity.reads.End()
	f, err := l.files.acquire(p.seg)
	if err != nil {
		return 0, 0, false
	}
	defer l.files.release(p.seg)
	places, _, err := p.seg.places(f, p, 1)
	if err != nil {
		return 0, 0, false
	}
	b := make([]byte, headBytes)
	err = readFull(f, b, int64(places[0].offset))
	h, valid := parseHead(b, p.seg.seed)
	return h.term, int(h.bodyBytes), err == nil && valid && h.kind == kindEntry && h.group == g.id && h.index == index
}
