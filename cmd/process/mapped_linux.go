package process

import (
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// releaseMapped releases the pages of read-only file mappings, such as BoltDB's. Otherwise every page that was
// ever read stays resident. It is best effort.
//
// BoltDB may move its mapping at any time. So the advice is
// MADV_PAGEOUT, which unlike MADV_DONTNEED cannot discard data that is now at that address.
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
