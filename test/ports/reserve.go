package ports

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
)

// reservations is a file that all test processes of a user share. A lock on byte N reserves port N.
// It stays open, so the kernel releases the locks when the process exits.
var reservations = sync.OnceValues(func() (*os.File, error) {
	name := filepath.Join("/tmp", fmt.Sprintf("warren-test-ports-%d.lock", os.Getuid())) // not TMPDIR, which can differ between processes
	return os.OpenFile(name, os.O_RDWR|os.O_CREATE|syscall.O_NOFOLLOW, 0o600)
})

// reserve returns false if another process has reserved the port. Checking that a port is free is not
// enough when suites run concurrently: the port of a killed node is free until the node restarts.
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
