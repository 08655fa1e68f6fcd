// Package minority implements cluster_partition_handling = pause_minority. A node that cannot work closes its clients, so that they move to
// another node. Unlike in RabbitMQ, the rest of the node keeps running, because Raft already keeps a minority from changing anything.
//
// The test is a read barrier of the meta group. It needs requests to reach the leader, a majority to follow that leader, and the leader's
// entries to arrive here. It therefore also fails in one-way faults, which gossip and Raft's heartbeats can miss.
package minority

import (
	"context"
	"log/slog"
	"math/bits"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/metrics"
	"github.com/warrenmq/warren/cluster/tick"
	"github.com/warrenmq/warren/cmd/node/internal/gauge"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	pollInterval = time.Second
	// pauseAfter is the number of consecutive failed polls that pause the node. It outlasts several elections. Counting polls instead of
	// reading the clock gives a process that was frozen the same time to reconnect.
	pauseAfter = 15
	// repeatErrorAfter is the number of polls between log lines about a listener that stays closed.
	repeatErrorAfter = 60

	minOutage   = 4  // a failure of fewer polls can be an election or a slow barrier, which all nodes would have at once
	window      = 60 // the polls for which an outage is remembered
	pauseAtSum  = 20 // the total of repeated outages in the window that pauses the node
	stableAfter = 30 // the polls without an outage that end a pause after repeated outages

	cutOff      = "it cannot reach a majority of its cluster"
	diskStalled = "its disk is stalled"
	flapping    = "it has had repeated outages, and must first work for 30 s without one"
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
	Alone          func() bool   // reports whether the cluster has no other node, to which clients could move
	Isolated       func() bool   // reports whether the node lacks healthy links to a majority
	Term           func() uint64 // of the meta group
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
	var recent history
	for failed, polled := 0, time.Now(); wait.Sleep(ctx, tick.Until(pollInterval)); polled = time.Now() {
		stalled := p.cfg.DiskStalled() && !p.cfg.Alone()
		failed = countIf(!reached.Swap(false) || stalled, failed)
		polls := min(max(time.Since(polled)/pollInterval, 1), window)
		if term := p.cfg.Term(); term != recent.term { // the cluster may have had no leader, so that no node could serve clients
			recent = history{term: term}
		}
		for range polls { // a frozen process has missed some, and its last success is from before the freeze
			recent.record(stalled || polls > 1 || (failed > 0 && p.cfg.Isolated()))
		}
		switch {
		case failed >= pauseAfter && stalled: // a stalled disk also fails the barrier
			p.pause(clients, diskStalled)
		case failed >= pauseAfter:
			p.pause(clients, cutOff)
		case recent.flapping(p.Reason() != "") && !p.cfg.Alone():
			p.pause(clients, flapping)
		case failed == 0:
			p.resume(clients)
		}
	}
	return nil
}

// history adds up the node's own recent outages. It leaves out the faults that all nodes can have at once, because a pause helps only clients
// that have a better node: barriers that are slow over healthy links, and everything before the meta group's latest election.
type history struct {
	term     uint64
	seconds  uint64 // one bit for each second of the window, newest lowest; set if it was part of an outage
	run      int    // consecutive failed seconds
	repeated bool   // the latest outage began with another one in the window
}

func (h *history) record(failed bool) {
	h.seconds = h.seconds << 1 & (1<<window - 1)
	if h.run = countIf(failed, h.run); h.run == minOutage {
		h.repeated = h.seconds != 0
	}
	if h.run >= minOutage {
		h.seconds |= 1<<minOutage - 1
	}
}

// flapping reports whether repeated outages start a pause, or prolong one.
func (h *history) flapping(paused bool) bool {
	return h.repeated && h.seconds&(1<<stableAfter-1) != 0 && (paused || bits.OnesCount64(h.seconds) >= pauseAtSum)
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
	f.Gauge("warren_node_paused", "1 while pause_minority makes the node refuse clients, because it is cut off, its disk is stalled, or it is flapping.",
		gauge.Of(p.Reason() != ""))
	f.Counter("warren_node_pauses_total", "Number of times pause_minority has made the node close its clients.", p.pauses.Load())
}
