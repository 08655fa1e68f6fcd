package cluster

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/cluster/edge"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/revert"
	"github.com/warrenmq/warren/internal/wait"
)

// leadRetry is the delay after an engine or a Freeze command has failed.
const leadRetry = 100 * time.Millisecond

// Leading holds the dependencies that a node needs to lead groups.
type Leading struct {
	Self     leader.EdgeID
	Meta     Meta
	Edge     *edge.Edge
	Engines  *Engines
	Liveness *Liveness
	Unused   func(queue.ID)
	Expired  func(queue.ID)
	Stopping func() bool // reports whether this process is stopping; used for transient queues only
	// DeadLetter forwards dead-lettered messages; see leader.Config.
	DeadLetter func(ctx context.Context, s queue.Settings, d leader.Dead, done func(error))
	// CountReturns, VHosts, Filters and Releases are passed to leader.Config.
	CountReturns bool
	VHosts       *stats.VHosts
	Filters      *stats.Filters
	Releases     *stats.Releases
	Logger       *slog.Logger

	DroppedAnnotations *atomic.Uint64       // as in leader.Config
	Ledger             queue.LedgerObserver // as in leader.Config
	Memory             *budget.Budget       // as in leader.Config

	// Lease is the node's metadata lease. If it is nil, an engine verifies its settings only when it starts.
	Lease Lease
	// Freeze returns the command that the cluster's standby state asks of every queue group. Call Engines.FreezeChanged when its result
	// changes. It may be nil.
	Freeze  func() queue.Freeze
	Standby func() bool // as in leader.Config
	Closing func() bool // as in leader.Config
	// Propose commits a batch in any queue group. A group needs it to compare its part of a moved queue with that of another group.
	Propose func(ctx context.Context, group uint64, batch []byte) ([]queue.Result, error)
	Reverts *revert.Record // may be nil
	// DroppedOutcomes is the counter for leader.Config.
	DroppedOutcomes atomic.Uint64

	// WindowLimit returns the queue.LimitWindows that a group needs, given its current one. It may be nil.
	WindowLimit func(group, current uint64) uint64

	inFlight leader.InFlightBytes

	Clock leader.TimeSource // nil: the system clock
}

// Lead serves a group for the given term, until ctx is canceled. All entries from earlier terms must already be applied. If the engine
// fails while this node is still the leader, or if the group must freeze or thaw, Lead starts a new engine.
func (l *Leading) Lead(ctx context.Context, group, term uint64, log leader.Log) {
	for ctx.Err() == nil {
		err := l.applyFreeze(ctx, group, log)
		if err == nil {
			err = l.leadOnce(ctx, group, term, log)
		}
		if err == nil {
			return
		}
		if !errors.Is(err, errFreezeChanged) {
			wait.Sleep(ctx, leadRetry)
		}
		settled(ctx, log)
	}
}

// settled waits until every earlier proposal has been applied or has definitely failed. Call it before replacing a failed engine, so that
// the old engine's proposals cannot change the state after the new engine has read it.
func settled(ctx context.Context, log leader.Log) {
	done := make(chan struct{})
	log.Propose(queue.EncodeCommands(), func([]queue.Result, error) { close(done) })
	wait.On(ctx, done)
}

func (l *Leading) leadOnce(ctx context.Context, group, term uint64, log leader.Log) error {
	cfg := leader.Config{
		Log:        log,
		Memory:     l.Memory,
		Term:       term,
		Reverts:    l.Reverts,
		Frozen:     freezeStateOf(log).Frozen,
		Standby:    l.Standby,
		Clock:      l.Clock,
		EdgeGone:   l.Liveness.Exited,
		Unused:     l.Unused,
		Expired:    l.Expired,
		DeadLetter: l.DeadLetter,
		TxPeers:    l.Edge,

		CountReturns: l.CountReturns,
		Filters:      l.Filters,
		Releases:     l.Releases,
		Logger:       l.Logger.With("group", group),

		DroppedAnnotations: l.DroppedAnnotations,
		DroppedOutcomes:    &l.DroppedOutcomes,
		Ledger:             l.Ledger,
	}
	verified := make(chan struct{})
	if group == TransientGroup {
		cfg.Term, cfg.DeadLetter = 0, l.move // transient queues never change leader
		cfg.Stopping = l.Stopping
	} else {
		cfg.Edges, cfg.Underway, cfg.VHosts = l.Liveness.Holders, &l.inFlight, l.VHosts
		cfg.NetworkStable, cfg.SettingsVerified, cfg.Closing = l.Liveness.Stable, verified, l.Closing
		cfg.Announce = func(ctx context.Context, e leader.EdgeID) (bool, error) {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			return l.Edge.Announce(ctx, group, term, e)
		}
		cfg.Resuming = func(ctx context.Context, e leader.EdgeID, id queue.ID, move uint64) (bool, error) {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			return l.Edge.Resuming(ctx, group, e, id, move)
		}
	}
	guard := newSettingsGuard(l.Lease)
	if l.Lease != nil {
		cfg.CheckSettings = guard.check
	}
	engine := leader.New(cfg)
	rec := newReconciler(group, l.Self, l.Meta, log, engine, l.Logger)
	rec.clock, rec.guard, rec.windowLimit = l.Clock, guard, l.WindowLimit
	rec.relocator.repair = moveRepair{r: rec, propose: l.Propose, reverts: l.Reverts}
	l.Engines.add(group, term, engine, rec)
	defer l.Engines.remove(group, engine)
	ctx, cancel := context.WithCancelCause(ctx)
	var reconciling sync.WaitGroup
	defer reconciling.Wait()
	defer cancel(nil)
	reconciling.Go(func() { cancel(l.followFreeze(ctx, rec, cfg.Frozen)) })
	reconciling.Go(func() { rec.run(ctx) })
	reconciling.Go(func() { rec.relocator.run(ctx) })
	reconciling.Go(func() { guard.run(ctx, rec) })
	reconciling.Go(func() {
		if cfg.SettingsVerified != nil && rec.verifySettings(ctx) {
			close(verified)
		}
	})
	err := engine.Run(ctx)
	if cause := context.Cause(ctx); errors.Is(cause, errFreezeChanged) {
		return cause
	}
	return err
}

// move forwards a message that was dead-lettered from a transient queue.
func (l *Leading) move(ctx context.Context, s queue.Settings, d leader.Dead, done func(error)) {
	d.Moves = true
	l.DeadLetter(ctx, s, d, done)
}
