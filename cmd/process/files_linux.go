package process

import (
	"encoding/binary"
	"unsafe"

	"golang.org/x/sys/unix"
)

const descriptors = "/proc/self/fd"

// countOpenFiles returns 0 if the number is unknown. Since Linux 6.2, the size of the directory is the number, which spares reading it.
func countOpenFiles() uint64 {
	var status unix.Stat_t
	if unix.Stat(descriptors, &status) == nil && status.Size > 0 {
		return uint64(status.Size)
	}
	return countEntries(descriptors)
}

// countEntries counts the entries of a directory without allocating their names. It returns 0 after an error.
func countEntries(path string) (n uint64) {
	dir, err := unix.Open(path, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return 0
	}
	defer unix.Close(dir)
	var buffer [4096]byte
	for {
		size, err := unix.ReadDirent(dir, buffer[:])
		switch {
		case err != nil:
			return 0
		case size == 0:
			return n - min(n, 2) // without "." and ".."
		}
		for at := 0; at < size; n++ {
			at += int(binary.NativeEndian.Uint16(buffer[at+int(unsafe.Offsetof(unix.Dirent{}.Reclen)):]))
		}
	}
}
