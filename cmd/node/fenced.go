package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// fencedFile marks a data directory whose process was fenced by another process of the same node. Every
// start raises the epoch, so without the marker a supervisor's restarts would let the two processes
// take turns, each with votes and entries that the other lacks.
const fencedFile = "fenced"

// stopWhenFenced ends the node when another process is found to be running in its place.
func (n *Node) stopWhenFenced(ctx context.Context) error {
	cause := n.conns.AwaitFenced(ctx)
	if cause == nil {
		return nil
	}
	n.members.SkipFarewell()
	err := fencedError(n.cfg.DataDir, cause)
	if f, ok := n.folder.(*Folder); ok {
		err = errors.Join(err, replaceFile(filepath.Join(f.path, fencedFile), []byte(cause.Error()+"\n")))
	}
	return err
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
	return fencedError(dir, fmt.Errorf("detected during an earlier run of this node: %s", strings.TrimSpace(string(cause))))
}

func fencedError(dir string, cause error) error {
	return fmt.Errorf("data directory %s and a copy of it were used by two processes, but only one copy may be used (%w). "+
		"Keep the other process, or stop it and start this node with an empty data directory so that it resynchronizes. "+
		"To use this directory anyway, stop the other process and delete %s", dir, cause, filepath.Join(dir, fencedFile))
}
