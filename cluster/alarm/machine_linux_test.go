package alarm

import (
	"os"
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

func TestTotalMemoryIsTheMinimumOfMachineAndCgroups(t *testing.T) {
	const machine, huge = 8 << 30, "9223372036854771712\n"
	for _, c := range []struct {
		name  string
		files map[string]string
		want  uint64
	}{
		{"no control groups", nil, machine},
		{"version 2", map[string]string{"proc/self/cgroup": "0::/a/b\n", "sys/fs/cgroup/a/b/memory.max": "1073741824\n"}, 1 << 30},
		{"version 2: an outer group has less", map[string]string{"proc/self/cgroup": "0::/a/b\n",
			"sys/fs/cgroup/a/b/memory.max": "max\n", "sys/fs/cgroup/a/memory.max": "2147483648\n"}, 2 << 30},
		{"version 2 in a container", map[string]string{"proc/self/cgroup": "0::/\n", "sys/fs/cgroup/memory.max": "536870912\n"}, 512 << 20},
		{"version 2: throttled below the limit", map[string]string{"proc/self/cgroup": "0::/a/b\n",
			"sys/fs/cgroup/a/b/memory.max": "1073741824\n", "sys/fs/cgroup/a/memory.high": "536870912\n"}, 512 << 20},
		{"version 2: no limit", map[string]string{"proc/self/cgroup": "0::/\n", "sys/fs/cgroup/memory.max": "max\n"}, machine},
		{"version 1", map[string]string{"proc/self/cgroup": "5:cpu:/\n4:cpuset,memory:/x\n0::/\n",
			"sys/fs/cgroup/memory/x/memory.limit_in_bytes": "1073741824\n", "sys/fs/cgroup/memory/memory.limit_in_bytes": huge}, 1 << 30},
		{"version 1 in a container: the path is the host's", map[string]string{"proc/self/cgroup": "4:memory:/docker/0123\n",
			"sys/fs/cgroup/memory/memory.limit_in_bytes": "1073741824\n"}, 1 << 30},
		{"version 1: no limit", map[string]string{"proc/self/cgroup": "4:memory:/\n", "sys/fs/cgroup/memory/memory.limit_in_bytes": huge}, machine},
	} {
		root := fstest.MapFS{
			"proc/self/statm": {Data: []byte("5000 100 40 5 0 123 0\n")},
			"proc/meminfo":    {Data: []byte("MemTotal:        8388608 kB\nMemFree:         1 kB\n")},
		}
		for name, text := range c.files {
			root[name] = &fstest.MapFile{Data: []byte(text)}
		}
		used, total, err := (&Machine{Root: root}).Memory()
		if err != nil || total != c.want || used != 100*uint64(os.Getpagesize()) {
			t.Errorf("%s: %d of %d, %v; want 100 pages of %d", c.name, used, total, err, c.want)
		}
	}
}

func TestHostMemoryAndFreeDiskSpaceCanBeMeasured(t *testing.T) {
	m := NewMachine(t.TempDir())
	used, total, err := m.Memory()
	if err != nil || used == 0 || used > total {
		t.Errorf("memory: %d of %d, %v", used, total, err)
	}
	if free, err := m.DiskFree(); err != nil || free == 0 {
		t.Errorf("free disk: %d, %v", free, err)
	}
	if free, err := NewMachine(t.TempDir(), "/proc").DiskFree(); err != nil || free != 0 { // /proc has no free space
		t.Errorf("free disk of two, of which one is full: %d, %v", free, err)
	}
	if _, err := NewMachine("/nowhere").DiskFree(); err == nil {
		t.Error("measuring a missing directory succeeded")
	}
}
