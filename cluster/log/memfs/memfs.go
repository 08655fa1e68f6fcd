// Package memfs is an in-memory disk for tests and simulations. In a crash, only a random subset of the unsynced blocks survives, and some
// surviving blocks are torn.
//
// Tests can make the disk slow, hung, failing or full, and can clear those faults. All waits use channels and timers, so the disk works
// inside testing/synctest.
package memfs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/cluster/log"
)

// ErrCrashed is returned by every call on a disk after Crash.
var ErrCrashed = errors.New("memfs: machine crashed")

var _ log.FS = (*FS)(nil)

// FS is an in-memory disk. Directories exist only implicitly, in the paths of their files.
type FS struct {
	mu      sync.Mutex
	rng     *rand.Rand
	names   map[string]*node // the files that a running process sees
	durable map[string]*node // the files that survive a crash
	pending []change         // unsynced directory changes, in order
	locks   map[string]bool
	crashed bool
	faults
}

// faults holds the currently injected faults.
type faults struct {
	delay            time.Duration
	hung             chan struct{} // if non-nil, writes and syncs block until this channel is closed
	syncErr          error
	writeErr         error
	openErr          error
	space            int64 // capacity in bytes; negative means unlimited
	syncs            uint64
	reads, readBytes uint64
}

// change is the creation or removal of a directory entry. A nil node means removal.
type change struct {
	name string
	node *node
}

// New returns an empty disk. The seed decides what survives crashes.
func New(seed uint64) *FS {
	return &FS{
		rng:     rand.New(rand.NewPCG(seed, 0)),
		names:   map[string]*node{},
		durable: map[string]*node{},
		locks:   map[string]bool{},
		faults:  faults{space: -1},
	}
}

// Crash simulates a power failure and returns the disk's state after reboot. All later calls on d fail. A random prefix of
// the unsynced directory changes and a random subset of the unsynced data survive.
func (d *FS) Crash() *FS {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.crashed = true
	if d.hung != nil {
		close(d.hung)
		d.hung = nil
	}
	return d.forkLocked()
}

// Fork returns the disk as it would be after a crash now, but leaves d usable. Later writes to d do not affect the returned disk.
func (d *FS) Fork() *FS {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.forkLocked()
}

func (d *FS) forkLocked() *FS {
	next := New(d.rng.Uint64())
	durable := maps.Clone(d.durable)
	for _, c := range d.pending[:d.rng.IntN(len(d.pending)+1)] {
		apply(durable, c)
	}
	share := []float64{0, 1, d.rng.Float64()}[d.rng.IntN(3)]
	for _, name := range slices.Sorted(maps.Keys(durable)) {
		n := durable[name].crash(d.rng, share)
		next.names[name], next.durable[name] = n, n
	}
	return next
}

// Clone returns a copy of the disk in which all data is synced.
func (d *FS) Clone() *FS {
	d.mu.Lock()
	defer d.mu.Unlock()
	next := New(d.rng.Uint64())
	for name, n := range d.names {
		c := n.clone()
		next.names[name], next.durable[name] = c, c
	}
	return next
}

func apply(names map[string]*node, c change) {
	if c.node == nil {
		delete(names, c.name)
		return
	}
	names[c.name] = c.node
}

// changeLocked applies a directory change. The change is visible at once, but is not yet durable.
func (d *FS) changeLocked(name string, n *node) {
	apply(d.names, change{name, n})
	d.pending = append(d.pending, change{name, n})
}

func (d *FS) check() error {
	if d.crashed {
		return ErrCrashed
	}
	return nil
}

// MkdirAll implements log.FS. Every directory exists implicitly.
func (d *FS) MkdirAll(string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.check()
}

// ReadDir implements log.FS.
func (d *FS) ReadDir(dir string) ([]string, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	var in []string
	for name := range d.names {
		if path.Dir(name) == path.Clean(dir) {
			in = append(in, path.Base(name))
		}
	}
	slices.Sort(in)
	return in, d.check()
}

// Create implements log.FS.
func (d *FS) Create(name string) (log.File, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := errors.Join(d.check(), d.openErr); err != nil {
		return nil, err
	}
	n := &node{pages: map[int64]*page{}, before: map[int64]*page{}}
	d.changeLocked(path.Clean(name), n)
	return &file{disk: d, node: n}, nil
}

// Open implements log.FS.
func (d *FS) Open(name string) (log.File, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := errors.Join(d.check(), d.openErr); err != nil {
		return nil, err
	}
	n := d.names[path.Clean(name)]
	if n == nil {
		return nil, fmt.Errorf("open %s: %w", name, fs.ErrNotExist)
	}
	return &file{disk: d, node: n}, nil
}

// Rename implements log.FS.
func (d *FS) Rename(from, to string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	from, to = path.Clean(from), path.Clean(to)
	n := d.names[from]
	if n == nil {
		return fmt.Errorf("rename %s: %w", from, fs.ErrNotExist)
	}
	if err := d.check(); err != nil {
		return err
	}
	d.changeLocked(to, n) // add the new name first, so that a crash cannot lose both names
	d.changeLocked(from, nil)
	return nil
}

// Remove implements log.FS.
func (d *FS) Remove(name string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	name = path.Clean(name)
	if d.names[name] == nil {
		return fmt.Errorf("remove %s: %w", name, fs.ErrNotExist)
	}
	if err := d.check(); err != nil {
		return err
	}
	d.changeLocked(name, nil)
	return nil
}

// SyncDir implements log.FS.
func (d *FS) SyncDir(dir string) error {
	if err := d.wait(); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := errors.Join(d.check(), d.openErr, d.syncErr); err != nil {
		return err
	}
	var rest []change
	for _, c := range d.pending {
		if path.Dir(c.name) == path.Clean(dir) {
			apply(d.durable, c)
		} else {
			rest = append(rest, c)
		}
	}
	d.pending = rest
	return nil
}

// Lock implements log.FS.
func (d *FS) Lock(name string) (io.Closer, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.check(); err != nil {
		return nil, err
	}
	if d.locks[name] {
		return nil, fmt.Errorf("%s: %w", name, log.ErrLocked)
	}
	d.locks[name] = true
	return &unlock{disk: d, name: name}, nil
}

type unlock struct {
	disk *FS
	name string
}

func (u *unlock) Close() error {
	u.disk.mu.Lock()
	defer u.disk.mu.Unlock()
	delete(u.disk.locks, u.name)
	return nil
}
