package meta

import (
	"encoding/binary"
	"errors"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/log/stable"
)

// The keys under which hashicorp/raft stores a vote, in the order in which it sets them.
const (
	keyVoteTerm      = "LastVoteTerm"
	keyVoteCandidate = "LastVoteCand"
)

// A vote record is voteMarker, the term (8 bytes, big-endian) and the candidate.
const (
	voteMarker      = 0 // no node name starts with this byte
	voteHeaderBytes = 1 + 8
)

// atomicVotes makes a vote atomic on a store that writes one key per transaction.
//
// Raft sets the vote's term and then its candidate. A crash in between would record a vote for the previous candidate in the new term, and
// Raft would grant that vote again without comparing logs. So keyVoteCandidate stores a record with both the term and the candidate, and
// reads of either key use that record.
//
// keyVoteTerm is still written, because releases up to level 3 read both keys directly. After a downgrade, such a release takes the record
// for an unknown candidate and grants no vote in that term. Its next vote overwrites the record with a plain candidate name, whose term is
// in keyVoteTerm. If the record had its own key, that vote would leave it stale.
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

// convertBareCandidate converts an earlier release's vote to a vote record. It must run before keyVoteTerm is overwritten.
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
