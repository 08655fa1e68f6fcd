//go:build clockfault

package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// wallClock returns a skewed clock for fault tests. The file $CLOCK_OFFSET_DIR/<node name> holds the offset, such as "-48h". A missing file
// means no offset. Update the file atomically, with a rename.
func wallClock(node string) func() time.Time {
	dir := os.Getenv("CLOCK_OFFSET_DIR")
	if dir == "" {
		return time.Now
	}
	path := filepath.Join(dir, node)
	return func() time.Time {
		text, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			return time.Now()
		}
		offset, parseErr := time.ParseDuration(strings.TrimSpace(string(text)))
		if err := errors.Join(err, parseErr); err != nil {
			panic(err) // ignoring the error would let a test pass without its clock fault
		}
		return time.Now().Add(offset)
	}
}
