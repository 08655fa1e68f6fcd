package node

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/meta"
)

// openMeta opens what this node has of the meta group. Where that is damaged the node begins anew beside it, and the others
// take its vote away and fill it: see meta.Lose. The damaged part stays until they have, since another start may be able to
// read it, and a node that is alone has nothing else.
func (n *Node) openMeta() error {
	path := n.path("meta")
	renewed := path + ".renewed"
	if _, err := os.Stat(renewed); !errors.Is(err, fs.ErrNotExist) {
		if err := n.replaceMeta(path, renewed); err != nil {
			return fmt.Errorf("data directory %s: %w", n.cfg.DataDir, err)
		}
	}
	err := n.openStores(path)
	switch {
	case err == nil:
		return os.RemoveAll(renewed) // the disk reads it after all, and this node has not voted since
	case !errors.Is(err, meta.ErrCorrupt) && !errors.Is(err, log.ErrCorrupt):
		return err
	}
	n.logger.Error("meta group data (the cluster's definitions) is corrupt on this node; resynchronizing from the other nodes. "+
		"A single-node cluster cannot resynchronize: restore its data directory from a backup", "directory", path, "error", err)
	if err := n.openStores(renewed); err != nil {
		return err
	}
	return meta.Lose(n.stores)
}

func (n *Node) openStores(path string) error {
	stores, closer, err := n.cfg.World.MetaStores(path)
	if err == nil {
		n.stores, n.closers = stores, append(n.closers, closer)
	}
	return err
}

// replaceMeta puts what was begun anew in the place of what was damaged, if the leader has taken this node's vote away
// since: nothing may go on with the other from then on.
func (n *Node) replaceMeta(path, renewed string) error {
	stores, closer, err := n.cfg.World.MetaStores(renewed)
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
