package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/log/memfs"
	"github.com/warrenmq/warren/internal/optional"
)

// errNotFound has the exact text that hashicorp/raft expects for a missing key.
var errNotFound = errors.New("not found")

// disk is a machine's persistent state. The shared log is stored in simulated files, which can lose unsynced data. All other
// state is synced on every write.
type disk struct {
	mu          sync.Mutex
	files       *memfs.FS
	incarnation string
	epoch       uint64
	stores      map[string]*raftState
	metaCorrupt bool // the definitions cannot be read

	fileCopies int // how often the data directory was replaced with a copy of its files
	mounts     int // how often the disk was moved to another host, or replaced with a copy
}

// raftState is a Raft group's persistent state outside the shared log.
type raftState struct {
	values    map[string][]byte
	entries   map[uint64]*raft.Log
	first     uint64
	last      uint64
	snapshots []*snapshot // oldest first
}

type snapshot struct {
	meta raft.SnapshotMeta
	data []byte
}

func newRaftState() *raftState {
	return &raftState{values: make(map[string][]byte), entries: make(map[uint64]*raft.Log)}
}

// clone returns a copy of k. A shallow copy is enough, because the stored values are never modified.
func (k *raftState) clone() *raftState {
	return &raftState{maps.Clone(k.values), maps.Clone(k.entries), k.first, k.last, slices.Clone(k.snapshots)}
}

// store gives one simulated process access to a Raft group's persistent state. Once the process is killed, its writes no longer reach the
// disk. They still report success, because the process's goroutines are still running and Raft panics if a write fails.
type store struct {
	p    *process
	name string

	mu   sync.Mutex
	seen *raftState // the process's own copy
}

var (
	_ raft.LogStore      = (*store)(nil)
	_ raft.StableStore   = (*store)(nil)
	_ raft.SnapshotStore = (*store)(nil)
)

func (p *process) store(name string) *store {
	d := p.machine.disk
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.stores[name] == nil {
		d.stores[name] = newRaftState()
	}
	return &store{p: p, name: name, seen: d.stores[name].clone()}
}

// write applies a change to the process's copy of the state. Unless the process was killed, write also updates the disk. It has the latency
// of one fsync.
func (s *store) write(change func(*raftState)) {
	d := s.p.machine.disk
	if !s.p.detached.Load() {
		if s.name == "meta" {
			s.p.metaWrites.Add(1)
		}
		done := s.p.writes.begin()
		_ = s.p.files.SyncDir("/gate") // this sync only simulates the disk's latency; ignore its error, because the shared log reports disk failures
		done()
	}
	d.mu.Lock()
	if !s.p.detached.Load() {
		change(d.stores[s.name])
	}
	d.mu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	change(s.seen)
}

func (s *store) FirstIndex() (uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.seen.first, nil
}

func (s *store) LastIndex() (uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.seen.last, nil
}

func (s *store) GetLog(index uint64, l *raft.Log) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.seen.entries[index]
	if e == nil {
		return raft.ErrLogNotFound
	}
	*l = *e
	return nil
}

func (s *store) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

func (s *store) StoreLogs(ls []*raft.Log) error {
	s.write(func(k *raftState) {
		for _, l := range ls {
			e := *l
			k.entries[l.Index] = &e
			if k.first == 0 {
				k.first = l.Index
			}
			k.last = max(k.last, l.Index)
		}
	})
	return nil
}

func (s *store) DeleteRange(first, last uint64) error {
	s.write(func(k *raftState) {
		for i := first; i <= last; i++ {
			delete(k.entries, i)
		}
		switch {
		case k.last == 0 || (first <= k.first && last >= k.last):
			k.first, k.last = 0, 0
		case first <= k.first:
			k.first = last + 1
		default:
			k.last = first - 1
		}
	})
	return nil
}

func (s *store) Set(key, value []byte) error {
	value = bytes.Clone(value)
	s.write(func(k *raftState) { k.values[string(key)] = value })
	return nil
}

func (s *store) Get(key []byte) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	v, ok := s.seen.values[string(key)]
	if !ok {
		return nil, errNotFound
	}
	return bytes.Clone(v), nil
}

func (s *store) SetUint64(key []byte, n uint64) error {
	return s.Set(key, fmt.Append(nil, n))
}

func (s *store) GetUint64(key []byte) (n uint64, err error) {
	v, err := s.Get(key)
	if err != nil {
		return 0, err
	}
	_, err = fmt.Sscan(string(v), &n)
	return n, err
}

// drop deletes all snapshots.
func (s *store) drop() {
	s.write(func(k *raftState) { k.snapshots = nil })
}

// Create implements raft.SnapshotStore. The snapshot becomes visible on Close.
func (s *store) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, cIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	meta := raft.SnapshotMeta{
		Version: v, ID: fmt.Sprintf("%d-%d", term, index), Index: index, Term: term, Configuration: c, ConfigurationIndex: cIndex,
	}
	return &sink{store: s, snapshot: snapshot{meta: meta}}, nil
}

func (s *store) List() (list []*raft.SnapshotMeta, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, snap := range slices.Backward(s.seen.snapshots) {
		meta := snap.meta
		list = append(list, &meta)
	}
	return list, nil
}

func (s *store) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, snap := range slices.Backward(s.seen.snapshots) {
		if snap.meta.ID == id {
			meta := snap.meta
			return &meta, io.NopCloser(bytes.NewReader(snap.data)), nil
		}
	}
	return nil, nil, fmt.Errorf("snapshot %s: %w", id, errNotFound)
}

type sink struct {
	store *store
	snapshot
	cancelled bool
}

func (k *sink) ID() string { return k.meta.ID }

func (k *sink) Cancel() error {
	k.cancelled = true
	return nil
}

func (k *sink) Write(b []byte) (int, error) {
	k.data = append(k.data, b...)
	return len(b), nil
}

func (k *sink) Close() error {
	if k.cancelled {
		return nil
	}
	k.cancelled = true // makes a second Close a no-op
	k.meta.Size = int64(len(k.data))
	done := k.snapshot
	k.store.write(func(raftState *raftState) {
		raftState.snapshots = append(raftState.snapshots, &done)
		if n := len(raftState.snapshots); n > 2 {
			raftState.snapshots = slices.Clone(raftState.snapshots[n-2:])
		}
	})
	return nil
}

// writes tracks the start times of writes in progress.
type writes struct {
	mu    sync.Mutex
	last  int
	since map[int]time.Time
}

func (w *writes) begin() (done func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.since == nil {
		w.since = make(map[int]time.Time)
	}
	w.last++
	n := w.last
	w.since[n] = time.Now()
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.since, n)
	}
}

// stable is the store for Raft's hard state. Like the real store, it detects stalled writes.
type stable struct {
	p       *process
	timeout time.Duration
}

var (
	_ optional.GroupLister  = stable{}
	_ optional.StallWatcher = stable{}
)

func (s stable) Group(id uint64) raft.StableStore { return s.p.group(id) }
func (s stable) Close() error                     { return nil }

// Groups lists the groups that have stored a value.
func (s stable) Groups() (groups []uint64) {
	d := s.p.machine.disk
	d.mu.Lock()
	defer d.mu.Unlock()
	for name, state := range d.stores {
		var id uint64
		if _, err := fmt.Sscanf(name, "group %d", &id); err == nil && len(state.values) > 0 {
			groups = append(groups, id)
		}
	}
	return groups
}

func (s stable) Run(ctx context.Context) error {
	tick := time.NewTicker(s.timeout / 6)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
			if s.p.writes.stalled(s.timeout) {
				return errors.New("a write of the hard state stalled")
			}
		}
	}
}

func (w *writes) stalled(timeout time.Duration) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, at := range w.since {
		if time.Since(at) > timeout {
			return true
		}
	}
	return false
}
