package meta

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"github.com/warrenmq/warren/cluster/log/stable"
)

var errWritesStopped = errors.New("the process has stopped")

// stoppingStore fails every write after the first few.
type stoppingStore struct {
	raft.StableStore
	writes int
}

func (s *stoppingStore) Set(key, value []byte) error {
	if s.writes == 0 {
		return errWritesStopped
	}
	s.writes--
	return s.StableStore.Set(key, value)
}

func (s *stoppingStore) SetUint64(key []byte, value uint64) error {
	if s.writes == 0 {
		return errWritesStopped
	}
	s.writes--
	return s.StableStore.SetUint64(key, value)
}

type storedVote struct {
	term      uint64
	candidate string
}

func readStoredVote(t *testing.T, s raft.StableStore) storedVote {
	t.Helper()
	term, termErr := s.GetUint64([]byte(keyVoteTerm))
	candidate, candidateErr := s.Get([]byte(keyVoteCandidate))
	for _, err := range []error{termErr, candidateErr} {
		if err != nil && !errors.Is(err, stable.ErrNotFound) {
			t.Fatal(err)
		}
	}
	return storedVote{term, string(candidate)}
}

func TestVotesSurviveCrashesDowngradesAndUpgrades(t *testing.T) {
	for seed := range uint64(20) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			db, err := openDatabase(filepath.Join(t.TempDir(), storeName), &bbolt.Options{})
			if err != nil {
				t.Fatal(err)
			}
			defer db.Close()
			released := checkedStable{db} // reads and writes the keys as earlier releases do
			rng := rand.New(rand.NewPCG(seed, 0))
			var cast storedVote
			for term := uint64(1); term <= 12; term++ {
				var s raft.StableStore = released
				if rng.IntN(3) > 0 {
					s = atomicVotes{&stoppingStore{released, rng.IntN(4)}}
				}
				next := storedVote{term, fmt.Sprintf("node%d@0123456789abcdef", term)}
				err := errors.Join(s.SetUint64([]byte(keyVoteTerm), term), s.Set([]byte(keyVoteCandidate), []byte(next.candidate)))
				if err == nil {
					cast = next
				} else if !errors.Is(err, errWritesStopped) {
					t.Fatal(err)
				}
				if got := readStoredVote(t, atomicVotes{released}); got != cast {
					t.Fatalf("term %d: read %+v, want %+v", term, got, cast)
				}
				old := readStoredVote(t, released)
				neverVoted := cast.term == 0 && old.candidate == ""
				refusesAll := old.term >= cast.term && isVoteRecord([]byte(old.candidate))
				if old != cast && !neverVoted && !refusesAll {
					t.Fatalf("term %d: an earlier release reads %+v after the vote %+v", term, old, cast)
				}
			}
		})
	}
}
