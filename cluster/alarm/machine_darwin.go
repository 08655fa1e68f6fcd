package alarm

import "golang.org/x/sys/unix"

func physicalMemory() (uint64, error) { return unix.SysctlUint64("hw.memsize") }

// diskUsage returns the used and available bytes of dir's file system. On macOS, block counts are in units of Bsize.
func diskUsage(dir string) (used, free uint64, err error) {
	var s unix.Statfs_t
	err = unix.Statfs(dir, &s)
	return (s.Blocks - s.Bfree) * uint64(s.Bsize), s.Bavail * uint64(s.Bsize), err
}
