// Package gate applies the state of the pair to one node. It tells the node's features whether the cluster is closed, disconnects the
// clients when it closes, and reports the lag to the alarms, the health model and the metrics. Every node computes all of this from its own
// copy of the meta group's state.
package gate

import (
	"context"
	"log/slog"
	"math"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/metrics"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cmd/node/internal/gauge"
	"github.com/warrenmq/warren/internal/health"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
	"github.com/warrenmq/warren/internal/wait"
)

// Store is the part of standby.Store that a Gate uses.
type Store interface {
	Get() pair.State
	Watch(changed func())
}

// Gate reads the state of the pair. Its methods must not be called inside meta.Meta.View.
type Gate struct {
	Store  Store
	Now    func() time.Time // the cluster time
	Logger *slog.Logger
	Level  func() uint64
	// AwaitVisible waits until all nodes have applied the state that this node has.
	AwaitVisible func(context.Context) error
	// FindLeftovers is topology.Topology.Leftovers.
	FindLeftovers func() []string
	View          func(func(*topology.Topology))

	cleanEpoch atomic.Uint64 // an epoch of the pair in which there are no leftovers
}

// Refusal returns the reason why the cluster refuses clients and changes, or "" if it is open.
func (g *Gate) Refusal() string { return standby.Refusal(g.Store.Get()) }

// Closed reports whether the cluster refuses clients and changes.
func (g *Gate) Closed() bool { return g.Store.Get().Closed }

// LocalUsers returns the users that may be changed while the cluster is closed.
func (g *Gate) LocalUsers() []string { return g.Store.Get().LocalUsers }

// LagAlarm returns the reason why max-lag blocks publishers, or "".
func (g *Gate) LagAlarm() string {
	if standby.BlocksPublishers(g.Store.Get(), g.Now()) {
		return standby.LagReason
	}
	return ""
}

// awaitOtherNodes lets the leaders of the queues learn of a switchover, so that their length limits spare the messages that it requeues.
func (g *Gate) awaitOtherNodes(ctx context.Context) {
	const patience = 250 * time.Millisecond // the clients' last settlements must still commit before the freeze
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if err := g.AwaitVisible(ctx); err != nil {
		g.Logger.Warn("closing the clients before all nodes know of the switchover; length limits may drop requeued messages", "error", err)
	}
}

// Run calls disconnect after each change that leaves the cluster closed, until ctx ends. That function disconnects the clients, and
// returns their number.
func (g *Gate) Run(ctx context.Context, disconnect func() int) error {
	changed := make(chan struct{}, 1)
	g.Store.Watch(func() { wait.Signal(changed) })
	for logged := ""; ; {
		clients := 0
		if s := g.Store.Get(); s.Closed {
			if s.Role == pair.Fenced && !s.Frozen {
				g.awaitOtherNodes(ctx)
			}
			clients = disconnect()
		}
		if reason := g.Refusal(); reason != logged {
			if logged = reason; reason != "" {
				g.Logger.Warn("refusing clients and changes", "reason", reason, "closed_connections", clients)
			} else {
				g.Logger.Info("accepting clients and changes again")
			}
		}
		if !wait.On(ctx, changed) {
			return nil
		}
	}
}

// Health returns the facts for the health model.
func (g *Gate) Health() health.Pair {
	s, now := g.Store.Get(), g.Now()
	p := health.Pair{Refusal: standby.Refusal(s), Blocking: standby.BlocksPublishers(s, now), Leftovers: len(g.Leftovers())}
	p.FormerPromoted, p.BlockingBehind = s.FormerPromoted(), len(g.QueueAlarm()) > 0
	var behind []health.QueueBehind
	for _, q := range g.Behind() {
		behind, p.Behind = append(behind, health.QueueBehind(q)), &behind
	}
	if s.Role == pair.Primary {
		if p.Suspended = s.MaxLagSuspended; s.Peer.Role == pair.Standby && s.Peer.Generation == s.Generation {
			p.Faults = s.Peer.Faults
		}
	}
	if s.Role != pair.None {
		p.NoPoint, p.NeverServed, p.NoPrimary, p.NewerData = !s.Progress.Copied(), s.NeverServed(), s.NoPrimary(), s.HasNewerData()
		p.Role, p.State = string(s.Role), string(standby.Describe(s, now).State)
		p.Lag, p.LagKnown = s.Lag(now)
		p.GivenUp, p.KeepsLosses = s.Progress.GivenUp, standby.KeepsLosses(s, g.Level())
		p.CallsFail, p.PeerFenced = s.Peer.CallError != "", s.Peer.Role == pair.Fenced && s.Peer.Generation == s.Generation
	}
	return p
}

// Collect adds the metrics of a paired cluster.
func (g *Gate) Collect(f *metrics.Families) {
	s, now := g.Store.Get(), g.Now()
	if s.Role == pair.None {
		return
	}
	status, lag, left := standby.Describe(s, now), math.Inf(1), math.NaN()
	if status.LagSeconds != nil {
		lag = *status.LagSeconds
	}
	if status.BytesLeft != nil {
		left = float64(*status.BytesLeft)
	}
	f.Gauge("warren_standby_lag_seconds", "Time since the standby's recovery point, or since its first copy began. +Inf if unknown.", lag)
	f.Gauge("warren_standby_remaining_bytes", "Estimated bytes that the standby has yet to copy. NaN if unknown.", left)
	f.Gauge("warren_standby_lag_alarm", "1 while publishers are blocked because the standby's lag exceeds max-lag.",
		gauge.Of(standby.BlocksPublishers(s, now)))
	for _, role := range []pair.Role{pair.Primary, pair.Standby, pair.Fenced} {
		f.Gauge("warren_standby_role", "1 for this cluster's role in its pair, and 0 for the other roles.",
			gauge.Of(role == s.Role), "role", string(role))
	}
	for _, c := range []standby.Condition{
		standby.Copying, standby.Following, standby.Lagging, standby.Stopped, standby.Switching, standby.Diverged,
	} {
		f.Gauge("warren_standby_state", "1 for the state of the pair, and 0 for the other states.",
			gauge.Of(c == status.State), "state", string(c))
	}
}
