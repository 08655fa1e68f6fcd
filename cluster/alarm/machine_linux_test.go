package alarm

import (
	"testing"
	"testing/fstest"

	"golang.org/x/sys/unix"
)

func TestFreeSpaceUsesFrsizeAsBlockSize(t *testing.T) {
	for _, s := range []unix.Statfs_t{{Bavail: 10, Bsize: 1 << 20, Frsize: 4096}, {Bavail: 10, Bsize: 4096}} {
		if got := availableBytes(&s); got != 40960 {
			t.Errorf("availableBytes(%+v) = %d, want 40960", s, got)
		}
	}
}

func TestMemoryIsMeasuredWithoutProc(t *testing.T) {
	m := &Machine{Root: fstest.MapFS{}}
	used, total, err := m.Memory()
	if err != nil || used == 0 || used > total {
		t.Errorf("memory: %d of %d, %v", used, total, err)
	}
	if m.CheckProc() == nil {
		t.Error("the missing /proc is not reported")
	}
	if err := NewMachine().CheckProc(); err != nil {
		t.Errorf("with /proc: %v", err)
	}
}
