package meta

import (
	"errors"
	"io"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
)

func TestVoteIsOneWrite(t *testing.T) {
	dir := t.TempDir()
	st, closer, err := OpenStores(dir)
	if err != nil {
		t.Fatal(err)
	}
	term, candidate := []byte("LastVoteTerm"), []byte("LastVoteCand")
	if err := errors.Join(
		st.Stable.SetUint64(term, 4), st.Stable.Set(candidate, []byte("a")),
		st.Stable.SetUint64(term, 5), closer.Close(), // the process stops in the middle of a vote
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

// Earlier releases use raft-boltdb, and must be able to open the file after a downgrade.
func TestDatabaseHasTheFormatOfRaftBoltDB(t *testing.T) {
	type store interface {
		raft.LogStore
		io.Closer
		Set(key, value []byte) error
		Get(key []byte) ([]byte, error)
	}
	ours := func(path string) (store, error) { return openDatabase(path, &bbolt.Options{}) }
	theirs := func(path string) (store, error) { return raftboltdb.NewBoltStore(path) }
	for name, open := range map[string][2]func(string) (store, error){"upgrade": {theirs, ours}, "downgrade": {ours, theirs}} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), storeName)
			w, err := open[0](path)
			if err != nil {
				t.Fatal(err)
			}
			var entries []*raft.Log
			for i := uint64(1); i <= 600; i++ {
				entries = append(entries, &raft.Log{
					Index: i, Term: 3, Type: raft.LogConfiguration, Data: []byte{byte(i)}, Extensions: []byte("x"),
					AppendedAt: time.Unix(1e9, int64(i)).UTC(),
				})
			}
			if err := errors.Join(
				w.StoreLogs(entries), w.DeleteRange(1, 299), w.DeleteRange(302, 600),
				w.Set([]byte("LastVoteTerm"), []byte("term")), w.Set([]byte("LastVoteCand"), []byte("candidate")), w.Close(),
			); err != nil {
				t.Fatal(err)
			}
			r, err := open[1](path)
			if err != nil {
				t.Fatal(err)
			}
			defer r.Close()
			first, firstErr := r.FirstIndex()
			last, lastErr := r.LastIndex()
			var e raft.Log
			if err := errors.Join(firstErr, lastErr, r.GetLog(300, &e)); err != nil || first != 300 || last != 301 || !reflect.DeepEqual(&e, entries[299]) {
				t.Errorf("entries %d to %d, the first is %+v: %v", first, last, e, err)
			}
			if err := r.GetLog(302, &e); !errors.Is(err, raft.ErrLogNotFound) {
				t.Errorf("a deleted entry: %v", err)
			}
			for key, want := range map[string]string{"LastVoteTerm": "term", "LastVoteCand": "candidate"} {
				if got, err := r.Get([]byte(key)); err != nil || string(got) != want {
					t.Errorf("%s is %q, %v", key, got, err)
				}
			}
			if _, err := r.Get([]byte("missing")); err == nil || err.Error() != "not found" { // Raft compares the text
				t.Errorf("a missing key: %v", err)
			}
		})
	}
}
