//go:build !linux

package process

import "os"

// countOpenFiles returns 0 if the number is unknown.
func countOpenFiles() uint64 {
	dir, err := os.Open("/dev/fd")
	if err != nil {
		return 0
	}
	defer dir.Close()
	names, err := dir.Readdirnames(0) // os.ReadDir would stat every entry on macOS
	if err != nil {
		return 0
	}
	return uint64(len(names))
}
