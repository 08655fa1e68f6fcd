package log_test

import (
	"bytes"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/warrenmq/warren/cluster/log"
)

// Reserve allocates blocks for the sparse parts of a file and preserves its content.
func TestReserveAllocatesDiskBlocks(t *testing.T) {
	name := filepath.Join(t.TempDir(), "db")
	must(t, os.WriteFile(name, []byte("what was there"), 0o600))
	must(t, os.Truncate(name, 3<<20))
	for _, want := range []int64{3 << 20, 4 << 20} {
		must(t, log.Reserve(name, max(want, 2<<20)))
		info, err := os.Stat(name)
		if err != nil {
			t.Fatal(err)
		}
		if blocks := info.Sys().(*syscall.Stat_t).Blocks * 512; info.Size() != want || blocks < want {
			t.Errorf("size %d, %d on the disk; want %d", info.Size(), blocks, want)
		}
	}
	if b, err := os.ReadFile(name); err != nil || !bytes.HasPrefix(b, []byte("what was there\x00")) {
		t.Errorf("it begins with %q, %v", b[:min(len(b), 20)], err)
	}
}
