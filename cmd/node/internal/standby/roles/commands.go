package roles

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
)

const (
	defaultSwitchoverTimeout = time.Minute
	// switchoverLag is the highest lag at which a switchover begins. Clients pause while the rest is copied.
	switchoverLag = 5 * time.Second
	// openTimeout is how long a command waits for the meta leader's steps, beyond any deadline.
	openTimeout = 30 * time.Second
)

// Status implements standby.Operator. It asks no other node, so it works without a majority once the node has started.
func (r *Roles) Status(context.Context) (standby.Status, error) {
	if !r.cfg.Cluster.Loaded() { // the stored role may be one that the cluster had long ago
		return standby.Status{}, errors.New("this node is starting and does not know its cluster's role yet; " +
			"it needs a majority of its cluster's nodes")
	}
	return r.describe(r.cfg.Store.Get(), nil)
}

func (r *Roles) describe(s pair.State, err error) (standby.Status, error) {
	if err != nil {
		return standby.Status{}, err
	}
	return standby.Describe(s, r.cfg.Cluster.Now()), nil
}

// Forget implements standby.Operator.
func (r *Roles) Forget(ctx context.Context) (standby.Status, error) {
	return r.describe(r.update(ctx, func(s *pair.State) (bool, error) {
		paired := s.Role != pair.None
		return paired, s.Forget()
	}))
}

// Promote implements standby.Operator. Repeating it is harmless until the old primary follows.
func (r *Roles) Promote(ctx context.Context, request standby.PromoteRequest) (standby.Status, error) {
	if !request.Force {
		return standby.Status{}, standby.Invalid("a promotion loses the messages that were not copied yet; " +
			"use switchover if the primary is running, or confirm with --force")
	}
	promoted, err := r.update(ctx, func(s *pair.State) (bool, error) {
		if s.Role == pair.Primary && s.Diverged() {
			return false, nil
		}
		return true, s.ForcePromotion(r.cfg.Cluster.Now())
	})
	if err != nil {
		return standby.Status{}, err
	}
	s, err := r.await(ctx, openTimeout, func(s *pair.State) bool { return !s.Closed || s.Generation != promoted.Generation })
	if err == nil && s.Closed {
		err = standby.Conflict("this cluster was fenced again, because its peer was promoted too; check standby_status on both")
	}
	status, err := r.describe(s, err)
	if point := promoted.Promotion.RecoveryPoint; err == nil && !point.IsZero() {
		status.RecoveryPoint = new(point.UTC())
	}
	return status, err
}

// await waits until the meta leader's steps have led to a state that satisfies done.
func (r *Roles) await(ctx context.Context, limit time.Duration, done func(*pair.State) bool) (pair.State, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		s, changed := r.watch()
		if done(&s) {
			return s, r.awaitOpenEverywhere(ctx, &s)
		}
		if !pause(ctx, changed, 0) {
			return s, fmt.Errorf("the role change has begun and continues in the background; check standby_status: %w", ctx.Err())
		}
	}
}

// awaitOpenEverywhere returns when all nodes of a cluster that has opened admit clients. The meta leader's write has reached this node,
// but perhaps not the others, so it writes the state again, which waits for them.
func (r *Roles) awaitOpenEverywhere(ctx context.Context, s *pair.State) error {
	if s.Closed {
		return nil
	}
	if _, err := r.update(ctx, func(*pair.State) (bool, error) { return true, nil }); err != nil {
		return fmt.Errorf("this cluster is the primary, but some of its nodes may not know that yet; check standby_status: %w", err)
	}
	return nil
}

// Switchover implements standby.Operator. If an attempt is active, it waits for that one.
func (r *Roles) Switchover(ctx context.Context, request standby.SwitchoverRequest) (standby.Status, error) {
	timeout, err := duration("timeout_seconds", request.TimeoutSeconds)
	if err != nil {
		return standby.Status{}, err
	}
	deadline := r.cfg.Cluster.Now().Add(cmp.Or(timeout, defaultSwitchoverTimeout))
	warning, err := r.prepareSwitchover(ctx, deadline)
	if err != nil {
		return standby.Status{}, err
	}
	begun, err := r.update(ctx, func(s *pair.State) (bool, error) {
		active := s.Switchover.Active
		return !active, s.BeginSwitchover(deadline)
	})
	if err != nil {
		return standby.Status{}, err
	}
	s, err := r.await(ctx, begun.Switchover.Deadline.Sub(r.cfg.Cluster.Now())+openTimeout, func(s *pair.State) bool {
		if s.Role == pair.Primary {
			return !s.Closed
		}
		return !s.Switchover.Active || s.Switchover.Attempt != begun.Switchover.Attempt
	})
	switch {
	case err != nil, !s.Closed:
	case s.Role == pair.Fenced:
		err = standby.Conflict("the switchover has ended, because the other cluster was promoted by force; check standby_status on both")
	default:
		err = standby.Conflict("the switchover was aborted or timed out, and the primary resumes when it learns of that%s", lastError(&s))
	}
	s.Progress.Error = cmp.Or(warning, s.Progress.Error) // the stored state has it only after the new standby's first round has failed
	return r.describe(s, err)
}

func lastError(s *pair.State) string {
	if s.Progress.Error == "" {
		return ""
	}
	return "; the last round failed: " + s.Progress.Error
}

// prepareSwitchover waits for a small lag, and checks that the link will also work with the roles reversed. It changes nothing.
func (r *Roles) prepareSwitchover(ctx context.Context, deadline time.Time) (warning string, err error) {
	s, err := r.current(ctx)
	if err != nil {
		return "", err
	}
	if err := s.CheckStandby(); err != nil {
		return "", standby.Conflict("%w", err)
	}
	if s.Switchover.Active {
		return "", nil
	}
	const noPrimary = "the switchover was not started, because it needs the primary; if the primary is lost, use promote --force: %w"
	if err := r.exchange(ctx, s); err != nil { // before the wait, so that an absent primary is reported at once
		return "", standby.Conflict(noPrimary, err)
	}
	if s, err = r.awaitSmallLag(ctx, deadline); err != nil {
		return "", err
	}
	response, err := r.ask(ctx, s, true)
	switch {
	case err != nil:
		return "", standby.Conflict(noPrimary, err)
	case response.CallBackError != "":
		return "", standby.Conflict("the switchover was not started, because the primary cannot call this cluster and so could not follow it; "+
			"correct the address with follow --own-url. The primary reports: %q", response.CallBackError)
	}
	return checkReversedLevels(r.cfg.Cluster.Level(), cmp.Or(response.Level, level.Fifth), s.MaxLag)
}

// checkReversedLevels warns if the primary's level is too low to follow this cluster. The switchover is still allowed, because the only
// other way to leave a failing primary loses messages. With max-lag it is refused, because the new primary would block its publishers.
func checkReversedLevels(own, primary uint64, maxLag time.Duration) (warning string, err error) {
	switch {
	case primary >= own:
		return "", nil
	case maxLag > 0:
		return "", standby.Conflict("the switchover was not started, because the primary is at cluster level %d and could not follow this "+
			"cluster at level %d, so publishers would be blocked after %v; upgrade the primary, or run follow again without --max-lag",
			primary, own, maxLag)
	}
	return fmt.Sprintf("the new standby is at cluster level %d, below this cluster's level %d; nothing is copied until you upgrade the standby",
		primary, own), nil
}

// awaitSmallLag also returns if the state allows no switchover at all, which pair.State.BeginSwitchover then explains.
func (r *Roles) awaitSmallLag(ctx context.Context, deadline time.Time) (pair.State, error) {
	for {
		s, changed := r.watch()
		now := r.cfg.Cluster.Now()
		lag, known := s.Lag(now)
		switch {
		case s.Role != pair.Standby, s.Progress.Stopped, s.Progress.Copied() && known && lag <= switchoverLag:
			return s, nil
		case !now.Before(deadline):
			return s, standby.Conflict("the switchover was not started, because the standby has not caught up to within %v; "+
				"wait, or allow more time%s", switchoverLag, lastError(&s))
		case !pause(ctx, changed, leaderPoll):
			return s, ctx.Err()
		}
	}
}

// AbortSwitchover implements standby.Operator. The meta leader tells the primary.
func (r *Roles) AbortSwitchover(ctx context.Context) (standby.Status, error) {
	return r.describe(r.update(ctx, func(s *pair.State) (bool, error) {
		return s.AbortSwitchover(s.Switchover.Attempt), s.CheckStandby()
	}))
}
