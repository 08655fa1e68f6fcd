// Package follower pulls rounds from the primary and applies them. It runs on the meta leader of a standby. docs/internals/standby.md
// explains the order of the steps.
//
// A follower starts by raising the pair's epoch, which fences every earlier one. It starts over in the same way after any write whose
// outcome is unknown, so a write that commits late can never undo a newer one. It needs nothing from an earlier follower but the
// standby's own queues.
package follower

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/backoff"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/lineage"
	"github.com/warrenmq/warren/internal/revert"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	period = time.Second // between the starts of two rounds
	// hurriedPeriod applies during a switchover, and while the standby catches up.
	hurriedPeriod = 50 * time.Millisecond
	// reportPeriod is how often a standby that has stopped tells the primary.
	reportPeriod = 5 * time.Second
)

// Config holds the dependencies of a Follower. Only Memory and Reverts may be nil.
type Config struct {
	Store       standby.Store
	Caller      standby.Caller
	Groups      round.Groups
	Definitions round.Definitions
	Parts       []round.Part
	NewWriter   func(pair.State) round.Writer
	BeginRound  func(bytes uint64) // receives Header.Bytes before a round is applied
	View        func(func(*topology.Topology))
	// RecoveryEpochs returns the number of forced recoveries of each of the standby's queue groups, and so lists the groups.
	RecoveryEpochs func() map[uint64]uint64
	Unlisted       func() (recovered map[uint64]uint64, unproven []uint64) // see source.Config
	Uses           func() map[uint64]round.Use
	// MetaRecoveryEpoch is the same for the meta group.
	MetaRecoveryEpoch func() uint64
	// LostRetained returns the last entry of the group of retained MQTT messages, and whether it lacks the given entry or has lost a message.
	LostRetained func(context.Context, lineage.Point) (last lineage.Point, lost bool, err error)
	// DiskShortage returns how far this node's free disk space is below its limit.
	DiskShortage func() uint64
	Level        func() uint64
	Now          func() time.Time // the cluster time
	Memory       *budget.Budget
	Reverts      *revert.Record
	Logger       *slog.Logger
}

// Follower copies the primary.
type Follower struct {
	cfg     Config
	changed chan struct{}
	space   spacePlan // outlasts the epoch that a resource alarm ends
}

// New returns a Follower, which does nothing until Run is called.
func New(cfg Config) *Follower {
	f := &Follower{cfg: cfg, changed: make(chan struct{}, 1)}
	cfg.Store.Watch(func() { wait.Signal(f.changed) })
	return f
}

var errNotStandby = errors.New("this cluster is not a standby")

// Run follows the primary until ctx ends. Calls must not overlap.
func (f *Follower) Run(ctx context.Context) {
	delay := backoff.Exponential{First: 100 * time.Millisecond, Limit: 5 * time.Second}
	for ctx.Err() == nil {
		claimed, err := standby.Update(ctx, f.cfg.Store, func(s *pair.State) error {
			if s.Role != pair.Standby {
				return errNotStandby
			}
			s.Epoch++
			return nil
		})
		if err == nil && f.follow(ctx, claimed) {
			delay.Reset()
		} else if err != nil && ctx.Err() == nil && !errors.Is(err, errNotStandby) {
			f.cfg.Logger.Warn("cannot start to follow the primary; will retry", "error", err)
		}
		wait.Sleep(ctx, delay.Next())
	}
}

// follow runs rounds until the epoch has ended or must end. It reports whether any round succeeded.
func (f *Follower) follow(ctx context.Context, claimed pair.State) (succeeded bool) {
	c := newCopier(&f.cfg, claimed, &f.space)
	defer c.close()
	retry := backoff.Exponential{First: hurriedPeriod, Limit: period}
	for ctx.Err() == nil {
		p, began, pause := f.cfg.Store.Get(), time.Now(), period
		if p.Epoch != claimed.Epoch {
			break
		}
		if c.progress.Stopped {
			c.report(ctx)
			f.sleep(ctx, reportPeriod)
			continue
		}
		complete, err := c.round(ctx)
		if ahead, is := errors.AsType[groupAhead](err); is {
			c.overtake(ctx, ahead)
			return succeeded
		}
		switch {
		case err != nil:
			if c.fail(ctx, err); c.spoiled {
				c.report(ctx) // the next round may fail before its request
				return succeeded
			}
			began, pause = time.Now(), retry.Next()
		case !complete, p.Switchover.Active && c.progress.Final != p.Switchover.Attempt:
			pause = hurriedPeriod
		}
		if err == nil {
			succeeded = true
			retry.Reset()
		}
		f.sleep(ctx, pause-time.Since(began))
	}
	return succeeded
}

// sleep waits for the duration or a change of the pair.
func (f *Follower) sleep(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-f.changed:
	case <-ctx.Done():
	}
}

// stopError means that copying must not continue until an operator decides which side has the better data.
type stopError struct{ cause error }

// ownLoss is a cause of a stopError: the standby lacks messages that it should have.
type ownLoss struct{ error }

func (e stopError) Error() string {
	if _, own := e.cause.(ownLoss); own {
		return fmt.Sprintf("%v; copying has stopped. %s", e.cause, pair.OwnLossAdvice)
	}
	return fmt.Sprintf("%v; copying has stopped. %s", e.cause, pair.StopAdvice)
}

func (e stopError) Unwrap() error { return e.cause }
