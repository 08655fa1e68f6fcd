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

// wallClock returns a clock for fault tests. It is off by the duration, such as "-48h", in the file
// $CLOCK_OFFSET_DIR/<node name>. A missing file means no offset. Replace the file by renaming.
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
			panic(err) // the test would otherwise pass without its fault
		}
		return time.Now().Add(offset)
	}
}
