package alarm

import "golang.org/x/sys/unix"

func physicalMemory() (uint64, error) { return unix.SysctlUint64("hw.memsize") }

// diskUsage counts blocks in units of Bsize, which is the fundamental block size on macOS.
func diskUsage(dir string) (used, free uint64, err error) {
	var s unix.Statfs_t
	err = unix.Statfs(dir, &s)
	return (s.Blocks - s.Bfree) * uint64(s.Bsize), s.Bavail * uint64(s.Bsize), err
}
