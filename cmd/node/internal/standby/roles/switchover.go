package roles

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/remedy"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
)

const (
	defaultSwitchoverTimeout = time.Minute
	// switchoverLag is the highest lag at which a switchover begins. Clients pause while the rest is copied.
	switchoverLag = 5 * time.Second
)

// Switchover implements standby.Operator. If an attempt is active, it waits for that one.
func (r *Roles) Switchover(ctx context.Context, request standby.SwitchoverRequest) (standby.Status, error) {
	timeout, err := duration("timeout_seconds", request.TimeoutSeconds)
	if err != nil {
		return standby.Status{}, err
	}
	if request.DryRun {
		return r.previewSwitchover(ctx)
	}
	deadline := r.cfg.Cluster.Now().Add(cmp.Or(timeout, defaultSwitchoverTimeout))
	checks, err := r.prepareSwitchover(ctx, deadline, request.Force)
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
	if i := slices.IndexFunc(checks, func(c standby.Check) bool { return c.Subject == standby.SubjectLevel }); i >= 0 {
		s.Progress.Error = checks[i].Text // the stored state has it only after the new standby's first round has failed
	}
	status, err := r.describe(s, err)
	status.Checks = checks
	return status, err
}

func lastError(s *pair.State) string {
	if s.Progress.Problem() == "" {
		return ""
	}
	return "; the last round failed: " + s.Progress.Problem()
}

// previewSwitchover makes the checks of a switchover. It reports a lag instead of waiting for it to fall.
func (r *Roles) previewSwitchover(ctx context.Context) (standby.Status, error) {
	s, err := r.currentStandby(ctx)
	if err != nil {
		return standby.Status{}, err
	}
	if s.Switchover.Active {
		return standby.Status{}, remedy.With(standby.Conflict("a switchover is in progress; wait for it, or run switchover --abort"),
			remedy.Run(remedy.Lasts, "switchover --abort"))
	}
	now, trial := r.cfg.Cluster.Now(), s
	if err := trial.BeginSwitchover(now); err != nil {
		return standby.Status{}, standby.Conflict("%w", err)
	}
	checks, err := r.checkPrimary(ctx, s)
	if err != nil {
		return standby.Status{}, err
	}
	if n := len(s.Progress.Behind.Unavailable); n > 0 {
		checks = slices.Insert(checks, 0, check(standby.SubjectHealth, standby.CheckFailed,
			"A switchover needs all queues, and %d are unavailable; standby_status names them", n))
	} else if lag, known := s.Lag(now); !known || lag > switchoverLag || s.Progress.Problem() != "" {
		checks = slices.Insert(checks, 0, check(standby.SubjectHealth, standby.CheckWarning,
			"A switchover waits until a round succeeds and the standby has caught up to within %v%s", switchoverLag, lastError(&s)))
	}
	status := standby.Describe(s, now)
	status.Checks = append(r.cfg.Checker.checkHealth(ctx), checks...)
	return status, nil
}

func (r *Roles) currentStandby(ctx context.Context) (pair.State, error) {
	s, err := r.current(ctx)
	if err != nil {
		return s, err
	}
	if err := s.CheckStandby(); err != nil {
		return s, standby.Conflict("%w", err)
	}
	return s, nil
}

const noPrimary = "the switchover was not started, because it needs the primary; if the primary is lost, use promote --force: %w"

// prepareSwitchover makes the checks, and waits for a small lag. It changes nothing.
func (r *Roles) prepareSwitchover(ctx context.Context, deadline time.Time, force bool) ([]standby.Check, error) {
	requested := r.cfg.Cluster.Now()
	s, err := r.currentStandby(ctx)
	if err != nil || s.Switchover.Active {
		return nil, err
	}
	if err := r.exchange(ctx, s); err != nil { // before the wait, so that an absent primary is reported at once
		return nil, remedy.With(standby.Conflict(noPrimary, err), remedy.Run(remedy.OtherClusterLost, "promote --force"))
	}
	own, err := r.requireHealth(ctx, force)
	if err != nil {
		return nil, err
	}
	began := r.cfg.Cluster.Now()
	if s, err = r.awaitSmallLag(ctx, requested, deadline); err != nil {
		return nil, err
	}
	if r.cfg.Cluster.Now().Sub(began) >= leaderPoll { // catching up can raise an alarm
		if own, err = r.requireHealth(ctx, force); err != nil {
			return nil, err
		}
	}
	theirs, err := r.checkPrimary(ctx, s)
	return append(own, theirs...), err
}

// requireHealth checks this cluster's health, and refuses the switchover if a check fails without force.
func (r *Roles) requireHealth(ctx context.Context, force bool) ([]standby.Check, error) {
	checks := r.cfg.Checker.checkHealth(ctx)
	if i := slices.IndexFunc(checks, func(c standby.Check) bool { return c.Result == standby.CheckFailed }); i >= 0 && !force {
		return nil, remedy.With(standby.Conflict("the switchover was not started, because this cluster could not serve all clients: %s. "+
			"Run doctor here for a remedy, or use --force", checks[i].Text), remedy.Run(remedy.Intended, "switchover --force --yes"))
	}
	return checks, nil
}

// checkPrimary checks that the link will also work with the roles reversed, and what the primary has that is not copied.
func (r *Roles) checkPrimary(ctx context.Context, s pair.State) ([]standby.Check, error) {
	response, err := r.ask(ctx, s, true)
	switch {
	case err != nil:
		return nil, remedy.With(standby.Conflict(noPrimary, err), remedy.Run(remedy.OtherClusterLost, "promote --force"))
	case response.CallBackError != "":
		return nil, standby.Conflict("the switchover was not started, because the primary cannot call this cluster and so could not follow it; "+
			"correct the address with follow --own-url. The primary reports: %q", response.CallBackError)
	}
	checks := r.cfg.Checker.checkUncopied(response.Uncopied, s.LocalUsers)
	warning, err := checkReversedLevels(r.cfg.Cluster.Level(), cmp.Or(response.Level, level.Fifth), s.MaxLag)
	if warning != "" {
		checks = append(checks, check(standby.SubjectLevel, standby.CheckWarning, "%s", warning))
	}
	return checks, err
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

// awaitSmallLag waits for a complete round that was requested since the given time, because a small lag does not show that rounds still
// work. It also returns if the state allows no switchover at all, which pair.State.BeginSwitchover then explains.
func (r *Roles) awaitSmallLag(ctx context.Context, since, deadline time.Time) (pair.State, error) {
	for {
		s, changed := r.watch()
		now := r.cfg.Cluster.Now()
		lag, known := s.Lag(now)
		switch p := &s.Progress; {
		case s.Role != pair.Standby, s.Switchover.Active, p.NeedsOperator(), !p.Point.Before(since) && p.Problem() == "" && known && lag <= switchoverLag:
			return s, nil
		case !now.Before(deadline):
			return s, standby.Conflict("the switchover was not started, because the standby has not caught up in time; "+
				"wait, or allow more time%s", lastError(&s))
		case !pause(ctx, changed, progressPoll):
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
