package meta

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"
)

func TestVoteTermAndCandidateAreStoredAtomically(t *testing.T) {
	dir := t.TempDir()
	st, closer, err := OpenStores(dir)
	if err != nil {
		t.Fatal(err)
	}
	term, candidate := []byte("LastVoteTerm"), []byte("LastVoteCand")
	if err := errors.Join(
		st.Stable.SetUint64(term, 4), st.Stable.Set(candidate, []byte("a")),
		st.Stable.SetUint64(term, 5), closer.Close(), // simulate a crash that stores a vote's term but not its candidate
	); err != nil {
		t.Fatal(err)
	}
	if st, closer, err = OpenStores(dir); err != nil {
		t.Fatal(err)
	}
	defer closer.Close()
	gotTerm, termErr := st.Stable.GetUint64(term)
	got, err := st.Stable.Get(candidate)
	if err := errors.Join(termErr, err); err != nil || gotTerm != 4 || string(got) != "a" {
		t.Errorf("a vote for %q in term %d (%v), want a in term 4", got, gotTerm, err)
	}
}

func TestErrCorruptIsReturnedForAnUndecodableEntryButNotForAClosedStore(t *testing.T) {
	path := filepath.Join(t.TempDir(), storeName)
	file, err := bbolt.Open(path, 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	err = errors.Join(file.Update(func(tx *bbolt.Tx) error {
		entries, err := tx.CreateBucket([]byte("logs"))
		if err != nil {
			return err
		}
		return entries.Put([]byte{7: 1}, []byte{0xc1}) // MessagePack never uses this byte
	}), file.Close())
	if err != nil {
		t.Fatal(err)
	}
	db, err := openDatabase(path, &bbolt.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if err := db.GetLog(1, new(raft.Log)); !errors.Is(err, ErrCorrupt) {
		t.Errorf("an undecodable entry: %v", err)
	}
	db.Close()
	if err := db.GetLog(1, new(raft.Log)); err == nil || errors.Is(err, ErrCorrupt) {
		t.Errorf("a closed store: %v", err)
	}
}
