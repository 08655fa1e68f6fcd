package meta

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"

	pb "github.com/warrenmq/warren/proto"
)

func TestStoresPersistWrites(t *testing.T) {
	dir := t.TempDir()
	st, closer, err := OpenStores(dir)
	if err != nil {
		t.Fatal(err)
	}
	e := &raft.Log{Index: 1, Term: 2, Type: raft.LogCommand, Data: []byte("payload"), Extensions: []byte("ext")}
	must(t, errors.Join(st.Log.StoreLog(e), st.Stable.Set([]byte("k"), []byte("v")), st.Stable.SetUint64([]byte("n"), 7)))
	if string(e.Data) != "payload" {
		t.Fatalf("the caller's entry was changed to %q", e.Data)
	}
	if _, _, err := OpenStores(dir); err == nil {
		t.Fatal("opened twice")
	}
	closer.Close()
	st, closer, err = OpenStores(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer closer.Close()
	var got raft.Log
	if err := st.Log.GetLog(1, &got); err != nil || string(got.Data) != "payload" || got.Term != 2 {
		t.Fatalf("%+v, %v", got, err)
	}
	if err := st.Log.GetLog(2, &got); !errors.Is(err, raft.ErrLogNotFound) {
		t.Fatalf("a missing entry: %v", err)
	}
	if v, err := st.Stable.Get([]byte("k")); err != nil || string(v) != "v" {
		t.Fatalf("%q, %v", v, err)
	}
	if n, err := st.Stable.GetUint64([]byte("n")); err != nil || n != 7 {
		t.Fatalf("%d, %v", n, err)
	}
	if _, err := st.Stable.Get([]byte("none")); err == nil || err.Error() != "not found" {
		t.Fatalf("a missing value: %v, raft wants \"not found\"", err)
	}
	if has, err := raft.HasExistingState(st.Log, st.Stable, st.Snapshots); err != nil || !has {
		t.Fatalf("has state: %v, %v", has, err)
	}
}

// Given a corrupt meta page, BoltDB would silently fall back to the state before the last transaction.
func TestACorruptDatabaseIsNotOpened(t *testing.T) {
	dir := t.TempDir()
	_, closer, err := OpenStores(dir)
	if err != nil {
		t.Fatal(err)
	}
	closer.Close()
	name := filepath.Join(dir, storeName)
	whole, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	for _, at := range []int{40, 4096 + 40} { // corrupt each of BoltDB's two meta pages in turn
		file := bytes.Clone(whole)
		file[at] ^= 4
		must(t, os.WriteFile(name, file, 0o600))
		if _, _, err := OpenStores(dir); !errors.Is(err, ErrCorrupt) {
			t.Errorf("a bit flipped at %d: %v", at, err)
		}
	}
}

// Startup detects a flipped bit in any entry or value that the group still needs.
func TestStoresDetectBitFlips(t *testing.T) {
	dir := t.TempDir()
	st, closer, err := OpenStores(dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(
		st.Log.StoreLog(&raft.Log{Index: 1, Term: 1, Data: []byte("the entry's payload")}),
		st.Log.StoreLog(&raft.Log{Index: 2, Term: 1}),
		st.Stable.Set([]byte("LastVoteCand"), []byte("the value's bytes")),
	); err != nil {
		t.Fatal(err)
	}
	closer.Close()
	name := filepath.Join(dir, storeName)
	whole, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	for _, mark := range []string{"entry's payload", "value's bytes"} {
		flipped := []byte(mark)
		flipped[0] ^= 4
		must(t, os.WriteFile(name, bytes.ReplaceAll(whole, []byte(mark), flipped), 0o600))
		if _, _, err := OpenStores(dir); !errors.Is(err, ErrCorrupt) {
			t.Errorf("a bit of %q flipped: %v", mark, err)
		}
		if _, _, err := Verify(dir, false); !errors.Is(err, ErrCorrupt) {
			t.Errorf("a bit of %q flipped, and nothing is found offline: %v", mark, err)
		}
	}
	must(t, os.WriteFile(name, whole, 0o600))
	if _, closer, err = OpenStores(dir); err != nil {
		t.Fatal(err)
	}
	closer.Close()
}

// Stores re-created after corruption do not count as existing data until resynchronization has begun.
func TestRecreatedStoreFailsVerificationUntilResyncBegins(t *testing.T) {
	for _, tt := range []struct {
		stored  *pb.MetaLedger
		renewed bool
		counts  bool
	}{
		{nil, true, false}, {&pb.MetaLedger{Lost: true}, true, false}, {&pb.MetaLedger{ClusterId: "c"}, true, true},
		{nil, false, true}, {&pb.MetaLedger{Lost: true}, false, false},
	} {
		dir := t.TempDir()
		st, closer, err := OpenStores(dir)
		if err != nil {
			t.Fatal(err)
		}
		if tt.stored != nil {
			b, err := encode(tt.stored)
			if err = errors.Join(err, st.Stable.Set([]byte(bootstrapStateKey), b)); err != nil {
				t.Fatal(err)
			}
		}
		closer.Close()
		if _, _, err := Verify(dir, tt.renewed); (err == nil) != tt.counts {
			t.Errorf("%v, renewed %v: %v", tt.stored, tt.renewed, err)
		}
	}
}

// A corrupt snapshot causes no data loss if the log still has all entries since an older snapshot.
func TestCorruptSnapshotIsToleratedOnlyIfTheLogCanRebuildTheState(t *testing.T) {
	dir := t.TempDir()
	st, closer, err := OpenStores(dir)
	if err != nil {
		t.Fatal(err)
	}
	for i := range uint64(9) {
		must(t, st.Log.StoreLog(&raft.Log{Index: i + 1, Term: 1}))
	}
	take(t, st, 4)
	take(t, st, 8)
	must(t, st.Log.DeleteRange(1, 4))
	newest, err := filepath.Glob(filepath.Join(dir, "snapshots", "1-8-*", "state.bin"))
	if err == nil {
		err = os.WriteFile(newest[0], []byte("stale"), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	closer.Close()
	if st, closer, err = OpenStores(dir); err != nil {
		t.Fatalf("the log has all entries after the older snapshot: %v", err)
	}
	must(t, st.Log.DeleteRange(5, 6))
	closer.Close()
	if _, _, err := OpenStores(dir); !errors.Is(err, ErrCorrupt) {
		t.Errorf("the log lacks entries after the older snapshot: %v", err)
	}
}

// A snapshot from a leader can be ahead of the local log, which leaves a gap. The entries in the gap were never stored on this node.
func TestGapInTheLogIsNotCorruptionIfASnapshotCoversIt(t *testing.T) {
	dir := t.TempDir()
	st, closer, err := OpenStores(dir)
	if err != nil {
		t.Fatal(err)
	}
	take(t, st, 8)
	for _, i := range []uint64{1, 2, 9, 10} {
		must(t, st.Log.StoreLog(&raft.Log{Index: i, Term: 1}))
	}
	closer.Close()
	if entries, _, err := Verify(dir, false); entries != 4 || err != nil {
		t.Errorf("%d entries, %v", entries, err)
	}
	if _, closer, err = OpenStores(dir); err != nil {
		t.Fatal(err)
	}
	closer.Close()
}

// take creates a snapshot at the given index.
func take(t *testing.T, st Stores, index uint64) {
	t.Helper()
	sink, err := st.Snapshots.Create(1, index, 1, raft.Configuration{}, 1, nil)
	if err == nil {
		_, err = sink.Write([]byte("state"))
	}
	if err == nil {
		err = sink.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
}
