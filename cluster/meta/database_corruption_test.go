//go:build !race || long

// This test opens the database once for each corruption, so the race detector makes it too slow for the quick tiers.

package meta

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
)

// A corrupt page tree must be detected before bbolt opens the file. bbolt walks the tree in its own goroutine, where a panic cannot be
// recovered and would crash the process on every start.
func TestACorruptPageTreeIsReportedWithoutACrash(t *testing.T) {
	dir := t.TempDir()
	stores, closer, err := OpenStores(dir)
	if err != nil {
		t.Fatal(err)
	}
	var entries []*raft.Log
	for i := range uint64(24) {
		entries = append(entries, &raft.Log{Index: i + 1, Term: 1, Data: bytes.Repeat([]byte{byte(i)}, 600)})
	}
	must(t, errors.Join(stores.Log.StoreLogs(entries), closer.Close()))
	name := filepath.Join(dir, storeName)
	intact, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	pageSize, reported := os.Getpagesize(), 0
	pages := (len(bytes.TrimRight(intact, "\x00")) + pageSize - 1) / pageSize
	intact = intact[:pages*pageSize] // the rest of the file is reserved space, which is slow to write again
	database, err := os.OpenFile(name, os.O_WRONLY, 0)
	must(t, err)
	defer database.Close()
	for page := 2 * pageSize; page < len(intact); page += pageSize {
		if intact[page] == 0 {
			continue // never written
		}
		for _, at := range []int{0, 8, 11, 13, 19, 23, 24, 31} { // offsets within the page header and the page's first element
			file := bytes.Clone(intact)
			file[page+at] ^= 0x20
			_, err := database.WriteAt(file, 0)
			must(t, err)
			stores, closer, err := OpenStores(dir)
			if errors.Is(err, ErrCorrupt) {
				reported++
				continue
			}
			if err != nil {
				t.Fatalf("byte %d of page %d: %v", at, page/pageSize, err)
			}
			for _, want := range entries {
				var got raft.Log
				if err := stores.Log.GetLog(want.Index, &got); err != nil || !bytes.Equal(got.Data, want.Data) {
					t.Errorf("byte %d of page %d: the store opened without entry %d: %v", at, page/pageSize, want.Index, err)
				}
			}
			must(t, closer.Close())
		}
	}
	if reported == 0 {
		t.Error("no corruption was reported")
	}
}
