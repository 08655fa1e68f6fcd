package log

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"time"

	"github.com/warrenmq/warren/cluster/log/internal/watchdog"
	"github.com/warrenmq/warren/internal/wait"
)

// writeMax is the maximum number of bytes written between syncs. A larger request is synced in parts, because one huge sync on a slow but
// healthy disk could take long enough to be reported as a stall.
const writeMax = 4 << 20

const (
	// markDelay is the longest delay between a sync and the mark record that tells recovery about that sync. A write that follows
	// sooner makes the mark record unnecessary, so a busy log writes none.
	markDelay = 20 * time.Millisecond

	// The first write to a preallocated block is slow to sync, because the file system must also update metadata. To pay that cost less
	// often, a write of up to smallWrite bytes that reaches such a block also zeroes the next zeroAhead bytes. The following writes then
	// overwrite existing blocks.
	smallWrite = 16 << 10
	zeroAhead  = 256 << 10
)

var zeros [zeroAhead + blockBytes]byte

// writer is the only goroutine that appends to the log. It combines requests into one write and one sync. It then makes the records visible
// to readers and responds to the requests. Only the writer accesses Group.tail.
type writer struct {
	l     *Log
	pulse *watchdog.Pulse

	seg    *segment // the active segment; nil until the first segment is started
	file   File
	pos    int64    // offset of the next record
	synced int64    // offset below which all data is synced
	marked bool     // whether a record on disk states the current synced offset; if not, a mark record must be written
	filled int64    // offset below which every block has been written, with records or zeros
	ready  *segment // next segment, not yet in use; kept for the next attempt if it cannot be grown to fit a large request

	markAt time.Time // when the latest sync needs its mark record

	start   int64 // offset of the pending write
	gather  [][]byte
	control []byte // buffer for the writer's own control records
	effects []effect
	batch   []*request
	sharing syncSharing
}

// effect is the in-memory update to apply once a record in the pending write is durable.
type effect struct {
	group *Group
	kind  kind
	index uint64
	req   *request // the entries, for kindEntry and kindIngested; otherwise nil
}

// run appends until ctx is canceled. Any error is fatal.
func (w *writer) run(ctx context.Context) error {
	markTimer, markDue := time.NewTimer(0), true
	defer markTimer.Stop()
	for ctx.Err() == nil {
		w.batch = w.l.take(w.batch[:0])
		if len(w.batch) == 0 {
			if !w.marked && !markDue && w.canMark() {
				markTimer.Reset(time.Until(w.markAt))
				markDue = true
			}
			select {
			case <-w.l.wake:
			case <-ctx.Done():
			case <-markTimer.C:
				markDue = false
				if time.Now().Before(w.markAt) {
					continue // the timer was set for an earlier sync
				}
				if err := w.mark(); err != nil {
					return err
				}
			}
			continue
		}
		if w.sharing.await(w.batch, runtime.Gosched) {
			w.batch = w.l.take(w.batch)
		}
		w.sharing.last = w.batch[len(w.batch)-1].group
		for _, r := range w.batch {
			if err := w.stage(ctx, r); err != nil {
				return err
			}
		}
		if err := w.commit(); err != nil {
			return err
		}
		clear(w.batch)
		runtime.Gosched() // let the unblocked callers queue new requests, which then share the next sync
	}
	return w.finish()
}

// take moves waiting write requests to batch, and stops once the batch has writeMax bytes.
func (l *Log) take(batch []*request) []*request {
	l.mu.Lock()
	defer l.mu.Unlock()
	var bytes int64
	for _, r := range batch {
		bytes += r.bytes
	}
	n := 0
	for n < len(l.queue) && bytes < writeMax {
		bytes += l.queue[n].bytes
		n++
	}
	batch = append(batch, l.queue[:n]...)
	rest := copy(l.queue, l.queue[n:])
	clear(l.queue[rest:])
	l.queue = l.queue[:rest]
	if rest > 0 {
		wait.Signal(l.wake)
	}
	return batch
}

// stage adds a request to the pending write. A no-op request gets its response at once. An error is fatal.
func (w *writer) stage(ctx context.Context, r *request) error {
	g := r.group
	k, index, err := r.plan()
	stores := r.kind == requestAppend || r.kind == requestIngest
	if err != nil || (!stores && k == 0) {
		r.done <- err
		return nil
	}
	replaces := g.short && r.replaces()
	err = w.room(ctx, r.bytes+2*headBytes, stores, r.urgent || !stores || replaces)
	switch {
	case errors.Is(err, ErrNoSpace) && !replaces:
		r.done <- err
		return nil
	case err != nil:
		// A full disk is fatal only if these entries replace ones that Raft has just truncated. After a failed append, Raft would continue
		// as if the truncated entries still existed (raft.appendEntries).
		return err
	}
	if k != 0 {
		w.put(head{kind: k, group: g.id, index: index})
		w.effects = append(w.effects, effect{group: g, kind: k, index: index})
		g.tail.apply(k, index)
		g.short = r.kind == requestDelete && (k == kindTruncate || g.tail.released == g.tail.last)
	}
	switch r.kind {
	case requestDelete, requestDrop:
		w.effects = append(w.effects, effect{group: g, req: r})
		return nil
	case requestIngest:
		w.append(r)
		w.effects = append(w.effects, effect{group: g, kind: kindIngested, req: r})
		return nil
	}
	w.append(r)
	w.effects = append(w.effects, effect{group: g, kind: kindEntry, req: r})
	g.tail.apply(kindEntry, r.logs[len(r.logs)-1].Index)
	g.short = false
	return nil
}

// replaces reports whether an append that follows a deletion may be replacing entries deleted in a Raft conflict. It returns false if the
// log is empty and the new entries start beyond its old end, because the deletion then came from installing a snapshot.
func (r *request) replaces() bool {
	t := r.group.tail
	return r.kind == requestAppend && (t.released != t.last || r.logs[0].Index <= t.last)
}

// plan returns the truncate, release or drop record that the request needs, if any. For an append, it is written before the entries.
func (r *request) plan() (kind, uint64, error) {
	t := r.group.tail
	switch r.kind {
	case requestDrop:
		return kindDrop, 0, nil
	case requestIngest:
		return 0, 0, nil
	case requestDelete:
		first, last := max(r.min, t.released+1), min(r.max, t.last)
		switch {
		case first > last:
			return 0, 0, nil
		case first == t.released+1:
			return kindRelease, last, nil
		case last == t.last:
			return kindTruncate, first, nil
		}
		return 0, 0, fmt.Errorf("group %d: cannot delete entries %d to %d from the middle of the log (entries %d to %d): %w",
			r.group.id, r.min, r.max, t.released+1, t.last, ErrOrder)
	}
	first := r.logs[0].Index
	switch empty := t.released == t.last; {
	case first == t.last+1:
		return 0, 0, nil
	case empty && first > t.last:
		return kindRelease, first - 1, nil // Raft continues after a snapshot
	case empty:
		return kindTruncate, first, nil // Raft is reusing indexes of the emptied log, so the old entries from here on conflicted and must be voided
	}
	return 0, 0, fmt.Errorf("group %d: cannot append entry %d after entry %d: %w", r.group.id, first, t.last, ErrOrder)
}

// controlRoom returns the space in a segment that is reserved for control records, such as release records. Compaction can free entries
// only after their release is recorded, so without this reserve, a full disk would stay full.
func controlRoom(size int64) int64 { return min(64<<10, size/16) }

// room makes space for a write, starting the next segment if necessary. A write of entries (stores is true) may not use the space reserved
// for control records. Only an urgent write may use the disk reserve.
func (w *writer) room(ctx context.Context, bytes int64, stores, urgent bool) error {
	mayUse := func(s *segment) bool { return urgent || !w.l.isReserveSegment(s) || !w.l.stats.full.Load() }
	if w.file != nil && mayUse(w.seg) {
		free := w.seg.size - w.pos
		if stores {
			free -= controlRoom(w.seg.allocated)
		}
		if bytes <= free {
			return nil
		}
	}
	if err := w.commit(); err != nil { // finish the pending write before its segment is sealed
		return err
	}
	err := w.await(ctx, false)
	if urgent && errors.Is(err, ErrNoSpace) && w.l.cfg.KeepReserve {
		err = w.await(ctx, true)
	}
	if err != nil {
		return err
	}
	next := w.ready
	if !mayUse(next) {
		return ErrNoSpace
	}
	var file File
	err = w.l.retryOpen(ctx, func() (err error) {
		file, err = w.l.files.acquire(next)
		return err
	})
	if err != nil {
		return err
	}
	if need := blockBytes + headBytes + bytes + controlRoom(next.allocated); need > next.size {
		if err := w.grow(file, need, urgent); err != nil {
			w.l.files.release(next)
			return fmt.Errorf("allocate %d bytes: %w", need, err)
		}
		next.size = need
	}
	w.ready = nil
	return w.enter(ctx, next, file)
}

// grow enlarges the next segment's file for a large write.
func (w *writer) grow(file File, size int64, urgent bool) error {
	allocate := func() error { return spaceError(w.pulse.Each(func() error { return file.Allocate(size) })) }
	err := allocate()
	if urgent && errors.Is(err, ErrNoSpace) && w.l.releaseReserve(size) {
		err = allocate()
	}
	if errors.Is(err, ErrNoSpace) {
		now := time.Now()
		w.l.stats.oversizedAt.Store(&now)
	}
	return err
}

// await waits for the next segment from the preallocator. If fromReserve is set and the disk is full, it gets a reserve segment.
func (w *writer) await(ctx context.Context, fromReserve bool) error {
	if w.ready != nil {
		return nil
	}
	w.l.activity.awaitsSegment.Store(true)
	defer w.l.activity.awaitsSegment.Store(false)
	if fromReserve {
		select {
		case w.l.drawReserve <- struct{}{}:
		case <-ctx.Done():
			return ErrStopped
		}
	}
	select {
	case o := <-w.l.offers:
		w.ready = o.seg
		return o.err
	case <-ctx.Done():
		return ErrStopped
	}
}

// enter makes next the active segment.
func (w *writer) enter(ctx context.Context, next *segment, file File) error {
	begin := head{kind: kindBegin}
	if old := w.seg; old != nil {
		begin.index, begin.term = old.number, uint64(w.synced)
		old.mu.Lock()
		old.end = w.pos
		old.mu.Unlock()
		if w.file != nil { // w.file is nil if Open found the segment already sealed or corrupt
			w.l.files.release(old)
			select {
			case w.l.sealing <- old:
			case <-ctx.Done():
				return ErrStopped
			}
		}
	}
	next.mu.Lock()
	next.end = next.size
	next.mu.Unlock()
	w.l.addSegment(next)
	w.l.hurryCompactor()
	w.seg, w.file = next, file
	w.pos, w.synced, w.start, w.filled = blockBytes, blockBytes, blockBytes, blockBytes
	w.put(begin)
	return nil
}

// put adds a record without a body to the pending write.
func (w *writer) put(h head) {
	at := len(w.control)
	var b [headBytes]byte
	h.put(b[:])
	stamp(b[:], w.seg.seed, w.synced)
	w.control = append(w.control, b[:]...)
	w.gather = append(w.gather, w.control[at:len(w.control):len(w.control)])
	w.pos += headBytes
}

// append adds the entries of r to the pending write.
func (w *writer) append(r *request) {
	from := 0
	for i := range r.frames {
		f := &r.frames[i]
		f.offset = uint32(w.pos)
		w.pos += f.bytes
		stamp(r.buf[f.head:f.head+headBytes], w.seg.seed, w.synced)
		if f.checksums > 0 {
			stamp(r.buf[f.checksums:], w.seg.seed, w.synced)
		}
		if f.direct != nil {
			w.gather = append(w.gather, r.buf[from:f.cut], f.direct)
			from = f.cut
		}
	}
	if from < len(r.buf) {
		w.gather = append(w.gather, r.buf[from:])
	}
}

// commit writes and syncs the staged records, makes them visible to readers, and responds to the requests. An error is fatal.
func (w *writer) commit() error {
	if len(w.gather) > 0 {
		began := time.Now()
		if err := w.flush(); err != nil {
			return err
		}
		ended := time.Now()
		w.sharing.syncTime = ended.Sub(began)
		w.l.stats.commit(w.pos-w.start, w.sharing.syncTime)
		w.synced, w.marked, w.markAt = w.pos, false, ended.Add(markDelay)
		w.gathered()
	}
	for _, e := range w.effects {
		e.show(w.seg)
		if e.req != nil {
			w.l.stats.entries.Add(uint64(len(e.req.frames)))
			e.req.done <- nil
		}
	}
	if len(w.effects) > 0 {
		w.l.wakeCompactor()
	}
	clear(w.effects)
	w.effects = w.effects[:0]
	return nil
}

// gathered resets the pending write.
func (w *writer) gathered() {
	clear(w.gather)
	w.gather, w.control, w.start = w.gather[:0], w.control[:0], w.pos
}

// padded returns the staged buffers plus zeros up to a page boundary. The zeros erase any stale data right after the last record. They also
// complete the page, which the kernel would otherwise have to read from disk before modifying it.
func (w *writer) padded() [][]byte {
	end := w.pos + blockBytes - w.pos%blockBytes
	if !w.seg.recycled && end > w.filled && w.pos-w.start <= smallWrite {
		end += zeroAhead
	}
	end = min(end, w.seg.size)
	w.filled = max(w.filled, end)
	return append(w.gather, zeros[:end-w.pos])
}

// flush writes and syncs the staged buffers, at most writeMax bytes at a time.
func (w *writer) flush() error {
	off := w.start
	for bufs := w.padded(); len(bufs) > 0; {
		n, bytes := 0, 0
		for n < len(bufs) && bytes+len(bufs[n]) <= writeMax {
			bytes += len(bufs[n])
			n++
		}
		part := bufs[:n]
		if n == 0 { // the first buffer alone exceeds writeMax
			part, bytes = [][]byte{bufs[0][:writeMax]}, writeMax
			bufs[0] = bufs[0][writeMax:]
		}
		if err := w.write(part, off, true); err != nil {
			return err
		}
		bufs, off = bufs[n:], off+int64(bytes)
	}
	return nil
}

func (w *writer) write(bufs [][]byte, off int64, sync bool) error {
	w.pulse.Begin()
	defer w.pulse.End()
	if err := w.file.WriteV(bufs, off); err != nil {
		return fmt.Errorf("write segment %d: %w", w.seg.number, err)
	}
	if !sync {
		return nil
	}
	if err := w.file.Sync(); err != nil {
		return fmt.Errorf("sync segment %d: %w", w.seg.number, err)
	}
	return nil
}

// show makes durable records visible.
func (e *effect) show(seg *segment) {
	g := e.group
	if e.kind == 0 {
		return // the request only needs a response
	}
	seg.mu.Lock()
	x := seg.index.group(g.id)
	switch e.kind {
	case kindEntry:
		for i, f := range e.req.frames {
			x.entry(e.req.logs[i].Index, f.offset, f.entryBytes)
			g.appended.Add(uint64(f.entryBytes))
		}
	case kindIngested:
		for i, f := range e.req.frames {
			x.ingest(e.req.logs[i].Index, f.offset, f.entryBytes)
		}
	default:
		x.control(e.kind, e.index)
	}
	seg.mu.Unlock()
	g.mu.Lock()
	defer g.mu.Unlock()
	switch e.kind {
	case kindEntry:
		g.log.recent.add(g.id, false, e.req.logs...)
		g.appendedLocked(seg, e.req.logs[0].Index, uint64(len(e.req.logs)))
	case kindIngested:
		first, last := e.req.logs[0].Index, e.req.logs[0].Index
		for _, b := range e.req.logs {
			first, last = min(first, b.Index), max(last, b.Index)
		}
		g.ingestedLocked(seg, first, last)
		g.log.recent.add(g.id, true, e.req.logs...)
	default:
		g.controlLocked(e.kind, e.index)
	}
}

// mark writes a record stating that all earlier records are synced. Normally the next write states this, but an idle log has no next write.
// Recovery would then mistake corruption in the last write for a torn write, and silently drop acknowledged entries. The mark itself is not
// synced.
func (w *writer) mark() error {
	if w.marked || !w.canMark() {
		return nil
	}
	w.put(head{kind: kindMark})
	if err := w.write(w.padded(), w.start, false); err != nil {
		return err
	}
	w.gathered()
	w.marked = true
	return nil
}

func (w *writer) canMark() bool { return w.file != nil && w.pos+headBytes <= w.seg.size }

// finish writes a final mark record, which tells the next Open that all records were synced.
func (w *writer) finish() error {
	if err := w.mark(); err != nil || w.file == nil {
		return err
	}
	return w.write(nil, w.pos, true)
}
