package alarm

import "testing"

func TestReportedDiskSizeComesFromTheDiskWithTheLeastFreeSpace(t *testing.T) {
	m := NewMachine(t.TempDir())
	if free, err := m.DiskFree(); err != nil || diskTotal(m) <= free {
		t.Errorf("%d bytes free of %d, %v", free, diskTotal(m), err)
	}
	for _, other := range []string{"/proc", "/nowhere"} { // both yield 0: /proc has size 0 and counts as the fullest disk, and /nowhere cannot be measured
		if total := NewMachine(t.TempDir(), other).DiskTotal(); total != 0 {
			t.Errorf("with %s: total %d, want 0", other, total)
		}
	}
}
