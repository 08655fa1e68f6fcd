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
// BoltDB may remap its file at any time, so an address may hold other data by the time madvise runs.
// releaseMapped therefore uses MADV_PAGEOUT, which, unlike MADV_DONTNEED, never discards data.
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
