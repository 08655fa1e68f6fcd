//go:build linux

package bench

import (
	"fmt"
	"os"
	"regexp"
	"runtime"

	"golang.org/x/sys/unix"
)

// Machine describes the hardware and operating system used for a benchmark run.
type Machine struct {
	CPU        string `json:"cpu"`
	Cores      int    `json:"cores"`
	Virtual    bool   `json:"virtual"`
	Memory     int64  `json:"memory_bytes"`
	Kernel     string `json:"kernel"`
	FileSystem string `json:"file_system"`
	Go         string `json:"go"`
}

var fileSystems = map[int64]string{
	unix.EXT4_SUPER_MAGIC: "ext4", unix.XFS_SUPER_MAGIC: "XFS", unix.BTRFS_SUPER_MAGIC: "Btrfs", unix.OVERLAYFS_SUPER_MAGIC: "OverlayFS",
}

// Inspect describes this machine and the file system of dir. The brokers' data directories will be created in dir.
func Inspect(dir string) (Machine, error) {
	m := Machine{CPU: runtime.GOARCH, Cores: runtime.NumCPU(), Go: runtime.Version()}
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return m, fmt.Errorf("inspect %s: %w", dir, err)
	}
	if fs.Type == unix.TMPFS_MAGIC {
		return m, fmt.Errorf("%s is on tmpfs, where fsync does nothing; set TMPDIR to a directory on a disk", dir)
	}
	if m.FileSystem = fileSystems[int64(fs.Type)]; m.FileSystem == "" {
		m.FileSystem = fmt.Sprintf("file system type %#x", fs.Type)
	}
	cpuinfo, err := os.ReadFile("/proc/cpuinfo")
	if err != nil {
		return m, fmt.Errorf("identify the CPU: %w", err)
	}
	if model := regexp.MustCompile(`(?m)^model name\s*: (.+)$`).FindSubmatch(cpuinfo); model != nil {
		m.CPU = string(model[1])
	}
	m.Virtual = regexp.MustCompile(`\bhypervisor\b`).Match(cpuinfo)
	var info unix.Sysinfo_t
	if err := unix.Sysinfo(&info); err != nil {
		return m, fmt.Errorf("read the memory size: %w", err)
	}
	m.Memory = int64(info.Totalram) * int64(info.Unit)
	var name unix.Utsname
	if err := unix.Uname(&name); err != nil {
		return m, fmt.Errorf("read the kernel version: %w", err)
	}
	m.Kernel = "Linux " + regexp.MustCompile(`^[\d.]*`).FindString(unix.ByteSliceToString(name.Release[:]))
	return m, nil
}

func (m Machine) String() string {
	cores := "CPU cores"
	if m.Virtual {
		cores = "virtual CPU cores"
	}
	return fmt.Sprintf("%d %s (%s), %.0f GiB of memory, one disk with %s, %s, %s", m.Cores, cores, m.CPU, float64(m.Memory)/(1<<30), m.FileSystem, m.Kernel, m.Go)
}
