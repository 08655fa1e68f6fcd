package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// fencedFile marks the data directory of a process that was fenced by another process running as the same node. Without the marker, the
// fenced process would be restarted automatically, get a higher epoch, and fence the other one. The two would keep taking turns, each with
// votes and log entries that the other lacks.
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
