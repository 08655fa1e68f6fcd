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
	case err == nil:
		return os.RemoveAll(renewed) // the original store is readable, so drop any replacement; this is safe because the node never voted with the replacement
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
