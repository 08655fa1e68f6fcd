package stable

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/warrenmq/warren/cluster/log"
)

// group is the raft.StableStore of one group.
type group struct {
	store *Store
	id    uint64
}

// Set durably stores a value. The exception is a vote's term, which is buffered and written with the vote's candidate (see VoteBuffer).
func (g group) Set(key, value []byte) error {
	var changes []*change
	for _, p := range g.store.votes.Writes(g.id, key, value) {
		changes = append(changes, &change{group: g.id, key: p.Key, value: p.Value})
	}
	if len(changes) == 0 {
		return nil
	}
	return g.store.change(changes...)
}

// Get returns the value of a key, or ErrNotFound if the key was never set.
func (g group) Get(key []byte) ([]byte, error) {
	g.store.mu.Lock()
	defer g.store.mu.Unlock()
	value, ok := g.store.values[g.id][string(key)]
	if !ok {
		return nil, ErrNotFound
	}
	return bytes.Clone(value), nil
}

// SetUint64 stores an integer, with the same durability as Set.
func (g group) SetUint64(key []byte, value uint64) error {
	return g.Set(key, binary.BigEndian.AppendUint64(nil, value))
}

// GetUint64 returns the integer stored under a key, or ErrNotFound if the key was never set.
func (g group) GetUint64(key []byte) (uint64, error) {
	value, err := g.Get(key)
	if err != nil {
		return 0, err
	}
	if len(value) != 8 {
		return 0, fmt.Errorf("value of %s in group %d has %d bytes instead of 8: %w", key, g.id, len(value), log.ErrCorrupt)
	}
	return binary.BigEndian.Uint64(value), nil
}
