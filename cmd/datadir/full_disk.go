package datadir

import (
	"fmt"
	"path/filepath"
	"syscall"

	"github.com/warrenmq/warren/cluster/log"
)

// startBytes is the free space that a start needs, mostly to rewrite the Raft hard state.
const startBytes = 2 << 20

// makeRoom takes the space for a start from the log's disk reserve, if the disk is full.
func (d *Dir) makeRoom() error {
	var stat syscall.Statfs_t
	if err := syscall.Statfs(d.path, &stat); err != nil || stat.Bavail*uint64(stat.Bsize) >= startBytes {
		return nil // the disk alarm reports a disk that cannot be measured
	}
	if _, err := log.ShrinkReserve(log.OSFS(), filepath.Join(d.path, "log"), 2*startBytes); err != nil {
		return fmt.Errorf("data directory %s is full, and its reserved space cannot be released: %w", d.path, err)
	}
	return nil
}
