package process

import (
	"golang.org/x/sys/unix"
)

// OpenFiles returns the number of open files and the limit. Each is 0 if it is unknown.
func OpenFiles() (open, most uint64) {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err == nil {
		most = uint64(limit.Cur)
	}
	return countOpenFiles(), most
}
