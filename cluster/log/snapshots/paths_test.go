package snapshots

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestDirectoryPathIsNotTreatedAsAGlob(t *testing.T) {
	for _, name := range []string{"a[", "a[1]", "a*", "a?", `a\1`} {
		root := t.TempDir()
		own := filepath.Join(root, name, "snapshots", "1-2-3"+unfinished)
		neighbor := filepath.Join(root, "a1", "snapshots", "1-2-3"+unfinished)
		if err := errors.Join(os.MkdirAll(own, 0o700), os.MkdirAll(neighbor, 0o700)); err != nil {
			t.Fatal(err)
		}
		if _, err := Open(filepath.Join(root, name)); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if _, err := os.Stat(own); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%s: the unfinished snapshot was not removed: %v", name, err)
		}
		if _, err := os.Stat(neighbor); err != nil {
			t.Errorf("%s: another store's snapshot was removed: %v", name, err)
		}
	}
}
