package peer

import (
	"encoding/binary"
	"fmt"

	"github.com/hashicorp/raft"
)

// For a lagging follower, hashicorp/raft reads 64 entries at once, whatever their size. For each request it also reads the preceding entry
// in full, only to learn its term. To bound that memory, Raft gets a placeholder for a large entry that is on disk. The transport reads the
// real entries one at a time, just before it sends them.

const (
	// placeholderBytes is the size above which Raft gets a placeholder.
	placeholderBytes = 512 << 10
	// logPlaceholder is the type of a placeholder, whose data is the size of the real entry. Followers reject unknown types,
	// so a placeholder can never be stored.
	logPlaceholder raft.LogType = 255
)

// MeasuredLog is a log that can return the size of an entry without reading it. See log.Group.Measure.
type MeasuredLog interface {
	raft.LogStore
	raft.MonotonicLogStore
	Measure(index uint64) (term uint64, size int, ok bool)
}

// WithPlaceholders returns the log to pass to raft.NewRaft. Attach must get the original log.
func (t *Transport) WithPlaceholders(entries MeasuredLog) raft.LogStore {
	return placeholderLog{entries, t}
}

type placeholderLog struct {
	MeasuredLog
	t *Transport
}

// GetLog returns an entry or its placeholder. Only applied entries get placeholders, so the state machine never receives a placeholder.
func (l placeholderLog) GetLog(index uint64, e *raft.Log) error {
	if r := l.t.raft.Load(); r != nil && index <= r.AppliedIndex() {
		term, size, ok := l.Measure(index)
		if ok && size > placeholderBytes {
			*e = raft.Log{Index: index, Term: term, Type: logPlaceholder, Data: binary.BigEndian.AppendUint32(nil, uint32(size))}
			return nil
		}
	}
	return l.MeasuredLog.GetLog(index, e)
}

// dataSize returns the size of an entry's data. For a placeholder, it returns the size of the real entry.
func dataSize(e *raft.Log) int {
	if e.Type == logPlaceholder {
		return int(binary.BigEndian.Uint32(e.Data))
	}
	return len(e.Data)
}

// placeholderSize returns the bytes that must be read from disk to send r.
func placeholderSize(r *raft.AppendEntriesRequest) (bytes int) {
	for _, e := range r.Entries {
		if e.Type == logPlaceholder {
			bytes += dataSize(e)
		}
	}
	return bytes
}

// replacePlaceholders returns a copy of r with the real entries. They are committed, so they cannot have changed since Raft
// built the request. If a snapshot has removed one of them, the request fails, and Raft's next attempt sends the snapshot.
func (t *Transport) replacePlaceholders(r *raft.AppendEntriesRequest) (*raft.AppendEntriesRequest, error) {
	loaded := new(*r)
	loaded.Entries = make([]*raft.Log, len(r.Entries))
	for i, e := range r.Entries {
		loaded.Entries[i] = e
		if e.Type != logPlaceholder {
			continue
		}
		loaded.Entries[i] = new(raft.Log)
		if err := t.entries.GetLog(e.Index, loaded.Entries[i]); err != nil {
			return nil, fmt.Errorf("read entry %d: %w", e.Index, err)
		}
	}
	return loaded, t.checkTerm(loaded)
}
