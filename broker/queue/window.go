package queue

import (
	"cmp"
	"encoding/binary"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue/internal/dedupid"
)

// These limits are part of the state machine, so any change requires a new level.
const (
	// DefaultDeduplicationTTL and MaxDeduplicationTTL are one hour and 30 days, in milliseconds.
	DefaultDeduplicationTTL = 60 * 60 * 1000
	MaxDeduplicationTTL     = dedupid.MaxTTL

	// DefaultDeduplicationSize and MaxDeduplicationSize are the default and maximum number of IDs in a deduplication window.
	DefaultDeduplicationSize = 250_000
	MaxDeduplicationSize     = 5_000_000

	// MaxDeduplicationIDs limits the total IDs in a group's deduplication windows, to keep snapshots well below their size limit. At the
	// limit, each new ID evicts the oldest ID in the same window. A window may still grow to guaranteedIDs entries, and from
	// level 7 a queue to its idShare.
	MaxDeduplicationIDs = 20_000_000
	guaranteedIDs       = 100

	// TrimLimit is the maximum number of IDs removed from a window at a time. It bounds the duration of Apply.
	TrimLimit = 4096
)

// DeduplicationHeader holds a message's deduplication ID, unless Deduplication.Header names another header.
const DeduplicationHeader = dedupid.Header

type (
	digest    = dedupid.Digest
	messageID = dedupid.ID
)

// Deduplication sets how many IDs a window keeps, and for how long. The zero value disables deduplication.
type Deduplication struct {
	TTL    uint32 // milliseconds
	Size   uint32
	Header string // the header that holds the ID; "" means DeduplicationHeader
}

// Enabled reports whether duplicates are dropped.
func (d Deduplication) Enabled() bool { return d.Size > 0 }

// append encodes d as TTL uv, size uv, header length uv and header bytes. Deduplication must be enabled.
func (d Deduplication) append(dst []byte) []byte {
	dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(d.TTL)), uint64(d.Size))
	return append(binary.AppendUvarint(dst, uint64(len(d.Header))), d.Header...)
}

func (r *reader) deduplication() Deduplication {
	d := Deduplication{TTL: r.Uvarint32(), Size: r.Uvarint32(), Header: string(r.Bytes())}
	if d.TTL == 0 || d.TTL > MaxDeduplicationTTL || d.Size == 0 || d.Size > MaxDeduplicationSize {
		r.Fail()
	}
	return d
}

const (
	// A window entry has three fields: the digest, the log entry's time (i64, Unix nanoseconds) and the message's own TTL (u32).
	entryTime  = len(digest{})
	entryTTL   = entryTime + 8
	entryBytes = entryTTL + 4

	blockEntries = 1024
	blockBytes   = blockEntries * entryBytes
)

// A window holds the deduplication IDs of a queue's most recently stored messages, oldest first.
//
// Entries are immutable and kept in their snapshot encoding, so a snapshot can share them without copying. They are addressed by position,
// a running number that may wrap around and may differ between replicas. Expired entries stay until window.trim removes them, but
// window.contains ignores them.
type window struct {
	exchange uint64 // serial number of the window's exchange, or 0 for the queue's own window
	settings Deduplication

	blocks [][]byte          // encoded entries; every block except the last is full
	base   uint32            // position of the start of blocks[0], which may begin with removed entries
	first  uint32            // position of the oldest entry
	end    uint32            // position of the next entry
	newest map[digest]uint32 // position of each ID's newest entry
	peak   int               // peak entry count since the w.newest map was allocated
}

func (w *window) len() uint32 { return w.end - w.first }

func (w *window) entry(position uint32) []byte {
	i := int(position - w.base)
	return w.blocks[i/blockEntries][i%blockEntries*entryBytes:][:entryBytes]
}

// expired reports whether an entry is too old or has been displaced by newer entries.
func (w *window) expired(position uint32, now int64) bool {
	e := w.entry(position)
	ttl := binary.LittleEndian.Uint32(e[entryTTL:])
	if ttl == 0 {
		ttl = w.settings.TTL
	}
	age := now - int64(binary.LittleEndian.Uint64(e[entryTime:])) // negative if a new leader's clock is behind
	return w.end-position > w.settings.Size || age >= int64(ttl)*int64(time.Millisecond)
}

func (w *window) contains(d digest, now int64) bool {
	position, ok := w.newest[d]
	return ok && !w.expired(position, now)
}

func (w *window) holds(id *messageID, now int64) bool {
	return w.contains(id.Digest, now) || (id.Former != digest{} && w.contains(id.Former, now))
}

func (w *window) add(id messageID, now int64) {
	var e [entryBytes]byte
	copy(e[:], id.Digest[:])
	binary.LittleEndian.PutUint64(e[entryTime:], uint64(now))
	binary.LittleEndian.PutUint32(e[entryTTL:], id.TTL)
	w.push(e[:])
}

func (w *window) push(entry []byte) {
	switch n := len(w.blocks); {
	case n == 0: // the first block is not preallocated, because many windows stay small
		w.blocks = append(w.blocks, nil)
	case len(w.blocks[n-1]) == blockBytes:
		w.blocks = append(w.blocks, make([]byte, 0, blockBytes))
	}
	last := &w.blocks[len(w.blocks)-1]
	*last = append(*last, entry...)
	if w.newest == nil {
		w.newest = make(map[digest]uint32)
	}
	w.newest[digest(entry)] = w.end
	w.end++
}

func (w *window) removeOldest() {
	if d := digest(w.entry(w.first)); w.newest[d] == w.first {
		delete(w.newest, d)
	}
	w.first++
	if w.first-w.base == blockEntries {
		w.blocks[0] = nil
		w.blocks, w.base = w.blocks[1:], w.first
	}
}

// trim removes up to TrimLimit expired entries from the front and returns the number removed.
func (w *window) trim(now int64) (removed uint64) {
	w.peak = max(w.peak, int(w.len()))
	for ; removed < TrimLimit && w.len() > 0 && w.expired(w.first, now); removed++ {
		w.removeOldest()
	}
	if w.peak > blockEntries && len(w.newest) <= min(w.peak/8, 16*TrimLimit) { // the copy is fast once only a few entries remain
		w.shrink()
	}
	return removed
}

// shrink copies the index to free memory, because a Go map never shrinks.
func (w *window) shrink() {
	smaller := make(map[digest]uint32, len(w.newest))
	maps.Copy(smaller, w.newest)
	w.newest, w.peak = smaller, len(smaller)
}

// worthTrimming reports whether removing the expired IDs would empty the window or free at least one block of memory.
func (w *window) worthTrimming(now int64) bool {
	return w.expired(w.first, now) && w.expired(w.first+min(w.len(), blockEntries)-1, now)
}

// appendParts appends the window's encoding as a list of immutable byte slices:
//
//	exchange uv, settings, entries uv (not 0), the entries
func (w *window) appendParts(parts [][]byte) [][]byte {
	head := w.settings.append(binary.AppendUvarint(nil, w.exchange))
	parts = append(parts, binary.AppendUvarint(head, uint64(w.len())), w.blocks[0][int(w.first-w.base)*entryBytes:])
	return append(parts, w.blocks[1:]...)
}

// window decodes what appendParts wrote.
func (r *reader) window() *window {
	w := &window{exchange: r.Uvarint(), settings: r.deduplication()}
	count := r.Count(entryBytes)
	if count == 0 || count > MaxDeduplicationSize {
		r.Fail()
		return w
	}
	w.newest = make(map[digest]uint32, count)
	for entry := range slices.Chunk(r.Take(uint64(count)*uint64(entryBytes)), entryBytes) {
		w.push(entry)
	}
	return w
}

// prepend inserts entries at the oldest end of the window. A snapshot may share the first block, so prepend modifies a copy of that block.
func (w *window) prepend(entries []byte) {
	var oldest []byte
	var later [][]byte
	if len(w.blocks) > 0 {
		oldest, later = w.blocks[0][int(w.first-w.base)*entryBytes:], w.blocks[1:]
	}
	padding := 0
	if len(later) > 0 { // pad the front, because every block but the last must be full
		padding = (blockBytes - (len(entries)+len(oldest))%blockBytes) % blockBytes
	}
	var front [][]byte
	for block := range slices.Chunk(slices.Concat(make([]byte, padding), entries, oldest), blockBytes) {
		front = append(front, slices.Clone(block)) // copy, so that each block can be garbage collected separately
	}
	w.blocks = slices.Replace(w.blocks, 0, len(w.blocks)-len(later), front...)
	if w.newest == nil {
		w.newest = make(map[digest]uint32)
	}
	for at := len(entries) - entryBytes; at >= 0; at -= entryBytes {
		w.first--
		if _, newer := w.newest[digest(entries[at:])]; !newer {
			w.newest[digest(entries[at:])] = w.first
		}
	}
	w.base = w.first - uint32(padding/entryBytes)
}

// windows is a queue's state for deduplication by message ID. It exists once the queue has recorded an ID.
type windows struct {
	list    []*window // nonempty windows, sorted by exchange
	ids     uint64    // entries of all windows
	dropped uint64    // number of duplicates dropped since the queue was created
}

func (ws *windows) search(exchange uint64) (int, bool) {
	return slices.BinarySearchFunc(ws.list, exchange, func(w *window, exchange uint64) int { return cmp.Compare(w.exchange, exchange) })
}

// find returns the deduplication window for an exchange (0 for the queue's own), or nil. The receiver may be nil.
func (ws *windows) find(exchange uint64) *window {
	if ws == nil {
		return nil
	}
	if i, ok := ws.search(exchange); ok {
		return ws.list[i]
	}
	return nil
}

// configure applies settings to an existing deduplication window and returns it. It removes the window instead if the settings disable
// deduplication or take the ID from a different header, because IDs from different headers are unrelated.
func (ws *windows) configure(exchange uint64, settings Deduplication) *window {
	w := ws.find(exchange)
	if w == nil {
		return nil
	}
	if !settings.Enabled() || settings.Header != w.settings.Header {
		ws.remove(w)
		return nil
	}
	w.settings = settings
	return w
}

func (ws *windows) remove(w *window) {
	i, _ := ws.search(w.exchange)
	ws.list = slices.Delete(ws.list, i, i+1)
	ws.ids -= uint64(w.len())
}

// add records an ID. It evicts the window's oldest ID if the window is full, or if evicts is set and the window has its guaranteedIDs.
func (ws *windows) add(exchange uint64, settings Deduplication, id messageID, now int64, evicts bool) {
	i, ok := ws.search(exchange)
	if !ok {
		ws.list = slices.Insert(ws.list, i, &window{exchange: exchange, settings: settings})
	}
	w := ws.list[i]
	if w.len() >= settings.Size || (w.len() >= guaranteedIDs && evicts) {
		w.removeOldest()
		ws.ids--
	}
	w.add(id, now)
	ws.ids++
}

// trim removes expired IDs and returns the count. Once the count reaches TrimLimit, it skips the remaining windows.
func (ws *windows) trim(now int64) (removed uint64) {
	for _, w := range ws.list {
		removed += w.trim(now)
		if removed >= TrimLimit {
			break
		}
	}
	if removed > 0 {
		ws.ids -= removed
		ws.list = slices.DeleteFunc(ws.list, func(w *window) bool { return w.len() == 0 })
	}
	return removed
}

// DeduplicationIDs returns the number of IDs in the queue's windows, and of its unique jobs. Expired IDs count until they are removed.
func (q *Queue) DeduplicationIDs() uint64 {
	if q.windows == nil {
		return q.jobs.Len()
	}
	return q.windows.ids + q.jobs.Len()
}

// Duplicates returns the number of messages dropped because of their deduplication IDs.
func (q *Queue) Duplicates() uint64 {
	if q.windows == nil {
		return 0
	}
	return q.windows.dropped
}

// ExchangeWindows yields the serial number of each exchange that has a deduplication window in this queue.
func (q *Queue) ExchangeWindows() iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		if q.windows == nil {
			return
		}
		for _, w := range q.windows.list {
			if w.exchange != 0 && !yield(w.exchange) {
				return
			}
		}
	}
}

// NeedsTrim reports whether TrimWindows would release enough memory to be worth a log entry.
func (q *Queue) NeedsTrim(now time.Time) bool {
	return q.windows != nil && slices.ContainsFunc(q.windows.list, func(w *window) bool { return w.worthTrimming(now.UnixNano()) })
}

// TrimWindows frees deduplication state without waiting for a publish. If Exchange is 0, it removes up to roughly TrimLimit expired IDs, and
// some above the WindowLimit. A nonzero Exchange identifies a deleted exchange, whose whole window is removed.
// Result.Count is the number of IDs removed.
type TrimWindows struct {
	Queue    ID
	Exchange uint64
}

func (TrimWindows) command() {}

// Level returns the lowest level that supports the command.
func (TrimWindows) Level() uint64 { return level.Third }

func (s *State) trimWindows(m moment, c TrimWindows) Result {
	s.level = max(s.level, c.Level())
	return s.on(c.Queue, func(q *Queue) uint64 {
		before := WindowIDs(q)
		if c.Exchange != 0 {
			q.windows.configure(c.Exchange, Deduplication{})
			return before - WindowIDs(q)
		} else if q.windows != nil {
			q.windows.trim(m.at)
		}
		shortenToLimit(q, m.windowLimit)
		return before - WindowIDs(q)
	})
}

// deduplicationParts encodes the windows and the IDs of unique jobs as immutable byte slices. They form the end of a queue's snapshot.
func (q *Queue) deduplicationParts() [][]byte { return q.jobs.AppendParts(q.windows.parts()) }

// parts encodes the windows. The receiver may be nil.
//
//	dropped duplicates uv, windows uv, each as in window.appendParts
func (ws *windows) parts() [][]byte {
	if ws == nil {
		return nil
	}
	parts := [][]byte{binary.AppendUvarint(binary.AppendUvarint(nil, ws.dropped), uint64(len(ws.list)))}
	for _, w := range ws.list {
		parts = w.appendParts(parts)
	}
	return parts
}

// restore decodes the output of windows.parts. The receiver may be nil.
func (ws *windows) restore(r *reader) error {
	if ws == nil {
		return nil
	}
	ws.dropped = r.Uvarint()
	for i := range r.Count(entryBytes) {
		w := r.window()
		if r.Failed() || (i > 0 && w.exchange <= ws.list[i-1].exchange) {
			return malformed("deduplication window")
		}
		ws.list, ws.ids = append(ws.list, w), ws.ids+uint64(w.len())
	}
	return nil
}
