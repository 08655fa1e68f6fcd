package group

import (
	"sync"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/log"
)

// ingested records which entries a test disk has compacted, and counts the bodies ingested from snapshot payloads.
type ingested struct {
	mu    sync.Mutex
	gone  map[uint64]bool
	count int
	bytes int
	live  log.Live
	full  bool
}

func (a *ingested) fill(full bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.full = full
}

func (a *ingested) drop() {
	a.mu.Lock()
	defer a.mu.Unlock()
	clear(a.gone)
}

// compactingLog is a group's log that compacts synchronously, on request.
type compactingLog struct {
	*log.Group
	*ingested
}

func (r *compactingLog) StoreLogs(logs []*raft.Log) error {
	r.mu.Lock()
	full := r.full
	r.mu.Unlock()
	if full {
		return log.ErrNoSpace
	}
	return r.Group.StoreLogs(logs)
}

func (r *compactingLog) isGone(index uint64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.gone[index]
}

func (r *compactingLog) Payload(index uint64) ([]byte, bool, error) {
	if r.isGone(index) {
		return nil, false, raft.ErrLogNotFound
	}
	return r.Group.Payload(index)
}

func (r *compactingLog) OpenPayload(index uint64) ([]byte, *log.Parts, bool, error) {
	if r.isGone(index) {
		return nil, nil, false, raft.ErrLogNotFound
	}
	return r.Group.OpenPayload(index)
}

func (r *compactingLog) PayloadInto(index uint64, buf []byte) ([]byte, bool) {
	if r.isGone(index) {
		return nil, false
	}
	return r.Group.PayloadInto(index, buf)
}

func (r *compactingLog) Body(index uint64) (uint64, []byte, error) {
	if r.isGone(index) {
		return 0, nil, raft.ErrLogNotFound
	}
	return r.Group.Body(index)
}

func (r *compactingLog) Has(index uint64) bool { return !r.isGone(index) && r.Group.Has(index) }

func (r *compactingLog) Adopt(index, term uint64, payload []byte) error {
	r.mu.Lock()
	r.count++
	r.bytes += len(payload)
	r.mu.Unlock()
	return r.Group.Adopt(index, term, payload)
}

func (r *compactingLog) SetLive(l log.Live) {
	r.mu.Lock()
	r.live = l
	r.mu.Unlock()
	r.Group.SetLive(l)
}

// compact discards all released entries that are not live.
func (r *compactingLog) compact() (n int) {
	first, err := r.FirstIndex()
	if err != nil {
		return 0
	}
	if first == 0 {
		first, _ = r.LastIndex()
	}
	r.mu.Lock()
	live := r.live
	r.mu.Unlock()
	needed := make(map[uint64]bool)
	live.LiveEntries(1, first-1, func(index uint64, _ []uint32) bool {
		needed[index] = true
		return true
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := uint64(1); i < first; i++ {
		if !needed[i] && !r.gone[i] {
			r.gone[i] = true
			n++
		}
	}
	return n
}
