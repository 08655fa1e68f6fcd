//go:build unix

package logs

import (
	"os"

	"golang.org/x/sys/unix"
)

// moveStderr redirects standard error to the new log file if it went to the old one. A detached node writes its fatal error or panic there.
func moveStderr(from os.FileInfo, to *os.File) error {
	if stderr, err := os.Stderr.Stat(); err == nil && stderr.Mode().IsRegular() && os.SameFile(stderr, from) {
		return os.NewSyscallError("dup2", unix.Dup2(int(to.Fd()), unix.Stderr))
	}
	return nil
}
