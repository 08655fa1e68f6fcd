package datadir

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/meta"
)

// HardState holds the votes and terms of the queue groups.
type HardState interface {
	Group(id uint64) raft.StableStore
	Close() error
}

// Stores opens all Raft stores other than the shared log. It replaces corrupt stores.
type Stores struct {
	Path     string   // the data directory
	ServerID string   // this node's Raft server ID
	Log      *log.Log // already open
	Logger   *slog.Logger

	OpenMeta      func(dir string) (meta.Stores, io.Closer, error)
	OpenHardState func(path string) (HardState, error)
	OpenSnapshots func(dir string, group uint64) (raft.SnapshotStore, error)

	// Set by Open.
	Meta      meta.Stores
	HardState HardState
	closers   []io.Closer
}

// Open opens the stores. Call Close even if Open fails.
func (s *Stores) Open() error {
	if err := s.Log.UnattributedCorruption(); err != nil && len(s.Log.Corrupt()) > 0 {
		s.Logger.Error("log corruption detected, affected groups unknown; resynchronizing all queue group replicas on this node", "error", err)
	}
	if err := s.openMeta(); err != nil {
		return err
	}
	if err := s.openHardState(); err != nil {
		return err
	}
	return s.checkComplete()
}

// Close closes the stores that are open.
func (s *Stores) Close() (err error) {
	for _, c := range slices.Backward(s.closers) {
		err = errors.Join(err, c.Close())
	}
	return err
}

func (s *Stores) path(name string) string { return filepath.Join(s.Path, name) }

// checkComplete fails if part of the data directory is missing, for example because a disk is not mounted. Starting anyway would be unsafe,
// because a replica must not vote after losing its log or its votes.
func (s *Stores) checkComplete() error {
	votes, ok := s.HardState.(interface{ Groups() []uint64 })
	if !ok {
		return nil
	}
	known, err := meta.Known(s.Meta)
	if err != nil {
		return err
	}
	missing := ""
	switch voted := len(votes.Groups()) > 0; {
	case voted && s.Log.Fresh():
		missing = "log"
	case voted && !known:
		missing = "meta"
	case !voted && len(s.Log.Groups()) > 0:
		missing = "groups.db"
	default:
		return nil
	}
	return fmt.Errorf("data directory %s is incomplete: %s is missing or empty; restore or mount it, or empty the whole data directory", s.Path, s.path(missing))
}
