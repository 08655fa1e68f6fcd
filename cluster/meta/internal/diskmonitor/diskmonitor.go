// Package diskmonitor watches the writes to the meta group's disk.
package diskmonitor

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/log/stall"
	"github.com/warrenmq/warren/internal/wait"
)

// Monitor watches the meta group's disk. If a write fails or times out, Run returns and the process stops. A failed write is never
// retried, because the kernel may have dropped the dirty pages. Stalls shorter than the timeout are visible through WriteProgress.
type Monitor struct {
	limit  time.Duration
	failed chan error // buffered
	writes stall.Tracker
	times  log.Times

	mu    sync.Mutex
	last  uint64
	ticks map[uint64]int // age of each in-flight operation, as a number of checks
}

// stallTicks is the number of checks per stall timeout. The detector counts checks instead of measuring time. With a clock, every pending
// write would look stalled after the process resumes from a suspension.
const stallTicks = 6

// New returns a Monitor whose stall timeout is limit.
func New(limit time.Duration) *Monitor {
	return &Monitor{limit: limit, failed: make(chan error, 1), ticks: make(map[uint64]int)}
}

// WriteProgress reports the progress of writes to the group's log, stable store and bootstrap state. See
// stall.Source.Progress.
func (g *Monitor) WriteProgress() (completed uint64, pending bool) { return g.writes.Progress() }

// Do runs and monitors a write.
func (g *Monitor) Do(write func() error) error {
	g.mu.Lock()
	g.last++
	id := g.last
	g.ticks[id] = 0
	g.mu.Unlock()
	g.writes.Begin()
	began := time.Now()
	err := write()
	g.times.Add(time.Since(began))
	g.writes.End()
	g.mu.Lock()
	delete(g.ticks, id)
	g.mu.Unlock()
	if err != nil {
		g.Fail(err)
	}
	return err
}

// Fail reports a disk failure, which makes g.Run return err. Only the first error is kept.
func (g *Monitor) Fail(err error) {
	wait.TrySend(g.failed, fmt.Errorf("disk I/O for the meta group failed: %w", err))
}

// Run returns an error when the disk has failed.
func (g *Monitor) Run(ctx context.Context) error {
	tick := time.Tick(g.limit / stallTicks)
	for {
		select {
		case err := <-g.failed:
			return err
		case <-tick:
			if g.hangs() {
				return fmt.Errorf("disk stalled: a meta group write took longer than %v", g.limit)
			}
		case <-ctx.Done():
			return nil
		}
	}
}

func (g *Monitor) hangs() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	for id, ticks := range g.ticks {
		if ticks >= stallTicks {
			return true
		}
		g.ticks[id]++
	}
	return false
}

// Log returns a store whose writes g watches.
func (g *Monitor) Log(store raft.LogStore) raft.LogStore { return monitoredLog{store, g} }

// Stable returns a store whose writes g watches.
func (g *Monitor) Stable(store raft.StableStore) raft.StableStore { return monitoredStable{store, g} }

type monitoredLog struct {
	raft.LogStore
	stalls *Monitor
}

func (l monitoredLog) StoreLog(e *raft.Log) error { return l.StoreLogs([]*raft.Log{e}) }

func (l monitoredLog) StoreLogs(es []*raft.Log) error {
	return l.stalls.Do(func() error { return l.LogStore.StoreLogs(es) })
}

func (l monitoredLog) DeleteRange(first, last uint64) error {
	if first == 0 { // nothing to delete: Raft is trimming a log that was already emptied after a snapshot (dropReplaced)
		return nil
	}
	return l.stalls.Do(func() error { return l.LogStore.DeleteRange(first, last) })
}

// GetLog stops the process if an entry exists but cannot be read. If it only returned the error, this node could remain the leader while
// unable to send entries to its followers.
func (l monitoredLog) GetLog(index uint64, e *raft.Log) error {
	err := l.LogStore.GetLog(index, e)
	if err != nil && !errors.Is(err, raft.ErrLogNotFound) {
		return l.stalls.Do(func() error { return fmt.Errorf("read entry %d: %w", index, err) })
	}
	return err
}

type monitoredStable struct {
	raft.StableStore
	stalls *Monitor
}

func (s monitoredStable) Set(key, value []byte) error {
	return s.stalls.Do(func() error { return s.StableStore.Set(key, value) })
}

func (s monitoredStable) SetUint64(key []byte, value uint64) error {
	return s.stalls.Do(func() error { return s.StableStore.SetUint64(key, value) })
}

// WriteTimes returns the durations of the meta group's disk writes.
func (g *Monitor) WriteTimes() log.Histogram { return g.times.Histogram() }
