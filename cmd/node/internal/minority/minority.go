// Package minority implements cluster_partition_handling = pause_minority. A node that cannot work closes its clients, so that they move to
// another node. Unlike in RabbitMQ, the rest of the node keeps running, because Raft already keeps a minority from changing anything.
//
// The test is a read barrier of the meta group. It needs requests to reach the leader, a majority to follow that leader, and the leader's
// entries to arrive here. It therefore also fails in one-way faults, which gossip and Raft's heartbeats can miss.
package minority

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/metrics"
	"github.com/warrenmq/warren/cluster/tick"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	pollInterval = time.Second
	// pauseAfter is the number of consecutive failed polls that pause the node. It outlasts several elections. Counting polls instead of
	// reading the clock gives a process that was frozen the same time to reconnect.
	pauseAfter = 15
	// repeatErrorAfter is the number of polls between log lines about a listener that stays closed.
	repeatErrorAfter = 60

	cutOff      = "it cannot reach a majority of its cluster"
	diskStalled = "its disk is stalled"
)

// Clients is the broker core; see core.Broker.Pause.
type Clients interface {
	Pause(reason string) (closed int)
	Unpause()
}

// Config holds the dependencies of a Pauser. Only Barrier may wait for the cluster.
type Config struct {
	Barrier        func(context.Context) error
	DiskStalled    func() bool
	Alone          func() bool // reports whether the cluster has no other node, to which clients could move
	PauseListeners func(paused bool) error
	Logger         *slog.Logger
}

// Pauser pauses and resumes the node's service to clients. It does nothing unless it runs.
type Pauser struct {
	cfg    Config
	reason atomic.Value // a string
	pauses atomic.Uint64

	reopenFailures int // consecutive failures to reopen the listeners; owned by Run
}

// New returns a Pauser.
func New(cfg Config) *Pauser { return &Pauser{cfg: cfg} }

// Reason returns a clause that says why the node is paused, or "".
func (p *Pauser) Reason() string {
	reason, _ := p.reason.Load().(string)
	return reason
}

// Run watches the node until ctx ends.
func (p *Pauser) Run(ctx context.Context, clients Clients) error {
	var reached atomic.Bool
	var probing sync.WaitGroup
	defer probing.Wait()
	probing.Go(func() {
		for wait.Sleep(ctx, tick.Until(pollInterval)) {
			if p.cfg.Alone() || p.cfg.Barrier(ctx) == nil {
				reached.Store(true)
			}
		}
	})
	for unreached, stalled := 0, 0; wait.Sleep(ctx, tick.Until(pollInterval)); {
		unreached = countIf(!reached.Swap(false), unreached)
		stalled = countIf(p.cfg.DiskStalled() && !p.cfg.Alone(), stalled)
		switch failed := max(unreached, stalled); {
		case failed >= pauseAfter && stalled > 0: // a stalled disk also fails the barrier
			p.pause(clients, diskStalled)
		case failed >= pauseAfter:
			p.pause(clients, cutOff)
		case failed == 0:
			p.resume(clients)
		}
	}
	return nil
}

func countIf(failed bool, count int) int {
	if failed {
		return count + 1
	}
	return 0
}

func (p *Pauser) pause(clients Clients, reason string) {
	wasPaused := p.Reason() != ""
	if p.reason.Store(reason); wasPaused {
		return
	}
	p.pauses.Add(1)
	closed := clients.Pause("this node is paused (pause_minority) because " + reason + "; connect to another node")
	p.cfg.Logger.Warn("node paused; it refuses clients until it recovers", "reason", reason, "closed_connections", closed)
	if err := p.cfg.PauseListeners(true); err != nil {
		p.cfg.Logger.Warn("cannot close a client listener; its clients are refused at login", "error", err)
	}
}

// resume ends a pause. A listener that cannot reopen does not keep out the clients of the others, and is tried again at each call.
func (p *Pauser) resume(clients Clients) {
	paused := p.Reason() != ""
	if !paused && p.reopenFailures == 0 {
		return
	}
	clients.Unpause()
	err := p.cfg.PauseListeners(false)
	if p.reason.Store(""); paused {
		p.cfg.Logger.Info("node has recovered and is no longer paused")
	}
	if err != nil && p.reopenFailures%repeatErrorAfter == 0 {
		p.cfg.Logger.Error("cannot reopen a client listener; will retry, but check that its address exists and its port is free", "error", err)
	} else if err == nil && p.reopenFailures > 0 {
		p.cfg.Logger.Info("client listeners reopened")
	}
	p.reopenFailures = countIf(err != nil, p.reopenFailures)
}

// Collect adds the metrics.
func (p *Pauser) Collect(f *metrics.Families) {
	paused := 0.0
	if p.Reason() != "" {
		paused = 1
	}
	f.Gauge("warren_node_paused", "1 while pause_minority makes the node refuse clients, because it is cut off or its disk is stalled.", paused)
	f.Counter("warren_node_pauses_total", "Number of times pause_minority has made the node close its clients.", p.pauses.Load())
}
