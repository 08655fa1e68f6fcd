package stall

import (
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// Tracker counts disk operations, which may run concurrently. The zero value is ready to use.
type Tracker struct{ begun, ended atomic.Uint64 }

// Begin records the start of an operation.
func (t *Tracker) Begin() { t.begun.Add(1) }

// End records the end of an operation.
func (t *Tracker) End() { t.ended.Add(1) }

// Progress implements Source.Progress.
func (t *Tracker) Progress() (completed uint64, pending bool) {
	completed = t.ended.Load()
	return completed, t.begun.Load() > completed
}

// Stable wraps s so that its writes are tracked by t.
func (t *Tracker) Stable(s raft.StableStore) raft.StableStore { return trackedStable{s, t} }

type trackedStable struct {
	raft.StableStore
	tracker *Tracker
}

func (s trackedStable) Set(key, value []byte) error {
	s.tracker.Begin()
	defer s.tracker.End()
	return s.StableStore.Set(key, value)
}

func (s trackedStable) SetUint64(key []byte, value uint64) error {
	s.tracker.Begin()
	defer s.tracker.End()
	return s.StableStore.SetUint64(key, value)
}

// Snapshots wraps s so that its writes are tracked by t.
func (t *Tracker) Snapshots(s raft.SnapshotStore) raft.SnapshotStore { return trackedSnapshots{s, t} }

type trackedSnapshots struct {
	raft.SnapshotStore
	tracker *Tracker
}

func (s trackedSnapshots) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, cIndex uint64, t raft.Transport) (raft.SnapshotSink, error) {
	s.tracker.Begin()
	defer s.tracker.End()
	sink, err := s.SnapshotStore.Create(v, index, term, c, cIndex, t)
	if err != nil {
		return nil, err
	}
	return trackedSink{sink, s.tracker}, nil
}

type trackedSink struct {
	raft.SnapshotSink
	tracker *Tracker
}

func (s trackedSink) Write(b []byte) (int, error) {
	s.tracker.Begin()
	defer s.tracker.End()
	return s.SnapshotSink.Write(b)
}

func (s trackedSink) Close() error {
	s.tracker.Begin()
	defer s.tracker.End()
	return s.SnapshotSink.Close()
}
