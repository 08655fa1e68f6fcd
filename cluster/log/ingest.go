package log

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// Body returns an entry's term and Data. The receiver of a snapshot passes both to Adopt. Body returns raft.ErrLogNotFound if the entry was
// compacted or never stored.
func (g *Group) Body(index uint64) (term uint64, payload []byte, err error) {
	e, _, err := g.bodyAgain(index, g.log.fetch)
	return e.Term, e.Data, err
}

// fetchFunc returns the entry at a location.
type fetchFunc func(location) (e raft.Log, fromDisk bool, err error)

func (g *Group) bodyAgain(index uint64, fetch fetchFunc) (e raft.Log, fromDisk bool, err error) {
	err = g.retryIfCompacted(func() (err error) {
		e, fromDisk, err = g.body(index, fetch)
		return err
	})
	if errors.Is(err, raft.ErrLogNotFound) {
		err = raft.ErrLogNotFound
	}
	return e, fromDisk, err
}

// epochShift is the bit position of the recovery epoch within a Raft term. Each forced recovery of a group starts a new epoch.
const epochShift = 32

// body reads the entry at index, choosing between a Raft entry and a body that arrived with a snapshot ("ingested"). The newest ingested
// body normally wins, because a Raft entry at the same index is either equivalent or was never committed. The Raft entry wins only if it is
// from a later recovery epoch. The ingested body is then left over from a snapshot that was never restored.
func (g *Group) body(index uint64, fetch fetchFunc) (e raft.Log, fromDisk bool, err error) {
	ingested, ingestedDisk, err := g.ingestedBody(index, fetch)
	if err != nil && !errors.Is(err, raft.ErrLogNotFound) {
		return raft.Log{}, false, err
	}
	p, errOwn := g.locate(index, true)
	var own raft.Log
	ownDisk := false
	if errOwn == nil {
		own, ownDisk, errOwn = fetch(p)
	}
	if errOwn != nil && !errors.Is(errOwn, raft.ErrLogNotFound) {
		return raft.Log{}, false, errOwn // fail instead of using the snapshot's body, which the unreadable Raft entry may have superseded
	}
	if err == nil && (errOwn != nil || own.Term>>epochShift <= ingested.Term>>epochShift) {
		return ingested, ingestedDisk, nil
	}
	return own, ownDisk, errOwn
}

func (g *Group) ingestedBody(index uint64, fetch fetchFunc) (e raft.Log, fromDisk bool, err error) {
	for n := 0; ; n++ {
		p, ok, err := g.locateIngested(index, n)
		if err != nil {
			return raft.Log{}, false, err
		}
		if !ok {
			return raft.Log{}, false, raft.ErrLogNotFound
		}
		if e, fromDisk, err = fetch(p); !errors.Is(err, raft.ErrLogNotFound) {
			return e, fromDisk, err
		}
	}
}

// Adopted reports whether the group has message bodies that arrived with a snapshot, even if that snapshot was never restored.
func (g *Group) Adopted() bool {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return len(g.ingested) > 0
}

// locateIngested returns the n-th newest location that may hold an ingested body.
func (g *Group) locateIngested(index uint64, n int) (location, bool, error) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if g.corrupt != nil {
		return location{}, false, g.corrupt
	}
	for i := len(g.ingested) - 1; i >= 0; i-- {
		x := g.ingested[i]
		if index < x.first || index > x.last {
			continue
		}
		n--
		if n < 0 {
			return location{group: g, index: index, seg: x.seg, last: x.last, changed: g.changed, ingested: true}, true, nil
		}
	}
	return location{}, false, nil
}

// ingestBuffer batches the message bodies that arrive with a snapshot, before they are passed to the writer.
type ingestBuffer struct {
	// turn guards the other fields, and is held during a write. It is a channel because virtual time stops while a goroutine waits for a mutex.
	turn  chan struct{}
	logs  []*raft.Log
	bytes int64
}

func (b *ingestBuffer) lock()   { b.turn <- struct{}{} }
func (b *ingestBuffer) unlock() { <-b.turn }

const (
	ingestBatchBytes   = 1 << 20 // bytes per write
	ingestBatchEntries = 1024
)

// Adopt ingests one body of a snapshot payload, possibly before the snapshot is restored. The body is stored as a released entry, invisible
// to Raft, and is durable once SyncAdopted returns. The log retains the payload slice, so the caller must not modify it. Adopt works only
// while Log.Run is active.
//
// If the group already has an entry with this index and term, nothing changes. An existing entry with a different term was never committed,
// so Payload returns the ingested body instead.
//
// Ingested bodies look dead until the snapshot is restored, so compaction skips the group until Raft's next write. After a restart, the
// entire payload must be ingested again, unless the snapshot itself is durable.
func (g *Group) Adopt(index, term uint64, payload []byte) error {
	g.mu.Lock()
	g.held = true
	g.mu.Unlock()
	var have uint64
	err := g.retryIfCompacted(func() error {
		e, _, err := g.body(index, g.log.fetch)
		have = e.Term
		return err
	})
	switch {
	case err == nil && have == term:
		return nil
	case err != nil && !errors.Is(err, raft.ErrLogNotFound):
		return err
	}
	a := &g.ingesting
	a.lock()
	defer a.unlock()
	a.logs = append(a.logs, &raft.Log{Index: index, Term: term, Data: payload})
	a.bytes += headBytes + int64(len(payload))
	if a.bytes >= ingestBatchBytes || len(a.logs) >= ingestBatchEntries {
		return g.storeIngestedLocked()
	}
	return nil
}

// SyncAdopted returns when all bodies passed to Adopt are durable.
func (g *Group) SyncAdopted() error {
	g.ingesting.lock()
	defer g.ingesting.unlock()
	if err := g.check(); err != nil {
		return err
	}
	return g.storeIngestedLocked()
}

// storeIngestedLocked passes the buffered bodies to the writer. An error fails the whole snapshot transfer.
func (g *Group) storeIngestedLocked() error {
	logs := g.ingesting.logs
	g.ingesting.logs, g.ingesting.bytes = nil, 0
	if len(logs) == 0 {
		return nil
	}
	r := g.log.request(g)
	if err := r.encode(requestIngest, logs); err != nil {
		g.log.recycle(r)
		return fmt.Errorf("group %d: store snapshot payload: %w", g.id, err)
	}
	return g.log.submit(r)
}

// Appended returns the on-disk size of the entries that the group has stored since Open, excluding ingested bodies.
func (g *Group) Appended() uint64 { return g.appended.Load() }

// Bytes estimates the on-disk size of the entries in [first, last]. Entries removed by compaction do not count.
func (g *Group) Bytes(first, last uint64) int64 {
	g.mu.RLock()
	defer g.mu.RUnlock()
	var total float64
	for _, x := range g.extents {
		from, to := max(first, x.first), min(last, x.last)
		if from > to {
			continue
		}
		x.seg.mu.RLock()
		entries, bytes := x.seg.index.content(g.id)
		x.seg.mu.RUnlock()
		if entries > 0 {
			total += float64(bytes) * min(1, float64(to-from+1)/float64(entries))
		}
	}
	return int64(total)
}
