package ports

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
)

// reservations is a lock file shared by all of a user's test processes. A lock on byte N reserves port N. The file stays open until the
// process exits, and the kernel then releases the locks.
var reservations = sync.OnceValues(func() (*os.File, error) {
	name := filepath.Join("/tmp", fmt.Sprintf("warren-test-ports-%d.lock", os.Getuid())) // not TMPDIR, which can differ between processes
	return os.OpenFile(name, os.O_RDWR|os.O_CREATE|syscall.O_NOFOLLOW, 0o600)
})

// reserve reserves a port for this process. It returns false if another process holds the reservation. Concurrent suites need reservations,
// because a killed node's port looks free until the node restarts.
func reserve(port int) (bool, error) {
	file, err := reservations()
	if err != nil {
		return false, fmt.Errorf("reserve port %d: %w", port, err)
	}
	err = syscall.FcntlFlock(file.Fd(), syscall.F_SETLK, &syscall.Flock_t{Type: syscall.F_WRLCK, Start: int64(port), Len: 1})
	if errors.Is(err, syscall.EAGAIN) || errors.Is(err, syscall.EACCES) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("reserve port %d in %s: %w", port, file.Name(), err)
	}
	return true, nil
}
