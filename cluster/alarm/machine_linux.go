package alarm

import (
	"cmp"

	"golang.org/x/sys/unix"
)

func physicalMemory() (uint64, error) {
	var info unix.Sysinfo_t
	err := unix.Sysinfo(&info)
	return uint64(info.Totalram) * uint64(info.Unit), err
}

func diskUsage(dir string) (used, free uint64, err error) {
	var s unix.Statfs_t
	err = unix.Statfs(dir, &s)
	return (s.Blocks - s.Bfree) * uint64(cmp.Or(s.Frsize, s.Bsize)), availableBytes(&s), err
}

// availableBytes returns a file system's free space. It multiplies by Frsize, because Bsize is only the preferred I/O size. On some file
// systems, such as Docker Desktop's shared folders, Bsize would overstate the free space 256 times.
func availableBytes(s *unix.Statfs_t) uint64 {
	return s.Bavail * uint64(cmp.Or(s.Frsize, s.Bsize))
}
