package datadir

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func startOnce(t *testing.T, dir string) *Dir {
	t.Helper()
	d, err := Open(dir, "n")
	must(t, err)
	must(t, d.Close())
	return d
}

func TestLogMustBelongToTheRestOfTheDirectory(t *testing.T) {
	earlier, dir, later, other := t.TempDir(), t.TempDir(), t.TempDir(), t.TempDir()
	startOnce(t, other)
	startOnce(t, earlier)
	must(t, os.WriteFile(filepath.Join(earlier, "log", "1.seg"), nil, 0o600))
	must(t, os.CopyFS(dir, os.DirFS(earlier)))
	startOnce(t, dir)
	must(t, os.CopyFS(later, os.DirFS(dir)))
	startOnce(t, later)

	log := filepath.Join(dir, "log")
	mount := func(from string) {
		must(t, os.RemoveAll(log))
		must(t, os.Symlink(filepath.Join(from, "log"), log))
	}
	unmounted := t.TempDir()
	must(t, os.MkdirAll(filepath.Join(unmounted, "log", "lost+found"), 0o750))
	for from, want := range map[string]string{unmounted: "missing or empty", other: "another data directory", earlier: "an earlier run", later: "a later run"} {
		mount(from)
		for range 2 { // a refusal must not make the next start succeed
			if _, err := Open(dir, "n"); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "only copy") {
				t.Fatalf("Open = %v, want an error with %q that says what the directory holds", err, want)
			}
		}
	}

	mount(earlier)
	stamp, err := (&Dir{path: dir}).logStamp()
	must(t, err)
	must(t, os.Remove(stamp))
	startOnce(t, dir)
}

func TestStartMayCrashWhileItStampsTheLog(t *testing.T) {
	for _, stamped := range []bool{false, true} {
		dir := t.TempDir()
		d := startOnce(t, dir)
		must(t, d.start("n"))
		if before := d.id; stamped {
			must(t, d.stampLog())
			d.id = before
			must(t, d.writeIdentity())
		}
		startOnce(t, dir)
	}
}
