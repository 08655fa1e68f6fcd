package slownode

import (
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"
)

// cpuLimit is the CPU quota of one cgroup, with the kernel's counters.
type cpuLimit struct {
	cgroup    string
	cores     float64
	period    time.Duration
	throttled int64         // the periods in which the quota ran out
	stopped   time.Duration // the time without CPU, summed over the cores
}

// cpuLimits returns the quotas of the process's cgroup (v1 or v2) and its ancestors. In a container, the process's cgroup is mounted at the
// root, while /proc may report a path that exists only on the host. A file that cannot be read therefore means that there is no such quota.
func cpuLimits(root fs.FS) (limits []cpuLimit) {
	for line := range strings.Lines(readFile(root, "proc/self/cgroup")) {
		parts := strings.SplitN(strings.TrimSpace(line), ":", 3) // hierarchy:controllers:path
		if len(parts) != 3 {
			continue
		}
		mount, files := "sys/fs/cgroup", []string{"cpu.max"}
		if slices.Contains(strings.Split(parts[1], ","), "cpu") {
			mount, files = "sys/fs/cgroup/cpu", []string{"cpu.cfs_quota_us", "cpu.cfs_period_us"}
		} else if parts[0] != "0" {
			continue
		}
		for dir, child := path.Clean("/"+parts[2]), ""; dir != child; dir, child = path.Dir(dir), dir {
			if l, ok := readLimit(root, path.Join(mount, dir), files); ok {
				limits = append(limits, l)
			}
		}
	}
	return limits
}

// readLimit reads one cgroup. The files hold the quota and then the period, in microseconds.
func readLimit(root fs.FS, dir string, files []string) (l cpuLimit, ok bool) {
	var micros []int64
	for _, file := range files {
		for field := range strings.FieldsSeq(readFile(root, path.Join(dir, file))) {
			n, err := strconv.ParseInt(field, 10, 64)
			if err != nil || n <= 0 { // "max" or -1
				return l, false
			}
			micros = append(micros, n)
		}
	}
	if len(micros) != 2 {
		return l, false
	}
	l = cpuLimit{cgroup: "/" + dir, cores: float64(micros[0]) / float64(micros[1]), period: time.Duration(micros[1]) * time.Microsecond}
	for line := range strings.Lines(readFile(root, path.Join(dir, "cpu.stat"))) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		switch n, err := strconv.ParseInt(value, 10, 64); {
		case err != nil:
		case name == "nr_throttled":
			l.throttled, ok = n, true
		case name == "throttled_time":
			l.stopped = time.Duration(n)
		case name == "throttled_usec":
			l.stopped = time.Duration(n) * time.Microsecond
		}
	}
	return l, ok
}

func readFile(root fs.FS, name string) string {
	content, err := fs.ReadFile(root, name)
	if err != nil {
		return ""
	}
	return string(content)
}
