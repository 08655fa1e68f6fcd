package node

import (
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
)

// folderFormat is the version of the data directory's layout:
//
//	node.json   this file's identity: format, name, incarnation, epoch
//	lock        held by the process that uses the folder, which writes its number there
//	meta/       the meta group: raft.db, snapshots, the cluster's id
//	            (meta.renewed/ is in its place from when it is found damaged until a later start)
//	log/        the shared log of all queue groups; a disk of its own may be mounted there
//	groups/     vote and term of the queue groups, their snapshots
//	transient/  spilled messages of transient queues; emptied at every start
//	last.seeds  where the other nodes were, if the settings name none (seeds.go)
//	fenced      after another process was found running as this node (fenced.go)
//	reset.json  from a reset until the folder is emptied (wipe.go)
const folderFormat = 1

// identity is what a data directory says of its node.
type identity struct {
	Format      int    `json:"format"`
	Name        string `json:"name"`
	Incarnation string `json:"incarnation"` // 16 hex digits; new with every new folder
	Epoch       uint64 `json:"epoch"`       // starts of the process

	Begins bootstrapPlan `json:"begins,omitzero"` // from when the folder is emptied until the node has a cluster
}

func newIdentity(name string) identity {
	var random [8]byte
	rand.Read(random[:]) // it never fails
	return identity{Format: folderFormat, Name: name, Incarnation: hex.EncodeToString(random[:])}
}

// Folder is a data directory that this process holds.
type Folder struct {
	path string
	lock *os.File
	id   identity
}

// OpenFolder takes hold of a data directory, makes it when it is not there, and
// counts this start.
func OpenFolder(path, name string) (*Folder, error) {
	if err := os.MkdirAll(path, 0o750); err != nil {
		return nil, fmt.Errorf("data directory %s cannot be created: %w", path, plain(err))
	}
	lock, err := os.OpenFile(filepath.Join(path, "lock"), os.O_CREATE|os.O_RDWR, 0o640)
	if err != nil {
		return nil, fmt.Errorf("data directory %s is not writable: %w", path, plain(err))
	}
	f := &Folder{path: path, lock: lock}
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		lock.Close()
		if errors.Is(err, syscall.EWOULDBLOCK) {
			return nil, fmt.Errorf("data directory %s is in use by another process; stop that process or use a different directory", path)
		}
		return nil, fmt.Errorf("data directory %s cannot be locked: %w", path, err)
	}
	if err = f.start(name); err == nil {
		err = f.sign()
	}
	if err != nil {
		lock.Close()
		return nil, err
	}
	return f, nil
}

// sign writes into the lock whose it is: `kill $(cat data/lock)`.
func (f *Folder) sign() error {
	err := f.lock.Truncate(0)
	if err == nil {
		_, err = fmt.Fprintln(f.lock, os.Getpid())
	}
	if err != nil {
		return fmt.Errorf("data directory %s is not writable: %w", f.path, plain(err))
	}
	return nil
}

// start reads or makes the identity and raises the epoch.
func (f *Folder) start(name string) error {
	file := filepath.Join(f.path, "node.json")
	b, err := os.ReadFile(file)
	switch {
	case errors.Is(err, os.ErrNotExist):
		for _, data := range []string{"log", "meta", "groups.db"} {
			if holds(filepath.Join(f.path, data)) {
				return fmt.Errorf("data directory %s contains data but no node.json, which identifies the node; restore node.json or empty the directory", f.path)
			}
		}
		f.id = newIdentity(name)
		if err := os.Remove(filepath.Join(f.path, seedsFile)); err != nil && !errors.Is(err, os.ErrNotExist) { // of whoever was here before
			return fmt.Errorf("data directory %s is not writable: %w", f.path, plain(err))
		}
	case err != nil:
		return fmt.Errorf("data directory %s: %w", f.path, plain(err))
	default:
		if err := json.Unmarshal(b, &f.id); err != nil {
			return fmt.Errorf("data directory %s: node.json: %w", f.path, err)
		}
	}
	switch {
	case f.id.Format > folderFormat:
		return fmt.Errorf("data directory %s was written by a newer version of Warren (format %d; this version supports format %d); upgrade Warren", f.path, f.id.Format, folderFormat)
	case f.id.Format < 1 || len(f.id.Incarnation) != 16:
		return fmt.Errorf("data directory %s: node.json is not a valid Warren node identity file", f.path)
	case f.id.Name != name:
		return fmt.Errorf("data directory %s belongs to node %q, not %q; use the original node name or a different directory", f.path, f.id.Name, name)
	}
	if err := f.finishEmptying(); err != nil {
		return fmt.Errorf("data directory %s cannot be emptied to complete the reset: %w", f.path, err)
	}
	if err := checkFenced(f.path); err != nil {
		return err
	}
	f.id.Epoch++
	if err := f.writeIdentity(); err != nil {
		return fmt.Errorf("data directory %s is not writable: %w", f.path, plain(err))
	}
	return nil
}

func (f *Folder) writeIdentity() error {
	b, err := json.MarshalIndent(f.id, "", "  ")
	if err != nil {
		return err
	}
	return replaceFile(filepath.Join(f.path, "node.json"), append(b, '\n'))
}

// holds tells whether a part of the folder has something. A disk that is mounted there and new has nothing, but
// for what some file systems make.
func holds(part string) bool {
	entries, err := os.ReadDir(part)
	if errors.Is(err, os.ErrNotExist) {
		return false
	}
	return err != nil || slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.Name() != "lost+found" })
}

// Close lets another process have the folder.
func (f *Folder) Close() error { return f.lock.Close() }

// replaceFile puts content in a file so that a crash leaves the old or the new.
func replaceFile(path string, content []byte) error {
	tmp := path + ".new"
	w, err := os.OpenFile(tmp, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o640)
	if err != nil {
		return err
	}
	_, err = w.Write(content)
	err = errors.Join(err, w.Sync(), w.Close())
	if err != nil {
		return err
	}
	if err := os.Rename(tmp, path); err != nil {
		return err
	}
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// plain drops the path that an error of package os repeats.
func plain(err error) error {
	var pe *os.PathError
	if errors.As(err, &pe) {
		return pe.Err
	}
	return err
}
