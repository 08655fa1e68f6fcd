package bucketclaim

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"

	"github.com/warrenmq/warren/internal/objectstore"
)

const (
	// keptTokens is the number of tokens that a node recognizes. A request that has timed out can still replace a later one's claim.
	keptTokens = 8
	// maxRecordBytes limits what is read of the file.
	maxRecordBytes = 16 << 10
)

// record is the content of a node's file.
type record struct {
	Cluster  string   `json:"cluster"`
	Node     string   `json:"node"`
	Location Location `json:"location"`
	Tokens   []string `json:"tokens"` // oldest first
}

func (r *record) newest() string {
	if len(r.Tokens) == 0 {
		return ""
	}
	return r.Tokens[len(r.Tokens)-1]
}

// load reads the record. It creates one at once, so that a copy of the data directory is recognized even if the store has never worked.
// The Keeper is loaded even if it cannot save that record, because a full disk must not keep retention from freeing the store.
func (k *Keeper) load() error {
	cfg := &k.cfg
	content, err := k.readFile()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read %s: %w", cfg.Path, err)
	}
	r, first := record{Cluster: cfg.ClusterID(), Node: cfg.Self, Location: cfg.Location}, true
	if err == nil {
		var saved record
		if err := json.Unmarshal(content, &saved); err != nil {
			cfg.Logger.Warn("corrupt claim file; treating the data directory as a copy", "file", cfg.Path, "error", err)
			r.Location, first = Location{Directory: "unknown"}, false
		} else if saved.Cluster == r.Cluster && saved.Node == r.Node { // a reset or a forced recovery changes these
			r, first = saved, false
		}
	}
	k.mu.Lock()
	k.record, k.watching = r, len(r.Tokens) > 0 && (r.Location.Mount != cfg.Location.Mount || cfg.Location.Mount == "")
	if r.Location.Directory != cfg.Location.Directory {
		k.latest = copied
	} else if k.watching {
		k.latest = watched
	}
	k.mu.Unlock()
	close(k.loaded)
	if first {
		return k.save(r)
	}
	return nil
}

// renew writes the node's claim. It adds a token only if the store has the newest one, so that failed writes never displace that one.
func (k *Keeper) renew(ctx context.Context) error {
	k.mu.Lock()
	r, stored := k.record, k.stored
	k.mu.Unlock()
	if newest := r.newest(); newest == stored || newest == "" || r.Location != k.cfg.Location {
		r.Location, r.Tokens = k.cfg.Location, slices.Concat(r.Tokens[max(len(r.Tokens)-keptTokens+1, 0):], []string{rand.Text()})
		if err := k.save(r); err != nil {
			return err
		}
	}
	k.mu.Lock()
	k.record, k.watching = r, false
	k.mu.Unlock()
	if err := objectstore.Write(ctx, k.cfg.Store, k.prefix()+k.cfg.Self, []byte(r.newest())); err != nil {
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.latest, k.doubt = held, ""
	return nil
}

func (k *Keeper) readFile() ([]byte, error) {
	f, err := k.cfg.Disk.Open(k.cfg.Path)
	if err != nil {
		return nil, err
	}
	content, err := io.ReadAll(io.NewSectionReader(f, 0, maxRecordBytes))
	return content, errors.Join(err, f.Close())
}

func (k *Keeper) save(r record) error {
	if err := k.replaceFile(r); err != nil {
		return fmt.Errorf("write %s: %w", k.cfg.Path, err)
	}
	return nil
}

func (k *Keeper) replaceFile(r record) error {
	disk, temporary := k.cfg.Disk, k.cfg.Path+".new"
	content, err := json.Marshal(r)
	if err != nil {
		return err
	}
	f, err := disk.Create(temporary)
	if err != nil {
		return err
	}
	if err = f.WriteV([][]byte{content}, 0); err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	if err := disk.Rename(temporary, k.cfg.Path); err != nil {
		return err
	}
	return disk.SyncDir(path.Dir(k.cfg.Path))
}
