package log

import (
	"maps"
	"unsafe"
	"weak"

	"github.com/hashicorp/raft"
)

// sharedBytes is the minimum entry size for which a cache also keeps a weak reference.
const sharedBytes = 2 << 20

// sharedEntries holds weak references to large entries. While an entry's data is in memory, all readers share that copy, even if the entry
// does not fit in the cache. Without this, the whole entry of a large transaction would be read from disk for each message.
type sharedEntries map[cacheKey]sharedEntry

type sharedEntry struct {
	head  raft.Log // the entry without its data
	first weak.Pointer[byte]
	size  int
}

// add records a large entry. It skips an entry with Extensions, which may share a buffer with Data and would keep it in memory.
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

// Measure returns an entry's term and size without reading its data. ok is false if the entry is already in memory or its header cannot be
// read. Measure leaves it to GetLog to report read errors and handle corruption.
func (g *Group) Measure(index uint64) (term uint64, size int, ok bool) {
	l, key := g.log, cacheKey{group: g.id, index: index}
	for _, c := range [...]*cache{l.recent, l.ahead} {
		if _, cached := c.get(key); cached {
			return 0, 0, false
		}
	}
	return g.readSize(index, false)
}

// StoredSize returns the size of an entry, even a released one, without reading its data. ok is false if the size is not known.
func (g *Group) StoredSize(index uint64) (size int, ok bool) {
	if e, cached := g.log.recent.get(cacheKey{group: g.id, index: index}); cached {
		return len(e.Data), true
	}
	_, size, ok = g.readSize(index, true)
	return size, ok
}

func (g *Group) readSize(index uint64, released bool) (term uint64, size int, ok bool) {
	l := g.log
	p, err := g.locate(index, released)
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
