package datadir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/log/stable"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/internal/optional"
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
	votes, ok := s.HardState.(optional.GroupLister)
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
	return incompleteError(s.Path, missing)
}

// openMeta opens this node's meta group store. If the store is corrupt, openMeta creates an empty store next to it. The other nodes then
// demote and resynchronize this node (see meta.Lose). The corrupt store is kept until the demotion, because the read error may be
// temporary, and because a single-node cluster has no other copy.
func (s *Stores) openMeta() error {
	path := s.path("meta")
	renewed := path + ".renewed"
	if _, err := os.Stat(renewed); !errors.Is(err, fs.ErrNotExist) {
		if err := s.replaceMeta(path, renewed); err != nil {
			return fmt.Errorf("data directory %s: %w", s.Path, err)
		}
	}
	err := s.openStores(path)
	switch {
	case errors.Is(err, errDiverged):
		s.Logger.Warn("resynchronizing the meta group (the cluster's definitions), because this node's replica has entries that the leader lacks")
	case err == nil:
		return os.RemoveAll(renewed) // the original store is readable, so drop any replacement; this is safe because the node never voted with the replacement
	case !errors.Is(err, meta.ErrCorrupt) && !errors.Is(err, log.ErrCorrupt):
		return err
	default:
		s.Logger.Error("meta group data (the cluster's definitions) is corrupt on this node; resynchronizing from the other nodes. "+
			"A single-node cluster cannot resynchronize: keep a copy of its data directory, which holds the messages, and restore a backup", "directory", path, "error", err)
	}
	if err := s.openStores(renewed); err != nil {
		return err
	}
	return meta.Lose(s.Meta)
}

func (s *Stores) openStores(path string) error {
	stores, closer, err := s.OpenMeta(path)
	if err != nil {
		return err
	}
	marked, err := stores.Stable.Get(keyDiverged)
	switch {
	case len(marked) > 0:
		return errors.Join(errDiverged, closer.Close())
	case err != nil && err.Error() != stable.ErrNotFound.Error(): // Raft's stores agree only on the text
		return errors.Join(err, closer.Close())
	}
	s.Meta, s.closers = stores, append(s.closers, closer)
	return nil
}

// keyDiverged marks a meta group store that has applied entries which the leader lacks.
var keyDiverged = []byte("warren-diverged")

var errDiverged = errors.New("the meta group's store belongs to an abandoned history")

// DiscardMeta makes the next Open replace the meta group's store, as it replaces a corrupt one.
func (s *Stores) DiscardMeta() error { return s.Meta.Stable.Set(keyDiverged, []byte{1}) }

// replaceMeta moves the re-created meta store into the place of the corrupt one, provided that the leader has demoted this node to a
// non-voter. After that demotion, the old store must never be used again.
func (s *Stores) replaceMeta(path, renewed string) error {
	stores, closer, err := s.OpenMeta(renewed)
	if err != nil {
		return err
	}
	released, err := meta.Released(stores)
	if err = errors.Join(err, closer.Close()); err != nil || !released {
		return err
	}
	if err := os.RemoveAll(path); err != nil {
		return err
	}
	if err := os.Rename(renewed, path); err != nil {
		return err
	}
	return log.OSFS().SyncDir(filepath.Dir(path))
}
