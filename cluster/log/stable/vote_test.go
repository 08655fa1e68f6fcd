package stable

import (
	"errors"
	"path/filepath"
	"testing"

	"go.etcd.io/bbolt"
)

func transactions(t *testing.T, s *Store) (id int) {
	t.Helper()
	if err := s.db.View(func(tx *bbolt.Tx) error { id = tx.ID(); return nil }); err != nil {
		t.Fatal(err)
	}
	return id
}

func TestVoteTermAndCandidateAreStoredAtomically(t *testing.T) {
	path := filepath.Join(t.TempDir(), "stable.db")
	s := open(t, path)
	term, candidate := []byte("LastVoteTerm"), []byte("LastVoteCand")
	before := transactions(t, s)
	if err := errors.Join(s.Group(1).SetUint64(term, 4), s.Group(2).SetUint64(term, 9), s.Group(1).Set(candidate, []byte("a"))); err != nil {
		t.Fatal(err)
	}
	if n := transactions(t, s) - before; n != 1 {
		t.Errorf("one complete vote took %d transactions", n)
	}
	// Simulate a crash after the next vote's term is set, but before its candidate is.
	if err := errors.Join(s.Group(1).SetUint64(term, 5), s.Close()); err != nil {
		t.Fatal(err)
	}
	s = open(t, path)
	gotTerm, termErr := s.Group(1).GetUint64(term)
	got, err := s.Group(1).Get(candidate)
	if err := errors.Join(termErr, err); err != nil || gotTerm != 4 || string(got) != "a" {
		t.Errorf("a vote for %q in term %d (%v), want a in term 4", got, gotTerm, err)
	}
}
