package transient

import "slices"

// liveEntry holds an in-memory batch and the ordinals of the batch's live messages.
type liveEntry struct {
	index    uint64
	batch    []byte
	ordinals []uint32
}

// filling reports whether memory use exceeds half the limit. If so, messages should spill to disk. The caller holds mu.
func (l *Log) filling() bool { return l.kept > l.limit/2 }

// oldest selects the oldest entries for the next spill file. The result is empty if nothing needs to be spilled.
func (l *Log) oldest() (entries []liveEntry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.filling() {
		return nil
	}
	size, want := uint64(0), max(min(l.limit/4, fileBytesMax), 1)
	l.state.LiveEntries(l.spilled.Load()+1, l.index, func(index uint64, ordinals []uint32) bool {
		entries = append(entries, liveEntry{index, l.batches[index], slices.Clone(ordinals)})
		size += uint64(len(l.batches[index])) + entryBytes
		return size < want
	})
	if size < want { // too few live entries to fill a spill file; the memory must be held by settled messages, so free those
		l.sweep()
		return nil
	}
	return entries
}

// evict drops entries from memory after they were written to disk.
func (l *Log) evict(entries []liveEntry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range entries {
		if batch, ok := l.batches[e.index]; ok { // look the batch up again, because it may have been compacted or freed while the file was being written
			l.kept -= uint64(len(batch)) + entryBytes
			delete(l.batches, e.index)
		}
	}
	l.spilled.Store(entries[len(entries)-1].index)
	if l.filling() {
		l.spiller.signal()
	}
}

// resume applies the publishes that were waiting for memory.
func (l *Log) resume() {
	l.proposing.Lock()
	defer l.proposing.Unlock()
	l.admit()
}

func (l *Log) lastIndex() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.index
}

// SpilledThrough returns the index of the last entry that was moved to disk, or 0.
func (l *Log) SpilledThrough() uint64 { return l.spilled.Load() }
