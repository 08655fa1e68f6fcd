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
	// keptEarlierTokens is enough for the four stores that a node has used before its current one.
	keptEarlierTokens = 4 * keptTokens
	// maxRecordBytes limits what is read of the file.
	maxRecordBytes = 16 << 10
)

// record is the content of a node's file.
type record struct {
	Cluster  string   `json:"cluster"`
	Node     string   `json:"node"`
	Location Location `json:"location"`
	Tokens   []string `json:"tokens"` // oldest first
	Store    string   `json:"store"`  // the URL at the latest renewal
	// Earlier has the tokens that the node may have left in other stores, oldest first. It still holds its claim if it returns to one.
	Earlier []string     `json:"earlier,omitempty"`
	Former  *formerClaim `json:"former,omitempty"`
	// KeepUntil is the time, in Unix ms, before which the cluster deletes no object. It is 0 if the ownership was not just presumed.
	KeepUntil int64 `json:"keep_until,omitempty"`
}

func (r *record) knows(token string) bool {
	return slices.Contains(r.Tokens, token) || slices.Contains(r.Earlier, token)
}

// keepTokens adds the current tokens to the earlier ones. It reports whether any was new.
func (r *record) keepTokens() bool {
	added := slices.DeleteFunc(slices.Clone(r.Tokens), func(token string) bool { return slices.Contains(r.Earlier, token) })
	all := slices.Concat(r.Earlier, added)
	r.Earlier = all[max(len(all)-keptEarlierTokens, 0):]
	return len(added) > 0
}

func (r *record) newest() string {
	if len(r.Tokens) == 0 {
		return ""
	}
	return r.Tokens[len(r.Tokens)-1]
}

// load reads the record. It creates one at once, so that a copy of the data directory is recognized even if the store has never worked.
// The Ownership is loaded even if it cannot save that record, because a full disk must not keep retention from freeing the store.
func (o *Ownership) load() error {
	cfg := &o.cfg
	o.cluster = cfg.ClusterID()
	r, first := record{Cluster: o.cluster, Node: cfg.Self, Location: cfg.Location}, true
	var saved record
	content, err := o.readFile()
	if err == nil {
		err = json.Unmarshal(content, &saved)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		cfg.Logger.Warn("corrupt or unreadable claim file; treating the data directory as a copy", "file", cfg.Path, "error", err)
		r.Location, first = Location{Directory: "unknown"}, false
	case saved.Node != r.Node: // after a reset
	case saved.Cluster == r.Cluster:
		r, first = saved, false
	case saved.Location.Directory == cfg.Location.Directory: // after a forced recovery, and not on a copy of the files
		r.Former = &formerClaim{Cluster: saved.Cluster, Tokens: saved.Tokens}
	}
	o.mu.Lock()
	o.keepUntil = r.KeepUntil
	o.record, o.watching = r, len(r.Tokens) > 0 && (r.Location.Mount != cfg.Location.Mount || cfg.Location.Mount == "")
	if r.Location.Directory != cfg.Location.Directory {
		o.latest = copied
	} else if o.watching {
		o.latest = watched
	}
	o.mu.Unlock()
	close(o.loaded)
	if first {
		return o.save(r)
	}
	return nil
}

// renew writes the node's claim. It adds a token only if the store has the newest one, so that failed writes never displace that one.
func (o *Ownership) renew(ctx context.Context, keepUntil int64) error {
	o.mu.Lock()
	r, stored := o.record, o.stored
	o.mu.Unlock()
	changed := r.KeepUntil != keepUntil
	r.KeepUntil = keepUntil
	if url := o.cfg.Store.URL(); url != r.Store || stored == "" { // a store without the claim may be another endpoint with the same URL
		changed = r.keepTokens() || url != r.Store || changed
		r.Store = url
	}
	if newest := r.newest(); newest == stored || newest == "" || r.Location != o.cfg.Location {
		r.Location, r.Tokens = o.cfg.Location, slices.Concat(r.Tokens[max(len(r.Tokens)-keptTokens+1, 0):], []string{rand.Text()})
		changed = true
	}
	if changed {
		if err := o.save(r); err != nil {
			return err
		}
	}
	o.mu.Lock()
	o.record, o.watching, o.keepUntil = r, false, keepUntil
	o.mu.Unlock()
	if err := objectstore.Write(ctx, o.cfg.Store, claimKey(o.cluster, o.cfg.Self), []byte(r.newest())); err != nil {
		return err
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.latest, o.doubt, o.foundEmpty = held, "", false
	return nil
}

func (o *Ownership) readFile() ([]byte, error) {
	f, err := o.cfg.Disk.Open(o.cfg.Path)
	if err != nil {
		return nil, err
	}
	content, err := io.ReadAll(io.NewSectionReader(f, 0, maxRecordBytes))
	return content, errors.Join(err, f.Close())
}

func (o *Ownership) save(r record) error {
	if err := o.replaceFile(r); err != nil {
		return fmt.Errorf("write %s: %w", o.cfg.Path, err)
	}
	return nil
}

func (o *Ownership) replaceFile(r record) error {
	disk, temporary := o.cfg.Disk, o.cfg.Path+".new"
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
	if err := disk.Rename(temporary, o.cfg.Path); err != nil {
		return err
	}
	return disk.SyncDir(path.Dir(o.cfg.Path))
}
