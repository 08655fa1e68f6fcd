package stable

import (
	"bytes"
	"sync"
)

// The keys under which hashicorp/raft stores a vote, in the order in which it sets them.
const (
	keyVoteTerm      = "LastVoteTerm"
	keyVoteCandidate = "LastVoteCand"
)

// Pair is a key and its value.
type Pair struct{ Key, Value []byte }

// VoteBuffer combines the two writes of a vote into one. hashicorp/raft sets the vote's term and then its candidate. A crash
// between the two would record a vote for the previous candidate in the new term, and Raft would grant that vote again
// without comparing logs. Raft acts on a vote only after the second write, so the first can be buffered in memory. The zero
// value is ready to use.
type VoteBuffer struct {
	mu    sync.Mutex
	terms map[uint64][]byte // by group
}

// Writes returns the pairs to write in one transaction when a group sets a key. Setting a vote's term writes nothing.
// Setting its candidate writes both the term and the candidate. Any other key is written as is. The result shares no
// memory with the arguments.
func (b *VoteBuffer) Writes(group uint64, key, value []byte) []Pair {
	pair := Pair{append([]byte{}, key...), append([]byte{}, value...)}
	b.mu.Lock()
	defer b.mu.Unlock()
	switch term, buffered := b.terms[group]; {
	case bytes.Equal(key, []byte(keyVoteTerm)):
		if b.terms == nil {
			b.terms = make(map[uint64][]byte)
		}
		b.terms[group] = pair.Value
		return nil
	case bytes.Equal(key, []byte(keyVoteCandidate)) && buffered:
		delete(b.terms, group)
		return []Pair{{[]byte(keyVoteTerm), term}, pair}
	}
	return []Pair{pair}
}
