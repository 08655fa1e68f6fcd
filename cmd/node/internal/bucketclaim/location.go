package bucketclaim

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// Location holds the properties of a data directory that are not part of its content.
type Location struct {
	// Directory differs in a copy of the files, but not in a copy of the disk. It survives a reboot and a move of the disk.
	Directory string `json:"directory"`
	// Mount also differs in a copy of the disk, and after a reboot. If it is unchanged, the directory's lock proves that the previous
	// process has ended. It is empty if it is unknown.
	Mount string `json:"mount"`
}

// Locate returns the Location of a directory on the real disk.
func Locate(dir string) (l Location, err error) {
	var stat unix.Stat_t
	if err := unix.Stat(dir, &stat); err != nil {
		return l, fmt.Errorf("data directory %s: %w", dir, err)
	}
	l.Directory = fmt.Sprintf("inode %d%s", stat.Ino, creationTime(dir))
	if boot := bootID(); boot != "" {
		l.Mount = fmt.Sprintf("boot %s device %d", boot, stat.Dev)
	}
	return l, nil
}
