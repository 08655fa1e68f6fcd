package snapshots

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/log"
)

// take writes a snapshot up to index and returns its directory.
func take(t *testing.T, s *Store, index uint64) string {
	t.Helper()
	_, transport := raft.NewInmemTransport("a")
	k, err := s.Create(1, index, 2, raft.Configuration{}, 1, transport)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := k.Write([]byte("state")); err != nil {
		t.Fatal(err)
	}
	if err := k.Close(); err != nil {
		t.Fatal(err)
	}
	return filepath.Join(s.dir, k.ID())
}

// replace replaces a file with a symbolic link. Tests use a symlink loop to cause a read error that is not corruption.
func replace(t *testing.T, name, target string) {
	t.Helper()
	if err := errors.Join(os.Remove(name), os.Symlink(target, name)); err != nil {
		t.Fatal(err)
	}
}

func truncate(t *testing.T, name string) {
	t.Helper()
	if err := os.Truncate(name, 3); err != nil {
		t.Fatal(err)
	}
}

func TestList(t *testing.T) {
	meta := func(folder string) string { return filepath.Join(folder, metaName) }
	for _, tt := range []struct {
		name   string
		do     func(t *testing.T, older, newest string)
		newest uint64 // 0 if there is no snapshot
		err    error
	}{
		{"the newest comes first", func(*testing.T, string, string) {}, 20, nil},
		{"one that cannot be read now is not left out", func(t *testing.T, _, newest string) { replace(t, meta(newest), metaName) }, 0, syscall.ELOOP},
		{"one that is corrupt is, for an older one", func(t *testing.T, _, newest string) { truncate(t, meta(newest)) }, 10, nil},
		{"one in a sector that cannot be read is corrupt", func(t *testing.T, _, newest string) {
			if runtime.GOOS != "linux" {
				t.Skip("needs Linux's /proc/self/mem to cause an I/O error")
			}
			replace(t, meta(newest), "/proc/self/mem")
		}, 10, nil},
		{"one that is being removed is none", func(t *testing.T, older, _ string) { os.Remove(meta(older)) }, 20, nil},
		{"corrupt ones alone are not nothing", func(t *testing.T, older, newest string) {
			truncate(t, meta(older))
			truncate(t, meta(newest))
		}, 0, log.ErrCorrupt},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s, err := Open(t.TempDir())
			if err != nil {
				t.Fatal(err)
			}
			older := take(t, s, 10)
			tt.do(t, older, take(t, s, 20))
			list, err := s.List()
			var newest uint64
			if len(list) > 0 {
				newest = list[0].Index
			}
			if newest != tt.newest || !errors.Is(err, tt.err) {
				t.Errorf("up to %d, %v, want %d, %v", newest, err, tt.newest, tt.err)
			}
		})
	}
}

func TestOpenDistinguishesCorruptionFromTransientErrors(t *testing.T) {
	for _, tt := range []struct {
		name    string
		do      func(t *testing.T, state string)
		corrupt bool
	}{
		{"shorter than it was", truncate, true},
		{"gone", func(t *testing.T, state string) { os.Remove(state) }, true},
		{"not to be opened now", func(t *testing.T, state string) { replace(t, state, stateName) }, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s, err := Open(t.TempDir())
			if err != nil {
				t.Fatal(err)
			}
			folder := take(t, s, 10)
			_, content, err := s.Open(filepath.Base(folder))
			if err != nil {
				t.Fatal(err)
			}
			if b, err := io.ReadAll(content); string(b) != "state" {
				t.Errorf("%q, %v", b, err)
			}
			content.Close()
			tt.do(t, filepath.Join(folder, stateName))
			if _, _, err := s.Open(filepath.Base(folder)); err == nil || errors.Is(err, log.ErrCorrupt) != tt.corrupt {
				t.Errorf("%v, corrupt: want %v", err, tt.corrupt)
			}
		})
	}
}
