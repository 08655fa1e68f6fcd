package stable

import (
	"bytes"
	"sync"

	"github.com/warrenmq/warren/internal/xmaps"
)

// hashicorp/raft stores a vote by setting these keys, in this order.
const (
	keyVoteTerm      = "LastVoteTerm"
	keyVoteCandidate = "LastVoteCand"
)

// Pair is a key and its value.
type Pair struct{ Key, Value []byte }

// VoteBuffer makes the two writes of a vote atomic. The zero value is ready to use.
//
// hashicorp/raft first stores the vote's term and then the candidate. After a crash in between, the node would appear to have voted for its
// previous candidate in the new term. Raft would then grant that candidate's request as a repeat, without comparing logs. VoteBuffer
// therefore holds the term in memory until the candidate is stored. This is safe, because Raft sends its vote only after both writes.
type VoteBuffer struct {
	mu    sync.Mutex
	terms map[uint64][]byte // by group
}

// Writes returns the key-value pairs that a group's Set call must store in one transaction. A vote's term is held back, and is returned
// later together with the vote's candidate. Any other key is returned as is. The result shares no memory with the arguments.
func (b *VoteBuffer) Writes(group uint64, key, value []byte) []Pair {
	pair := Pair{append([]byte{}, key...), append([]byte{}, value...)}
	b.mu.Lock()
	defer b.mu.Unlock()
	switch term, buffered := b.terms[group]; {
	case bytes.Equal(key, []byte(keyVoteTerm)):
		xmaps.Put(&b.terms, group, pair.Value)
		return nil
	case bytes.Equal(key, []byte(keyVoteCandidate)) && buffered:
		delete(b.terms, group)
		return []Pair{{[]byte(keyVoteTerm), term}, pair}
	}
	return []Pair{pair}
}
