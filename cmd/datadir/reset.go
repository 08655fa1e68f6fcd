package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/warrenmq/warren/cluster/log"
)

// resetFile marks all data in the directory as invalid. A starting node that finds this file empties the directory before using it. An
// interrupted reset is therefore always completed.
const resetFile = "reset.json"

// Plan describes how a node finds its cluster after a reset. The zero value means that the node follows its configuration.
type Plan struct {
	Alone   bool   `json:"alone,omitempty"`   // form a single-node cluster
	Cluster string `json:"cluster,omitempty"` // ID of the only cluster that the node may join
	Through Seed   `json:"through,omitzero"`  // a member of the cluster to join
}

// pendingReset is the content of resetFile.
type pendingReset struct {
	Plan
	Aside string `json:"aside,omitempty"` // the subdirectory that gets the data; "" to delete the data
}

// MarkForReset makes the next start empty the data directory.
func (d *Dir) MarkForReset(then Plan) error { return d.markForReset(pendingReset{Plan: then}) }

func (d *Dir) markForReset(r pendingReset) error {
	b, err := json.Marshal(r)
	if err == nil {
		err = replaceFile(filepath.Join(d.path, resetFile), append(b, '\n'))
	}
	return d.notWritable(err)
}

// finishReset completes a pending reset. It empties the directory and gives the node a new identity.
func (d *Dir) finishReset() error {
	marker := filepath.Join(d.path, resetFile)
	b, err := os.ReadFile(marker)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	var r pendingReset
	if err := json.Unmarshal(b, &r); err != nil {
		return fmt.Errorf("%s: %w", resetFile, err)
	}
	if r.Aside != "" {
		if err := d.setAside(r.Aside); err != nil {
			return err
		}
	}
	d.id = newIdentity(d.id.Name)
	d.id.Bootstrap = r.Plan
	if err := errors.Join(d.removeData(), d.removeClaimFiles()); err != nil {
		return err
	}
	if through := d.id.Bootstrap.Through; through.Address != "" {
		if err := d.SaveSeeds([]Seed{through}); err != nil {
			return err
		}
	}
	if err := d.writeIdentity(); err != nil { // syncs the directory, which also makes the removals durable
		return err
	}
	if err := os.Remove(marker); err != nil {
		return err
	}
	return log.OSFS().SyncDir(d.path)
}

// removeData removes only Warren's files. It keeps the top-level directories, because they may be mount points or symlinks to other disks.
func (d *Dir) removeData() error {
	for _, part := range []string{"log", "meta", "groups"} {
		if err := clearDir(filepath.Join(d.path, part)); err != nil {
			return err
		}
	}
	for _, part := range []string{
		"meta.renewed", SeedsFile, "groups.db", "groups.db.new", "groups.db.lock", "groups.db.renewed", "groups.db.renewed.new", "groups.db.renewed.lock",
	} {
		if err := os.RemoveAll(filepath.Join(d.path, part)); err != nil {
			return err
		}
	}
	return nil
}

// clearDir durably removes a directory's contents, except lost+found and data that was set aside.
func clearDir(path string) error {
	entries, err := os.ReadDir(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		if isData(e) {
			err = errors.Join(err, os.RemoveAll(filepath.Join(path, e.Name())))
		}
	}
	return errors.Join(err, log.OSFS().SyncDir(path))
}

// Plan returns how the node should find its cluster after the last reset. After ClearPlan, it returns the zero value.
func (d *Dir) Plan() Plan { return d.id.Bootstrap }

// ClearPlan discards the plan once the node belongs to a cluster. From then on, the meta group's data identifies the cluster.
func (d *Dir) ClearPlan() error {
	if d.id.Bootstrap == (Plan{}) {
		return nil
	}
	d.id.Bootstrap = Plan{}
	return d.notWritable(d.writeIdentity())
}
