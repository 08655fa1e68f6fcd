// Package snapshots stores the snapshots of one Raft group in a directory, in hashicorp/raft's format.
//
// The library's own store skips any snapshot that it cannot read, so a temporary error could start a group from an older snapshot. This
// store skips only corrupt snapshots and reports other errors. It also removes unfinished snapshots.
package snapshots

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/log"
)

const (
	kept       = 2
	unfinished = ".tmp" // suffix that hashicorp/raft gives to an unfinished snapshot's ID
	metaName   = "meta.json"
	stateName  = "state.bin"
)

// Store is a raft.SnapshotStore.
type Store struct {
	*raft.FileSnapshotStore
	dir      string
	repairer *repairer // nil until EnableRepair
}

// Open opens the snapshot store under dir and removes unfinished snapshots.
func Open(dir string) (*Store, error) {
	s := &Store{dir: filepath.Join(dir, "snapshots")}
	err := os.MkdirAll(dir, 0o750)
	if err == nil {
		err = s.remove("*")
	}
	if err == nil {
		s.FileSnapshotStore, err = raft.NewFileSnapshotStore(dir, kept, io.Discard)
	}
	if err != nil {
		return nil, fmt.Errorf("open snapshots in %s: %w", dir, err)
	}
	return s, nil
}

// List returns the snapshots, newest first, omitting corrupt snapshots. If all of them are corrupt, it returns log.ErrCorrupt.
func (s *Store) List() ([]*raft.SnapshotMeta, error) {
	folders, err := os.ReadDir(s.dir)
	if err != nil {
		return nil, fmt.Errorf("list snapshots: %w", err)
	}
	var (
		list    []*raft.SnapshotMeta
		corrupt error
	)
	for _, f := range folders {
		if !f.IsDir() || strings.HasSuffix(f.Name(), unfinished) {
			continue
		}
		switch meta, err := s.meta(f.Name()); {
		case errors.Is(err, fs.ErrNotExist): // skip an old snapshot that is being deleted concurrently
		case errors.Is(err, log.ErrCorrupt):
			corrupt = err
		case err != nil:
			return nil, fmt.Errorf("list snapshots: %w", err)
		default:
			list = append(list, meta)
		}
	}
	if len(list) == 0 {
		return nil, corrupt
	}
	slices.SortFunc(list, func(a, b *raft.SnapshotMeta) int {
		return cmp.Or(cmp.Compare(b.Term, a.Term), cmp.Compare(b.Index, a.Index), cmp.Compare(b.ID, a.ID))
	})
	return list[:min(kept, len(list))], nil
}

// meta reads a snapshot's metadata.
func (s *Store) meta(id string) (*raft.SnapshotMeta, error) {
	meta := &raft.SnapshotMeta{}
	b, err := s.readMeta(id)
	if err == nil {
		err = json.Unmarshal(b, meta)
	}
	if err != nil {
		return nil, classifyError(id, err)
	}
	if meta.Version > raft.SnapshotVersionMax {
		return nil, fmt.Errorf("snapshot %s has format version %d, but this node supports up to %d; upgrade this node", id, meta.Version, raft.SnapshotVersionMax)
	}
	return meta, nil
}

// Open opens a snapshot and verifies its checksum. It returns log.ErrCorrupt if the snapshot is corrupt.
func (s *Store) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, content, err := s.FileSnapshotStore.Open(id)
	if err != nil && s.repairer != nil {
		err = s.repairer.repair(filepath.Join(s.dir, id))
		if err == nil {
			meta, content, err = s.FileSnapshotStore.Open(id)
		}
	}
	if err != nil {
		return nil, nil, classifyError(id, err)
	}
	return meta, content, nil
}

// classifyError distinguishes permanent corruption from temporary read errors. A lack of file descriptors, memory or permission counts as
// temporary. A bad sector counts as corruption, because a resynchronization fixes it. The error then also wraps syscall.EIO, so that the
// caller can try again instead.
func classifyError(id string, err error) error {
	errno, refused := errors.AsType[syscall.Errno](err)
	if refused && errno != syscall.EIO && errno != syscall.ENOENT {
		return fmt.Errorf("snapshot %s: %w", id, err)
	}
	return fmt.Errorf("snapshot %s: %w: %w", id, log.ErrCorrupt, err)
}

// Create begins a snapshot.
func (s *Store) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, cIndex uint64, t raft.Transport) (raft.SnapshotSink, error) {
	made, err := s.FileSnapshotStore.Create(v, index, term, c, cIndex, t)
	if err != nil {
		return nil, errors.Join(err, s.remove(fmt.Sprintf("%d-%d-*", term, index)))
	}
	return &sink{SnapshotSink: made, store: s}, nil
}

// remove frees disk space by deleting the unfinished snapshots whose IDs match the glob pattern. It truncates their files
// first, because deleting an open file does not free its space.
func (s *Store) remove(ids string) error {
	names, err := fs.Glob(os.DirFS(s.dir), ids+unfinished) // DirFS keeps glob characters in s.dir from being interpreted
	for _, name := range names {
		folder := filepath.Join(s.dir, name)
		if e := os.Truncate(filepath.Join(folder, stateName), 0); !errors.Is(e, fs.ErrNotExist) {
			err = errors.Join(err, e)
		}
		err = errors.Join(err, os.RemoveAll(folder))
	}
	return err
}

type sink struct {
	raft.SnapshotSink
	store *Store
}

// Close finishes the snapshot, or removes it on failure.
func (k *sink) Close() error {
	err := k.SnapshotSink.Close()
	if err != nil {
		err = errors.Join(err, k.store.remove(k.ID()))
	}
	return err
}

// Cancel removes the unfinished snapshot.
func (k *sink) Cancel() error {
	err := k.SnapshotSink.Cancel()
	if err != nil {
		err = errors.Join(err, k.store.remove(k.ID()))
	}
	return err
}
