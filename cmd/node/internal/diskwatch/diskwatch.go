// Package diskwatch detects disk stalls and moves leadership to other nodes while the disk is stalled.
// An idle node does not notice a stall until its next read or write.
package diskwatch

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/metrics"
	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/cluster/log/snapshots"
	"github.com/warrenmq/warren/cluster/log/stall"
	"github.com/warrenmq/warren/cluster/peer"
	"github.com/warrenmq/warren/cmd/node/internal/gauge"
	"github.com/warrenmq/warren/cmd/node/internal/nodestate"
)

// snapshotStallThreshold is how long a snapshot write may take before the disk counts as stalled. It exceeds the default threshold, because
// syncing a large snapshot can take seconds even on a healthy disk and does not delay publisher confirms.
const snapshotStallThreshold = 10 * time.Second

// ErrStalled reports a disk stall.
var ErrStalled = errors.New("the node's disk is stalled")

// Config holds the dependencies of a Watcher.
type Config struct {
	Log           *log.Log
	MetaGroup     uint64
	MetaProgress  func() (completed uint64, pending bool)
	OpenSnapshots func(group uint64) (raft.SnapshotStore, error)
	Transports    *peer.Transports
	Flags         *nodestate.Flags
	Ineligible    *nodestate.Ineligibility
	StallTimeout  time.Duration
	Logger        *slog.Logger
}

// Watcher watches the progress of a node's disk operations.
type Watcher struct {
	Stable, Snapshots stall.Tracker // detect stalled writes to the Raft hard state and to snapshots

	cfg     Config
	monitor stall.Monitor
}

// New returns a Watcher.
func New(cfg Config) *Watcher { return &Watcher{cfg: cfg} }

// State returns the state of the disk.
func (w *Watcher) State() stall.State { return w.monitor.State() }

// Stalled reports whether the disk is stalled.
func (w *Watcher) Stalled() bool { return w.State() == stall.Stalled }

// Run moves leadership away from this node while the disk is stalled. It returns an error if a stall exceeds the timeout.
func (w *Watcher) Run(ctx context.Context) error {
	var steppingDown sync.WaitGroup
	defer steppingDown.Wait()
	endStall := func() {}
	defer func() { endStall() }()
	return w.monitor.Run(ctx, stall.Config{
		Sources: []stall.Source{
			{Name: "log write", Progress: w.cfg.Log.WriteProgress},
			{Name: "log read", Progress: w.cfg.Log.ReadProgress},
			{Name: "stable store write", Progress: w.Stable.Progress},
			{Name: "meta group write", Progress: w.cfg.MetaProgress},
			{Name: "snapshot write", Progress: w.Snapshots.Progress, Threshold: snapshotStallThreshold},
		},
		Timeout: w.cfg.StallTimeout,
		Logger:  w.cfg.Logger,
		Changed: func(s stall.State) {
			endStall()
			w.cfg.Ineligible.Set(nodestate.DiskStalled, s == stall.Stalled)
			w.cfg.Transports.Transport(w.cfg.MetaGroup).Yield(s == stall.Stalled)
			w.cfg.Flags.Announce(nil)
			if s == stall.Stalled {
				stalled, cancel := context.WithCancel(ctx)
				endStall = cancel
				steppingDown.Go(func() {
					w.cfg.Transports.StepDown(stalled, func(id string) bool { return w.cfg.Flags.PeerHas(id, nodestate.FlagDiskStalled) })
				})
			}
		},
	})
}

// noticeTime is the time that an announcement gets to leave the process.
const noticeTime = 100 * time.Millisecond

// AnnounceFailure tells the peers if the error that stops this node is a disk failure, so that they can say why the node is down.
func (w *Watcher) AnnounceFailure(err error) {
	if errors.Is(err, syscall.EROFS) || errors.Is(err, syscall.EIO) {
		w.cfg.Flags.DiskFailed.Store(true)
		w.cfg.Flags.Announce(nil)
		time.Sleep(noticeTime)
	}
}

// OpenSnapshots opens the snapshots of a queue group.
func (w *Watcher) OpenSnapshots(group uint64) (raft.SnapshotStore, error) {
	w.Snapshots.Begin() // opening the store writes to disk, so it can stall too
	defer w.Snapshots.End()
	store, err := w.cfg.OpenSnapshots(group)
	if err != nil {
		return nil, err
	}
	if files, ok := store.(*snapshots.Store); ok {
		files.EnableRepair(w.cfg.Logger.With("group", group))
	}
	return w.Snapshots.Snapshots(store), nil
}

// Collect adds the stall metrics.
func (w *Watcher) Collect(f *metrics.Families) {
	f.Gauge("warren_disk_stalled", "1 while the node's disk does not respond.", gauge.Of(w.Stalled()))
	f.Counter("warren_disk_stalls_total", "Number of times the node's disk did not respond for 1 second or longer.", w.monitor.Stalls())
}
