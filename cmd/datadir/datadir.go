// Package datadir manages a node's data directory. It handles the lock, the node's identity, the saved seed addresses, and the marker files
// for resets and fencing. It also replaces corrupt Raft stores.
//
// After a crash at any point, the next Open either succeeds or returns an error with instructions for the operator.
package datadir

import (
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/warrenmq/warren/cmd/internal/atomicfile"
	"github.com/warrenmq/warren/internal/lineage"
)

// format is the version of the data directory's layout:
//
//	node.json   the node's identity: format, name, incarnation, epoch
//	lock        locked by the running process; contains the process ID
//	meta/       the meta group: raft.db, snapshots, the cluster ID
//	            (if meta/ is corrupt, meta.renewed/ is used instead until a later start)
//	log/        the shared log of all queue groups; may be the mount point of a separate disk (log_stamp.go)
//	groups/     the queue groups' votes, terms and snapshots
//	transient/  spilled messages of transient queues; emptied at every start
//	last.seeds  the other nodes' last known addresses, if no seeds are configured (seeds.go)
//	fenced      marker: another process was found running as this node (fenced.go)
//	members.json, claimable, claimed
//	            the state for rejoining after the loss of a disk (claims.go)
//	objects.json
//	            the proof that this directory, and not a copy, owns the objects of tiered streams
//	reset.json  marker: a reset has not finished emptying the directory (reset.go)
//	replaced-*/ the data of an identity that the cluster had replaced (aside.go)
const format = 1

// identity is the content of node.json.
type identity struct {
	Format      int    `json:"format"`
	Name        string `json:"name"`
	Incarnation string `json:"incarnation"` // 16 hex digits; changes whenever the directory is emptied
	Epoch       uint64 `json:"epoch"`       // raised at every start

	LogEpoch uint64 `json:"log_epoch,omitempty"` // the epoch with which the log was last stamped

	Bootstrap Plan `json:"begins,omitzero"` // how to find a cluster after a reset; cleared once the node belongs to one
}

func newIdentity(name string) identity {
	var random [8]byte
	rand.Read(random[:]) // it never fails
	return identity{Format: format, Name: name, Incarnation: hex.EncodeToString(random[:])}
}

// Dir is a data directory that this process has locked.
type Dir struct {
	path string
	lock *os.File
	id   identity

	previous uint64 // the epoch that the directory had before Open
	aside    string // see SetAside
}

// Open creates the data directory if needed, locks it, completes a pending reset, and raises the epoch.
func Open(path, name string) (*Dir, error) {
	if err := os.MkdirAll(path, 0o750); err != nil {
		return nil, fmt.Errorf("data directory %s cannot be created: %w", path, withoutPath(err))
	}
	lock, err := os.OpenFile(filepath.Join(path, "lock"), os.O_CREATE|os.O_RDWR, 0o640)
	if err != nil {
		return nil, fmt.Errorf("data directory %s is not writable: %w", path, withoutPath(err))
	}
	d := &Dir{path: path, lock: lock}
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		lock.Close()
		if errors.Is(err, syscall.EWOULDBLOCK) {
			return nil, fmt.Errorf("data directory %s is in use by another process; stop that process or use a different directory", path)
		}
		return nil, fmt.Errorf("data directory %s cannot be locked: %w", path, err)
	}
	if err = d.makeRoom(); err == nil {
		err = d.start(name)
	}
	if err == nil {
		err = d.stampLog()
	}
	if err == nil {
		err = d.writeOwner()
	}
	if err != nil {
		lock.Close()
		return nil, err
	}
	return d, nil
}

// InUse reports whether a process has locked the data directory.
func InUse(path string) (bool, error) {
	lock, err := os.Open(filepath.Join(path, "lock"))
	if err == nil {
		defer lock.Close()
		err = syscall.Flock(int(lock.Fd()), syscall.LOCK_SH|syscall.LOCK_NB)
	}
	switch {
	case errors.Is(err, syscall.EWOULDBLOCK):
		return true, nil
	case err == nil, errors.Is(err, os.ErrNotExist):
		return false, nil
	}
	return false, fmt.Errorf("cannot check whether data directory %s is in use: %w", path, withoutPath(err))
}

// writeOwner writes the process ID into the lock file, for `kill $(cat data/lock)`.
func (d *Dir) writeOwner() error {
	err := d.lock.Truncate(0)
	if err == nil {
		_, err = fmt.Fprintln(d.lock, os.Getpid())
	}
	return d.notWritable(err)
}

// StreamsDir is the path of the streams' segment files in the data directory. It is inside the log's directory, because operators mount a
// large disk there for messages. A reset, the disk alarm and the check for an unmounted disk therefore cover it.
const StreamsDir = "log/streams"

// start reads or creates the node's identity (node.json) and raises the process epoch.
func (d *Dir) start(name string) error {
	file := filepath.Join(d.path, "node.json")
	b, err := os.ReadFile(file)
	switch {
	case errors.Is(err, os.ErrNotExist):
		for _, data := range []string{"log", "meta", "groups.db"} {
			if hasData(filepath.Join(d.path, data)) {
				return fmt.Errorf("data directory %s has data in %s but no node.json, which identifies the node. "+
					"Mount or restore the rest of the directory. If it is lost, %s", d.path, data, moveAside)
			}
		}
		d.id = newIdentity(name)
		if err := d.removeClaimFiles(); err != nil {
			return d.notWritable(err)
		}
		if err := os.Remove(filepath.Join(d.path, SeedsFile)); err != nil && !errors.Is(err, os.ErrNotExist) { // a new node must not inherit old seeds
			return d.notWritable(err)
		}
	case err != nil:
		return fmt.Errorf("data directory %s: %w", d.path, withoutPath(err))
	default:
		if err := json.Unmarshal(b, &d.id); err != nil {
			return fmt.Errorf("data directory %s: node.json: %w", d.path, err)
		}
	}
	switch {
	case d.id.Format > format:
		return fmt.Errorf("data directory %s was written by a newer version of Warren (format %d; this version supports format %d); upgrade Warren",
			d.path, d.id.Format, format)
	case d.id.Format < 1 || len(d.id.Incarnation) != 16:
		return fmt.Errorf("data directory %s: node.json is not a valid Warren node identity file", d.path)
	case d.id.Name != name:
		return fmt.Errorf("data directory %s belongs to node %q, not %q; use the original node name or a different directory", d.path, d.id.Name, name)
	}
	if err := d.finishReset(); err != nil {
		return fmt.Errorf("data directory %s cannot be emptied to complete the reset: %w", d.path, err)
	}
	if err := errors.Join(checkFenced(d.path), d.checkClaimed(), d.checkLog()); err != nil {
		return err
	}
	d.previous, d.id.Epoch = d.id.Epoch, lineage.NextEpoch(d.id.Epoch, time.Now().UnixNano(), mathrand.Uint64())
	return d.notWritable(d.writeIdentity())
}

func (d *Dir) writeIdentity() error {
	b, err := json.MarshalIndent(d.id, "", "  ")
	if err != nil {
		return err
	}
	return replaceFile(filepath.Join(d.path, "node.json"), append(b, '\n'))
}

// hasData reports whether the given path is a file or a non-empty directory. A newly mounted disk counts as empty.
func hasData(part string) bool {
	entries, err := os.ReadDir(part)
	if errors.Is(err, os.ErrNotExist) {
		return false
	}
	return err != nil || slices.ContainsFunc(entries, isData)
}

// Close releases the lock.
func (d *Dir) Close() error { return d.lock.Close() }

// replaceFile replaces a file atomically and durably.
func replaceFile(path string, content []byte) error {
	w, err := os.OpenFile(path+".new", os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o640)
	if err != nil {
		return err
	}
	return atomicfile.Replace(w, path, content)
}

// notWritable adds an explanation to an error from writing to the data directory. It returns nil if err is nil.
func (d *Dir) notWritable(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("data directory %s is not writable: %w", d.path, withoutPath(err))
}

// withoutPath strips the path from an os package error, because the caller's message already includes the path.
func withoutPath(err error) error {
	if pe, ok := errors.AsType[*os.PathError](err); ok {
		return pe.Err
	}
	return err
}

// Incarnation identifies this directory's contents. It changes when the directory is emptied.
func (d *Dir) Incarnation() string { return d.id.Incarnation }

// Epoch returns the process epoch. It is 1 at the first start on an empty directory, and exceeds that of every earlier process, even if
// the directory is an older copy.
func (d *Dir) Epoch() uint64 { return d.id.Epoch }

// PreviousEpoch returns the epoch of the last earlier process that the directory records, or 0.
func (d *Dir) PreviousEpoch() uint64 { return d.previous }
