package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/meta"
)

// openMeta opens this node's copy of the meta group. If the copy is corrupt, openMeta creates an empty copy next to
// it, and the other nodes demote and resynchronize this node (see meta.Lose). The corrupt copy is kept until then,
// because it may be readable on a later start, and a single-node cluster has no other copy.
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
	case err == nil:
		return os.RemoveAll(renewed) // the original copy is readable, and any replacement has never voted
	case !errors.Is(err, meta.ErrCorrupt) && !errors.Is(err, log.ErrCorrupt):
		return err
	}
	s.Logger.Error("meta group data (the cluster's definitions) is corrupt on this node; resynchronizing from the other nodes. "+
		"A single-node cluster cannot resynchronize: restore its data directory from a backup", "directory", path, "error", err)
	if err := s.openStores(renewed); err != nil {
		return err
	}
	return meta.Lose(s.Meta)
}

func (s *Stores) openStores(path string) error {
	stores, closer, err := s.OpenMeta(path)
	if err == nil {
		s.Meta, s.closers = stores, append(s.closers, closer)
	}
	return err
}

// replaceMeta replaces the corrupt meta store at `path` with the new one at `renewed`, but only once the leader has demoted this node.
// After the demotion, the old store must never be used.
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
