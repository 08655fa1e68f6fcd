package process

import (
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

// OpenFiles returns the number of open files and the limit. Each is 0 if it is unknown.
func OpenFiles() (open, most uint64) {
	descriptors := "/proc/self/fd"
	if runtime.GOOS != "linux" {
		descriptors = "/dev/fd"
	}
	if dir, err := os.Open(descriptors); err == nil {
		if names, err := dir.Readdirnames(0); err == nil { // use Readdirnames, because os.ReadDir would stat every entry on macOS
			open = uint64(len(names))
		}
		dir.Close()
	}
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err == nil {
		most = uint64(limit.Cur)
	}
	return open, most
}
