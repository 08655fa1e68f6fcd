package process

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

func TestEntriesAreCountedOverSeveralReads(t *testing.T) {
	dir := t.TempDir()
	const files = 300
	for i := range files {
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprint("file", i)), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if n := countEntries(dir); n != files {
		t.Errorf("counted %d entries, want %d", n, files)
	}
	if n := countOpenFiles(); n < 3 {
		t.Errorf("counted %d open files, which is fewer than the standard streams", n)
	}
}
