// Package stall detects an unresponsive disk. The package itself does no disk I/O.
//
// A Source is a component that performs disk operations. It is stalled if an operation is pending and no operation completes within the
// threshold. A slow disk is not stalled as long as it makes progress. The monitor counts its own polls instead of reading the clock, so a
// process pause is not mistaken for a stall. Late polls do not count toward the threshold, so CPU throttling is not mistaken for one either.
package stall

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/cluster/tick"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// DefaultTimeout is the stall duration after which the node exits.
	DefaultTimeout = 60 * time.Second
	// DefaultThreshold is the time without progress after which a source counts as stalled. It is well above the duration of a slow fsync,
	// yet allows a failover within two seconds.
	DefaultThreshold = time.Second

	pollInterval = 200 * time.Millisecond
	// recoveryTime is how long a node stays Recovering after a stall. It keeps a node with repeated stalls from regaining leadership.
	recoveryTime = 10 * time.Second
)

// State is the condition of a node's disk.
type State uint32

// The disk states. A stall passes through them in this order.
const (
	Healthy State = iota
	Stalled
	Recovering // responding again after a recent stall
)

// Source is a component whose disk operations are monitored for stalls.
type Source struct {
	Name string
	// Progress returns a counter that changes whenever an operation completes. It also reports whether an operation is pending. It must not
	// block.
	Progress  func() (completed uint64, pending bool)
	Threshold time.Duration // default DefaultThreshold
}

// Config configures a Monitor.
type Config struct {
	Sources []Source
	Timeout time.Duration // stall duration after which Run fails; defaults to DefaultTimeout
	Changed func(State)   // called by Run on each state change; must not block
	Logger  *slog.Logger
}

// Monitor watches the sources of one node. The zero value reports Healthy until Run is called.
type Monitor struct {
	state  atomic.Uint32
	stalls atomic.Uint64
}

// State returns the result of the latest poll.
func (m *Monitor) State() State { return State(m.state.Load()) }

// Stalls returns how many stalls have begun.
func (m *Monitor) Stalls() uint64 { return m.stalls.Load() }

// watch is what the monitor knows about one source.
type watch struct {
	Source
	completed uint64
	pending   bool
	blocked   time.Duration // time without progress, measured by counting polls
	blamed    time.Duration // the part of blocked during which the process had CPU time
}

// poll checks the source's progress. After a late poll, the operation may be waiting for the CPU instead of the disk.
func (w *watch) poll(late bool) {
	completed, pending := w.Progress()
	if pending && w.pending && completed == w.completed {
		w.blocked += pollInterval
		if !late {
			w.blamed += pollInterval
		}
	} else {
		w.blocked, w.blamed = 0, 0
	}
	w.completed, w.pending = completed, pending
}

// Run polls the sources until ctx ends. It returns an error when a stall exceeds the timeout,
// and the process must then exit.
func (m *Monitor) Run(ctx context.Context, cfg Config) error {
	timeout := cmp.Or(cfg.Timeout, DefaultTimeout)
	watches := make([]watch, len(cfg.Sources))
	for i, s := range cfg.Sources {
		s.Threshold = cmp.Or(s.Threshold, DefaultThreshold)
		watches[i].Source = s
	}
	set := func(s State) {
		m.state.Store(uint32(s))
		cfg.Changed(s)
	}
	var began, ended time.Time
	for {
		due := time.Now().Add(tick.Until(pollInterval))
		if !wait.On(ctx, tick.Next(pollInterval)) {
			return nil
		}
		late := time.Since(due) > pollInterval/2
		var stalled *watch
		for i := range watches {
			w := &watches[i]
			w.poll(late)
			if limit := max(timeout, w.Threshold); w.blocked > limit { // never exit before the operation counts as a stall, even if the timeout is shorter
				return fmt.Errorf("disk stalled for more than %v (%s); check the volume, or raise stall_timeout", limit, w.Name)
			}
			if w.blamed >= w.Threshold {
				stalled = w
			}
		}
		switch state := m.State(); {
		case stalled != nil && state != Stalled:
			began = time.Now().Add(-stalled.blocked)
			m.stalls.Add(1)
			set(Stalled)
			cfg.Logger.Warn("disk stalled; moving leadership to other nodes where possible", "operation", stalled.Name, "exit_after", timeout)
		case stalled == nil && state == Stalled:
			ended = time.Now()
			set(Recovering)
			cfg.Logger.Info("disk stall ended", "duration", ended.Sub(began).Round(pollInterval))
		case state == Recovering && time.Since(ended) >= recoveryTime:
			set(Healthy)
		}
	}
}
