package bucketclaim

import (
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// creationTime tells apart the roots of two file systems, which have the same inode number. It is "" if the file system does not report it.
func creationTime(dir string) string {
	var stat unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, dir, 0, unix.STATX_BTIME, &stat) != nil || stat.Mask&unix.STATX_BTIME == 0 {
		return ""
	}
	return fmt.Sprintf(" created %d.%09d", stat.Btime.Sec, stat.Btime.Nsec)
}

// bootID returns "" if the ID is not available, as in some sandboxes.
func bootID() string {
	id, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(id))
}
