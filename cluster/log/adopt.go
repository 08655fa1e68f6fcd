package log

import (
	"errors"
	"fmt"
	"sync"

	"github.com/hashicorp/raft"
)

// Body returns the Data of an entry and the term it was written in, as Adopt wants them on the
// node that a snapshot goes to. raft.ErrLogNotFound: it was reclaimed, or never here.
func (g *Group) Body(index uint64) (term uint64, payload []byte, err error) {
	e, _, err := g.bodyAgain(index)
	return e.Term, e.Data, err
}

func (g *Group) bodyAgain(index uint64) (e raft.Log, fromDisk bool, err error) {
	err = g.retryIfCompacted(func() (err error) {
		e, fromDisk, err = g.body(index)
		return err
	})
	if errors.Is(err, raft.ErrLogNotFound) {
		err = raft.ErrLogNotFound
	}
	return e, fromDisk, err
}

// epochShift is what a term has below the number of the life that it is in. A group that was given up
// by its other replicas begins another life, with what is here.
const epochShift = 32

// body reads the newest adopted body, or else the entry itself: one of another term than the
// adopted body's was never committed, and one of the same term says the same. An entry of a later
// life counts: the snapshot that the adopted body belongs to was never restored.
func (g *Group) body(index uint64) (e raft.Log, fromDisk bool, err error) {
	ingested, ingestedDisk, err := g.ingestedBody(index)
	if err != nil && !errors.Is(err, raft.ErrLogNotFound) {
		return raft.Log{}, false, err
	}
	p, errOwn := g.locate(index, true)
	var own raft.Log
	ownDisk := false
	if errOwn == nil {
		own, ownDisk, errOwn = g.log.fetch(p)
	}
	if errOwn != nil && !errors.Is(errOwn, raft.ErrLogNotFound) {
		return raft.Log{}, false, errOwn // it may be of a later life
	}
	if err == nil && (errOwn != nil || own.Term>>epochShift <= ingested.Term>>epochShift) {
		return ingested, ingestedDisk, nil
	}
	return own, ownDisk, errOwn
}

func (g *Group) ingestedBody(index uint64) (e raft.Log, fromDisk bool, err error) {
	for n := 0; ; n++ {
		p, ok, err := g.locateIngested(index, n)
		if err != nil {
			return raft.Log{}, false, err
		}
		if !ok {
			return raft.Log{}, false, raft.ErrLogNotFound
		}
		if e, fromDisk, err = g.log.fetch(p); !errors.Is(err, raft.ErrLogNotFound) {
			return e, fromDisk, err
		}
	}
}

// Adopted tells whether bodies are here that came with a snapshot, restored or not.
func (g *Group) Adopted() bool {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return len(g.ingested) > 0
}

// locateIngested returns the n-th newest place where an adopted body may be.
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
		if n--; n < 0 {
			return location{group: g, index: index, seg: x.seg, last: x.last, changed: g.changed, ingested: true}, true, nil
		}
	}
	return location{}, false, nil
}

// ingestBuffer is what was adopted and is not yet with the writer.
type ingestBuffer struct {
	mu    sync.Mutex
	logs  []*raft.Log
	bytes int64
}

const (
	ingestBatchBytes   = 1 << 20 // written at once
	ingestBatchEntries = 1024
)

// Adopt stores a body that came with a snapshot, which need not have been restored yet: a released
// entry, of which Raft sees nothing. The log keeps the payload, which must not be changed any more.
// An entry that the group has already, of the same term, stays as it is; one of another term was
// never committed, and Payload returns the adopted body. It is durable when SyncAdopted returns.
// Run must be running.
//
// Nothing of the group is reclaimed until Raft goes on with it: the state knows nothing of what
// was adopted before it is restored. After a restart it must be adopted again, all of it, unless
// the snapshot itself is durable.
func (g *Group) Adopt(index, term uint64, payload []byte) error {
	g.mu.Lock()
	g.held = true
	g.mu.Unlock()
	var have uint64
	err := g.retryIfCompacted(func() error {
		e, _, err := g.body(index)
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
	a.mu.Lock()
	defer a.mu.Unlock()
	a.logs = append(a.logs, &raft.Log{Index: index, Term: term, Data: payload})
	if a.bytes += headBytes + int64(len(payload)); a.bytes >= ingestBatchBytes || len(a.logs) >= ingestBatchEntries {
		return g.storeIngestedLocked()
	}
	return nil
}

// SyncAdopted returns when all is durable that was adopted.
func (g *Group) SyncAdopted() error {
	g.ingesting.mu.Lock()
	defer g.ingesting.mu.Unlock()
	if err := g.check(); err != nil {
		return err
	}
	return g.storeIngestedLocked()
}

// storeIngestedLocked hands what was adopted to the writer. If that fails, the stream has failed.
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

// Appended returns how many bytes the group's entries had on disk that were stored since Open,
// without those that were adopted.
func (g *Group) Appended() uint64 { return g.appended.Load() }

// Bytes returns about how many bytes on disk the entries first to last have, those that are
// reclaimed not counted.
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
