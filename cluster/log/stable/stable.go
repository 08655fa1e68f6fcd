// Package stable stores the hard state (terms and votes) of many Raft groups in one bbolt file.
//
// The package provides a raft.StableStore for each group. Set returns when the value is on disk. Calls that arrive during a write share the
// next transaction. All values are also held in memory, so reads never touch the disk.
//
// Open detects corruption, and corrupt values are never served. Each record has a checksum that covers the group, key and value. The file
// also has a checksum over all records, because a lost vote is as dangerous as a changed vote.
//
// The file has two buckets:
//
//   - In "values", a key is the group ID (8 bytes, big-endian) followed by the Raft key. A value is a CRC32C (4 bytes,
//     little-endian) followed by the Raft value.
//   - In "format", the key "version" holds 1. The key "sum" holds the number of values and the XOR of their checksums.
package stable

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/log/internal/watchdog"
	"github.com/warrenmq/warren/cluster/log/stall"
	"github.com/warrenmq/warren/internal/optional"
)

// ErrNotFound is returned for a key that was never set. The text must not change, because hashicorp/raft matches on it.
var ErrNotFound = errors.New("not found")

// Store holds the values of all groups.
type Store struct {
	db    *bbolt.DB
	lock  io.Closer
	stall time.Duration
	pulse watchdog.Pulse
	votes VoteBuffer

	mu      sync.Mutex
	values  values
	sum     sum
	queue   []*change
	writing bool // whether a goroutine is writing the queued changes
	err     error
	ended   chan struct{} // closed when err is set
	idle    sync.WaitGroup
}

var (
	_ optional.GroupLister  = (*Store)(nil)
	_ optional.StallWatcher = (*Store)(nil)
)

// values maps a group and a key to a value.
type values map[uint64]map[string][]byte

// change is a request to set one key of a group. A nil key drops the whole group.
type change struct {
	group      uint64
	key, value []byte
	done       chan error
}

// Open opens or creates the file. It returns log.ErrLocked if the file is in use by another process, log.ErrNewer if the file is from a
// newer release, and log.ErrCorrupt if the file is corrupt. If a later write exceeds the timeout (default 60 s), all calls on the Store
// fail with log.ErrStalled.
func Open(path string, timeout time.Duration) (_ *Store, err error) {
	lock, err := log.OSFS().Lock(path + ".lock")
	if err != nil {
		return nil, fmt.Errorf("lock Raft stable store: %w", err)
	}
	s := &Store{lock: lock, stall: cmp.Or(timeout, stall.DefaultTimeout), ended: make(chan struct{})}
	if s.values, s.sum, err = readFile(path); err == nil {
		s.db, err = writeFile(path, s.values, s.sum)
	}
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", path, errors.Join(err, lock.Close()))
	}
	return s, nil
}

// Close fails all pending calls and closes the file. After a stall, the file stays open until the process exits.
func (s *Store) Close() error {
	s.end(log.ErrStopped)
	if errors.Is(s.err, log.ErrStalled) {
		return nil
	}
	s.idle.Wait()
	return errors.Join(s.db.Close(), s.lock.Close())
}

// Group returns the store of one group.
func (s *Store) Group(id uint64) raft.StableStore { return group{s, id} }

// Groups returns the groups that have values, in order.
func (s *Store) Groups() []uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Keys(s.values))
}

// DropGroup durably deletes all values of a group.
func (s *Store) DropGroup(id uint64) error { return s.change(&change{group: id}) }

// change writes the given changes in one transaction and waits until they are on disk.
func (s *Store) change(changes ...*change) error {
	done := make(chan error, len(changes))
	for _, c := range changes {
		c.done = done
	}
	s.mu.Lock()
	if s.err != nil {
		s.mu.Unlock()
		return s.err
	}
	s.queue = append(s.queue, changes...)
	if !s.writing {
		s.writing = true
		s.idle.Go(s.write)
	}
	s.mu.Unlock()
	select {
	case err := <-done:
		return err
	case <-s.ended: // the store was closed or has failed; stop waiting, since a write to a hung disk never completes
		return s.err
	}
}

// end makes all pending and future store operations fail with err. Calling end again has no effect.
func (s *Store) end(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err == nil {
		s.err = err
		close(s.ended)
	}
}
