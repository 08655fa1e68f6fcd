package node

import (
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// releaseMapped gives back the pages of files that are mapped to be read, as BoltDB's are: each page that was ever
// looked at stays resident, also one that is free by now. Where the system refuses, they stay.
//
// BoltDB may move its mapping at any time. So the advice is
// MADV_PAGEOUT, which unlike MADV_DONTNEED loses nothing of whatever is at that address.
func releaseMapped() {
	mappings, err := os.ReadFile("/proc/self/maps")
	if err != nil {
		return
	}
	for line := range strings.Lines(string(mappings)) {
		var from, to uintptr
		if _, err := fmt.Sscanf(line, "%x-%x r--s", &from, &to); err == nil {
			unix.Syscall(unix.SYS_MADVISE, from, to-from, unix.MADV_PAGEOUT)
		}
	}
}
