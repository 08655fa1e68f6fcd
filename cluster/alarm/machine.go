package alarm

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path"
	"runtime"
	"runtime/metrics"
	"strconv"
	"strings"
	"time"
)

// Machine implements Resources for the current process. Root is the root file system and can be replaced in tests. Folders lists the
// directories that the process writes to. Machine is not safe for concurrent use.
type Machine struct {
	Root    fs.FS
	Folders []string
	Total   uint64 // memory limit of the process; if 0, derived from physical memory and cgroup limits

	total    uint64 // cached total memory
	measured time.Time
}

// totalEvery is how often the memory limits are refreshed. Each refresh reads about a dozen files.
const totalEvery = 10 * time.Second

// NewMachine returns a Machine for this process and the file systems of the given directories.
func NewMachine(folders ...string) *Machine { return &Machine{Root: os.DirFS("/"), Folders: folders} }

// Memory returns the process's resident set size and memory limit. The limit is the minimum of physical memory and the cgroup limits. On
// systems without /proc, such as macOS, the usage comes from the Go runtime and the limit comes from the kernel.
func (m *Machine) Memory() (used, total uint64, err error) {
	if used, err = m.resident(); err != nil {
		used = runtimeMemory()
	}
	if m.Total != 0 {
		return used, m.Total, nil
	}
	if m.measured.IsZero() || time.Since(m.measured) >= totalEvery {
		machine, err := m.machineMemory()
		if err != nil {
			if machine, err = physicalMemory(); err != nil {
				return 0, 0, fmt.Errorf("read the machine's memory size: %w; set it with --memory", err)
			}
		}
		m.total, m.measured = min(machine, m.cgroupLimit()), time.Now()
	}
	return used, m.total, nil
}

// CheckProc returns an error if this is Linux and /proc cannot be read. Other systems have no /proc.
func (m *Machine) CheckProc() error {
	if runtime.GOOS != "linux" {
		return nil
	}
	_, err := m.resident()
	return err
}

func (m *Machine) resident() (uint64, error) {
	statm, err := fs.ReadFile(m.Root, "proc/self/statm")
	if err != nil {
		return 0, err
	}
	fields := bytes.Fields(statm)
	if len(fields) < 2 {
		return 0, fmt.Errorf("/proc/self/statm has %d fields, expected at least 2", len(fields))
	}
	pages, err := strconv.ParseUint(string(fields[1]), 10, 64)
	if err != nil {
		return 0, fmt.Errorf("/proc/self/statm: %w", err)
	}
	return pages * uint64(os.Getpagesize()), nil
}

// runtimeMemory returns the bytes mapped by the Go runtime, minus the bytes released to the OS. Unlike the resident set size, the result
// excludes the executable and mapped files.
func runtimeMemory() uint64 {
	s := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(s)
	return s[0].Value.Uint64() - s[1].Value.Uint64()
}

// DiskFree returns the lowest free space among m.Folders. It counts only the bytes available to an unprivileged process.
func (m *Machine) DiskFree() (uint64, error) {
	least := uint64(math.MaxUint64)
	for _, folder := range m.Folders {
		_, free, err := diskUsage(folder)
		if err != nil {
			return 0, fmt.Errorf("measure free disk space in %s: %w", folder, err)
		}
		least = min(least, free)
	}
	return least, nil
}

var errNoTotal = errors.New("/proc/meminfo has no MemTotal")

func (m *Machine) machineMemory() (uint64, error) {
	meminfo, err := fs.ReadFile(m.Root, "proc/meminfo")
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(meminfo)) {
		if rest, ok := strings.CutPrefix(line, "MemTotal:"); ok {
			kib, err := strconv.ParseUint(strings.TrimSuffix(strings.TrimSpace(rest), " kB"), 10, 64)
			if err != nil {
				return 0, fmt.Errorf("/proc/meminfo: %w", err)
			}
			return kib << 10, nil
		}
	}
	return 0, errNoTotal
}

// cgroupLimit returns the lowest memory limit of the process's cgroups (v1 and v2) and their ancestors, including the root. The root
// matters in a container, whose own cgroup is mounted there, while /proc may report a path that exists only on the host.
func (m *Machine) cgroupLimit() uint64 {
	limit := uint64(math.MaxUint64)
	groups, err := fs.ReadFile(m.Root, "proc/self/cgroup")
	if err != nil {
		return limit
	}
	for line := range strings.Lines(string(groups)) {
		parts := strings.SplitN(strings.TrimSpace(line), ":", 3) // hierarchy:controllers:path
		if len(parts) != 3 {
			continue
		}
		switch {
		case parts[0] == "0":
			// Above memory.high, the kernel throttles the process so much that it is as unusable as above memory.max.
			limit = min(limit, m.leastUpwards("sys/fs/cgroup", parts[2], "memory.max"), m.leastUpwards("sys/fs/cgroup", parts[2], "memory.high"))
		case strings.Contains(","+parts[1]+",", ",memory,"):
			limit = min(limit, m.leastUpwards("sys/fs/cgroup/memory", parts[2], "memory.limit_in_bytes"))
		}
	}
	return limit
}

// leastUpwards returns the lowest limit of a cgroup and its ancestors.
func (m *Machine) leastUpwards(mount, group, file string) uint64 {
	limit := uint64(math.MaxUint64)
	for dir := path.Clean("/" + group); ; dir = path.Dir(dir) {
		if b, err := fs.ReadFile(m.Root, path.Join(mount, dir, file)); err == nil {
			if n, err := strconv.ParseUint(strings.TrimSpace(string(b)), 10, 64); err == nil && n > 0 { // "max" means unlimited
				limit = min(limit, n)
			}
		}
		if dir == "/" {
			return limit
		}
	}
}

// diskSizer is an optional interface for Resources. DiskTotal returns the size of the disk measured by DiskFree.
type diskSizer interface{ DiskTotal() uint64 }

var _ diskSizer = (*Machine)(nil)

// diskTotal returns the size of r's disk, or 0 if the size is unknown.
func diskTotal(r Resources) uint64 {
	if d, ok := r.(diskSizer); ok {
		return d.DiskTotal()
	}
	return 0
}

// DiskTotal returns the size of the file system with the least free space, or 0 if measuring fails. The size excludes blocks reserved for
// root, so that the usage percentage matches the output of df.
func (m *Machine) DiskTotal() (total uint64) {
	least := uint64(math.MaxUint64)
	for _, folder := range m.Folders {
		used, free, err := diskUsage(folder)
		if err != nil {
			return 0
		}
		if free < least {
			least, total = free, used+free
		}
	}
	return total
}
