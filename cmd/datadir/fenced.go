package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// fencedFile is a marker file that keeps a fenced process from restarting. If two processes run as the same node, the one with the higher
// epoch fences the other. Each start increases the epoch, so without the marker the two would keep restarting and fencing each other. Each
// would lack the votes and log entries that the other had stored.
const fencedFile = "fenced"

// MarkFenced makes Open refuse the directory until an operator deletes the marker.
func (d *Dir) MarkFenced(cause error) error {
	return replaceFile(filepath.Join(d.path, fencedFile), []byte(cause.Error()+"\n"))
}

// checkFenced returns an error if the data directory contains the marker file left by a fenced process.
func checkFenced(dir string) error {
	cause, err := os.ReadFile(filepath.Join(dir, fencedFile))
	switch {
	case errors.Is(err, os.ErrNotExist):
		return nil
	case err != nil:
		return fmt.Errorf("data directory %s: %w", dir, err)
	}
	return FencedError(dir, fmt.Errorf("detected during an earlier run of this node: %s", strings.TrimSpace(string(cause))))
}

// FencedError tells the operator why the data directory of a fenced process cannot be used, and what to do.
func FencedError(dir string, cause error) error {
	return fmt.Errorf("data directory %s and a copy of it were used by two processes, but only one copy may be used (%w). "+
		"Keep the other process. To use this directory instead, stop the other process and delete %s. "+
		"If there is no other process, this directory is an older copy and the clock is behind: correct the clock, and delete that file. "+
		"To use neither, stop the other process, %s", dir, cause, filepath.Join(dir, fencedFile), moveAside)
}
