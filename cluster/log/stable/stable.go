// Package stable stores the hard state (terms and votes) of many Raft groups in one bbolt file.
//
// It provides a raft.StableStore for each group. Set returns when the value is on disk, and calls that arrive
// meanwhile share the next transaction. All values are also held in memory, so reads never touch the disk.
//
// Open detects corruption, and corrupt values are never served. Each value has a checksum of its group, key and
// value. The file also has a checksum over all values, because a lost vote is as dangerous as a changed one.
//
// The file has two buckets:
//
//   - "values" maps the group (8 bytes, big-endian) and the key to a CRC32C (4 bytes, little-endian) and the
//     value.
//   - "format" maps "version" to 1, and "sum" to the number of values and the XOR of their checksums.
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
)

// ErrNotFound is returned for a key that was never set. Raft compares the error's text.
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
	writing bool // a goroutine is draining the queue
	err     error
	ended   chan struct{} // closed when err is set
	idle    sync.WaitGroup
}

// values maps a group and a key to a value.
type values map[uint64]map[string][]byte

// change sets a key of a group, or drops the group when the key is nil.
type change struct {
	group      uint64
	key, value []byte
	done       chan error
}

// Open opens or creates the file. It returns log.ErrLocked if another process has it open, log.ErrNewer if a newer
// version has written it, and log.ErrCorrupt if it is corrupt. If a write takes longer than timeout (default 60 s), all
// calls fail with log.ErrStalled.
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

// change queues changes for one transaction and waits until they are on disk.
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
	case <-s.ended: // do not wait for the write, which never completes on a hung disk
		return s.err
	}
}

// end fails all waiting and future calls with err. Only the first call has an effect.
func (s *Store) end(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err == nil {
		s.err = err
		close(s.ended)
	}
}
