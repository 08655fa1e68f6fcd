package ctl

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"testing"
)

func TestAtomicWriteDoesNotOverwriteAConcurrentlyCreatedFile(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "file")
	var files []*atomicFile
	for _, text := range []string{"first", "second"} {
		f, err := createAtomic(path, false)
		must(t, err)
		f.unsynced = syncEvery // make the next write start a background sync
		if _, err := f.Write([]byte(text)); err != nil {
			t.Fatal(err)
		}
		files = append(files, f)
	}
	if first, second := files[0].commit(), files[1].commit(); first != nil || !errors.Is(second, errFileExists) {
		t.Errorf("the commits returned %v and %v", first, second)
	}
	files[1].discard()
	entries, err := os.ReadDir(dir)
	if text, _ := os.ReadFile(path); err != nil || len(entries) != 1 || string(text) != "first" {
		t.Fatalf("the directory has %v, and the file %q: %v", entries, text, err)
	}
	if info, err := entries[0].Info(); err != nil || (info.Mode() != 0o600 && runtime.GOOS != "windows") {
		t.Errorf("the file is %v: %v", info, err)
	}
}
