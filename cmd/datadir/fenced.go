package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// fencedFile is the marker file left by a fenced process. A process is fenced when another process runs as the same node. Without the
// marker, an automatic restart would give the fenced process a higher epoch, and it would fence the other process. The two would keep
// taking turns, and each would lack the other's votes and log entries.
const fencedFile = "fenced"

// MarkFenced makes Open refuse the directory until an operator deletes the marker.
func (d *Dir) MarkFenced(cause error) error {
	return replaceFile(filepath.Join(d.path, fencedFile), []byte(cause.Error()+"\n"))
}

// checkFenced refuses a data directory that has the marker.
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

// FencedError explains to the operator why the directory cannot be used, and what to do.
func FencedError(dir string, cause error) error {
	return fmt.Errorf("data directory %s and a copy of it were used by two processes, but only one copy may be used (%w). "+
		"Keep the other process, or stop it and start this node with an empty data directory so that it resynchronizes. "+
		"To use this directory anyway, stop the other process and delete %s", dir, cause, filepath.Join(dir, fencedFile))
}
