package meta

import (
	"encoding/binary"
	"errors"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/log/stable"
)

// hashicorp/raft stores a vote under these keys, in this order.
const (
	keyVoteTerm      = "LastVoteTerm"
	keyVoteCandidate = "LastVoteCand"
)

// A vote record consists of voteMarker, the term (8 bytes, big-endian) and the candidate.
const (
	voteMarker      = 0 // a valid node name never starts with this byte
	voteHeaderBytes = 1 + 8
)

// atomicVotes stores each vote atomically, although the underlying store writes only one key per transaction.
//
// Raft writes a vote's term first and its candidate second. A crash in between would pair the new term with the previous candidate. Raft
// would then grant that candidate a vote without comparing logs. So keyVoteCandidate holds a record with both the term and the candidate,
// and reads of either key use that record.
//
// The layout allows a downgrade to releases up to level 3, which read both keys directly. keyVoteTerm is still written for them. They read
// the record as the name of an unknown candidate, and so grant no vote in that term. Their next vote overwrites both keys in the old
// format. A record under a separate key would not be overwritten, and would be stale after the next upgrade.
//
// Raft reads and writes votes on one goroutine.
type atomicVotes struct{ raft.StableStore }

func (s atomicVotes) SetUint64(key []byte, value uint64) error {
	if string(key) == keyVoteTerm {
		err := s.convertBareCandidate()
		if err != nil {
			return err
		}
	}
	return s.StableStore.SetUint64(key, value)
}

// convertBareCandidate converts a vote stored by an earlier release into a vote record. Call it before overwriting keyVoteTerm, which holds
// the only copy of that vote's term.
func (s atomicVotes) convertBareCandidate() error {
	value, err := s.StableStore.Get([]byte(keyVoteCandidate))
	switch {
	case errors.Is(err, stable.ErrNotFound), isVoteRecord(value):
		return nil
	case err != nil:
		return err
	}
	return s.Set([]byte(keyVoteCandidate), value)
}

func (s atomicVotes) Set(key, value []byte) error {
	if string(key) == keyVoteCandidate {
		term, err := s.StableStore.GetUint64([]byte(keyVoteTerm))
		if err != nil && !errors.Is(err, stable.ErrNotFound) {
			return err
		}
		value = append(binary.BigEndian.AppendUint64([]byte{voteMarker}, term), value...)
	}
	return s.StableStore.Set(key, value)
}

func (s atomicVotes) GetUint64(key []byte) (uint64, error) {
	if string(key) == keyVoteTerm {
		value, err := s.StableStore.Get([]byte(keyVoteCandidate))
		if err != nil {
			return 0, err // a term without a candidate does not count as a vote
		}
		if isVoteRecord(value) {
			return binary.BigEndian.Uint64(value[1:]), nil
		}
	}
	return s.StableStore.GetUint64(key)
}

func (s atomicVotes) Get(key []byte) ([]byte, error) {
	value, err := s.StableStore.Get(key)
	if string(key) == keyVoteCandidate && isVoteRecord(value) {
		return value[voteHeaderBytes:], err
	}
	return value, err
}

func isVoteRecord(value []byte) bool { return len(value) >= voteHeaderBytes && value[0] == voteMarker }
