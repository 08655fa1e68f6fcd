package cluster

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/wait"
)

// A leader freezes, thaws or promotes its group between two engines. A mere change of the epoch leaves a frozen engine running. A leader
// whose metadata lags proposes nothing, because a group's epoch only rises. If a standby's follower freezes the group first, the engine
// stops when the metadata arrives, or at its first refused command.

var errFreezeChanged = errors.New("the queue group must freeze or thaw")

// FreezeChanged signals a possible change of Leading.Freeze to each group led by this node. It never blocks.
func (e *Engines) FreezeChanged() {
	e.mu.RLock()
	defer e.mu.RUnlock()
	for _, r := range e.running {
		wait.Signal(r.reconciler.freezeChanged)
	}
}

func freezeStateOf(log leader.Log) (state queue.FreezeState) {
	log.Locked(func(s *queue.State) { state = s.FreezeState() })
	return state
}

// dueFreeze returns the command that a group lacks, and the group's current state.
func (l *Leading) dueFreeze(group uint64, log leader.Log) (want queue.Freeze, have queue.FreezeState, due bool) {
	if l.Freeze == nil || group == TransientGroup {
		return want, have, false
	}
	want, have = l.Freeze(), freezeStateOf(log)
	return want, have, want.Epoch > have.Epoch
}

// applyFreeze brings a group without a running engine up to date.
func (l *Leading) applyFreeze(ctx context.Context, group uint64, log leader.Log) error {
	want, have, due := l.dueFreeze(group, log)
	if !due {
		return nil
	}
	if have.Frozen && !want.Frozen {
		for revisions := range slices.Chunk(l.dueLengthLimits(group, log), reconcileAtOnce) {
			if err := l.commitFreeze(ctx, group, log, revisions...); err != nil {
				return err
			}
		}
	}
	err := l.commitFreeze(ctx, group, log, want)
	if err == nil && want.Frozen != have.Frozen {
		l.Logger.Info("queue group changed its standby state", "group", group, "frozen", want.Frozen, "epoch", want.Epoch)
	}
	return err
}

// dueLengthLimits returns the changes of settings that the queues with a length limit lack. A thaw must see them, to find the queues that
// are over their limit.
func (l *Leading) dueLengthLimits(group uint64, log leader.Log) (due []queue.Command) {
	var limited []queue.Revise
	l.Meta.View(func(t *topology.Topology) {
		for _, q := range t.QueuesIn(group) {
			if s := t.Settings(q); s.MaxLength.Set || s.MaxLengthBytes.Set {
				limited = append(limited, queue.Revise{Queue: q.ID, Revision: t.SettingsRevision(), Settings: s})
			}
		}
	})
	log.Locked(func(s *queue.State) {
		for _, c := range limited {
			if q := s.Queue(c.Queue); q != nil && q.Settings() != c.Settings {
				due = append(due, c.Command())
			}
		}
	})
	return due
}

func (l *Leading) commitFreeze(ctx context.Context, group uint64, log leader.Log, commands ...queue.Command) error {
	done := make(chan error, 1)
	log.Propose(queue.EncodeCommands(commands...), func(_ []queue.Result, err error) { done <- err })
	select {
	case err := <-done:
		if err != nil && ctx.Err() == nil && !errors.Is(err, leader.ErrNotLeading) {
			l.Logger.Warn("failed to apply the standby state to a queue group; will retry", "group", group, "error", err)
		}
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// followFreeze runs beside an engine. It returns errFreezeChanged when the engine must stop, or nil when ctx ends.
func (l *Leading) followFreeze(ctx context.Context, r *reconciler, frozen bool) error {
	for {
		var retry <-chan time.Time
		switch want, have, due := l.dueFreeze(r.group, r.log); {
		case have.Frozen != frozen:
			return errFreezeChanged
		case !due:
		case !want.Frozen || !have.Frozen || want.ForcedEpoch > have.Epoch: // also if the group has missed a short freeze
			// Commit the last settlements and the delivery marks. A failure only causes more redeliveries.
			resigning, cancel := context.WithTimeout(ctx, resignTime)
			_ = r.engine.Resign(resigning)
			cancel()
			return errFreezeChanged
		case l.commitFreeze(ctx, r.group, r.log, want) != nil:
			retry = time.After(leadRetry)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-r.freezeChanged:
		case <-retry:
		}
	}
}
