package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/warrenmq/warren/cluster/log"
)

// emptyingFile marks all data in the directory as invalid. No node runs on the directory while the file exists: each start
// empties it, however far the previous attempt got.
const emptyingFile = "reset.json"

// bootstrapPlan says how a node with an emptied data directory gets a cluster. The zero value leaves that to the settings.
type bootstrapPlan struct {
	Alone   bool   `json:"alone,omitempty"`   // it forms one of its own
	Cluster string `json:"cluster,omitempty"` // it joins this one, and no other
	Through seed   `json:"through,omitzero"`  // where that is found
}

// markForReset makes the next start empty the data directory.
func (f *Folder) markForReset(then bootstrapPlan) error {
	b, err := json.Marshal(then)
	if err == nil {
		err = replaceFile(filepath.Join(f.path, emptyingFile), append(b, '\n'))
	}
	if err != nil {
		return fmt.Errorf("data directory %s is not writable: %w", f.path, plain(err))
	}
	return nil
}

// finishEmptying empties a directory that is marked for reset, and gives it a new identity.
func (f *Folder) finishEmptying() error {
	marker := filepath.Join(f.path, emptyingFile)
	b, err := os.ReadFile(marker)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	f.id = newIdentity(f.id.Name)
	if err := json.Unmarshal(b, &f.id.Begins); err != nil {
		return fmt.Errorf("%s: %w", emptyingFile, err)
	}
	if err := f.removeData(); err != nil {
		return err
	}
	if through := f.id.Begins.Through; through.Address != "" {
		if err := f.keepSeeds([]seed{through}); err != nil {
			return err
		}
	}
	if err := f.writeIdentity(); err != nil { // which makes the removals durable, too
		return err
	}
	if err := os.Remove(marker); err != nil {
		return err
	}
	return log.OSFS().SyncDir(f.path)
}

// removeData removes Warren's own parts. The folders among them stay, as each may be a mount point or a link to another disk.
func (f *Folder) removeData() error {
	for _, part := range []string{"log", "meta", "groups"} {
		if err := clearFolder(filepath.Join(f.path, part)); err != nil {
			return err
		}
	}
	for _, part := range []string{
		"meta.renewed", seedsFile, "groups.db", "groups.db.new", "groups.db.lock", "groups.db.renewed", "groups.db.renewed.new", "groups.db.renewed.lock",
	} {
		if err := os.RemoveAll(filepath.Join(f.path, part)); err != nil {
			return err
		}
	}
	return nil
}

// clearFolder removes what is in a folder for good, but for what a file system has made.
func clearFolder(path string) error {
	entries, err := os.ReadDir(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		if e.Name() != "lost+found" {
			err = errors.Join(err, os.RemoveAll(filepath.Join(path, e.Name())))
		}
	}
	return errors.Join(err, log.OSFS().SyncDir(path))
}

// begun notes that the node has its cluster: from now on the meta group says which.
func (f *Folder) begun() error {
	if f.id.Begins == (bootstrapPlan{}) {
		return nil
	}
	f.id.Begins = bootstrapPlan{}
	return f.writeIdentity()
}
