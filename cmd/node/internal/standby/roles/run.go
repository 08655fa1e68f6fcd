package roles

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/warrenmq/warren/internal/standby/pair"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// leaderPoll is how often a node of a paired cluster checks whether it leads the meta group.
	leaderPoll = 200 * time.Millisecond
	// progressPoll is how often a switchover checks the progress and the queue groups, whose changes are not announced.
	progressPoll = 20 * time.Millisecond
	retryDelay   = 250 * time.Millisecond
	// settleTime is how long a closed primary waits for all nodes' last settlements before it freezes. It then waits as long again at
	// most for this node's. A settlement that misses the freeze only causes a redelivery.
	settleTime = 500 * time.Millisecond
	// thawTimeout limits the wait for the queue groups before a primary opens, so that a leaderless group cannot keep out all clients.
	thawTimeout = 3 * time.Second
)

// Run takes the steps that the stored state calls for, whenever this node leads the meta group. It returns when ctx ends.
func (r *Roles) Run(ctx context.Context) error {
	var steps, exchanges, follower, faults task
	defer steps.stop()
	defer exchanges.stop()
	defer follower.stop()
	defer faults.stop()
	var logged summary
	for {
		s, changed := r.watch()
		if now := summarize(&s); now != logged {
			r.log(logged, now, s.Peer.Name)
			logged = now
		}
		var poll time.Duration
		var leading, following string
		if s.Role != pair.None {
			poll = leaderPoll
			if r.cfg.Cluster.Leads() {
				leading = s.ID
			}
		}
		if p := &s.Peer; leading != "" && s.Role == pair.Standby {
			following = fmt.Sprintf("%q %d %d %q %q %q %q", s.ID, s.Generation, s.CopyEpoch, p.URLs, p.User, p.Password, p.CACert)
		}
		steps.set(ctx, leading, r.takeSteps)
		exchanges.set(ctx, leading, r.keepExchanging)
		follower.set(ctx, following, r.cfg.Follow)
		faults.set(ctx, following, r.watchFaults)
		if !pause(ctx, changed, poll) {
			return nil
		}
	}
}

// task is a goroutine that runs for as long as its key stays the same.
type task struct {
	key     string
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// set restarts the task if the key has changed. An empty key stops it.
func (t *task) set(ctx context.Context, key string, run func(context.Context)) {
	if key == t.key {
		return
	}
	t.stop()
	if t.key = key; key != "" {
		ctx, t.cancel = context.WithCancel(ctx)
		t.running.Go(func() { run(ctx) })
	}
}

func (t *task) stop() {
	if t.cancel != nil {
		t.cancel()
	}
	t.running.Wait()
}

// summary is the part of the state whose changes are logged.
type summary struct {
	role              pair.Role
	generation        uint64
	closed, switching bool
}

func summarize(s *pair.State) summary {
	return summary{s.Role, s.Generation, s.Closed, s.Switchover.Active}
}

func (r *Roles) log(was, is summary, peer string) {
	role := string(is.role)
	if is.role == pair.None {
		role = "none"
	}
	log := r.cfg.Logger.With("role", role, "generation", is.generation, "serving", !is.closed, "switchover", is.switching, "peer", peer)
	switch {
	case is.role == pair.Fenced && !is.switching:
		log.Warn("cluster is fenced because its peer was promoted; run failback to make it the standby")
	case is.role != was.role:
		log.Info("standby role changed")
	default:
		log.Info("standby state changed")
	}
}

// takeSteps finishes whatever a command or the peer has begun.
func (r *Roles) takeSteps(ctx context.Context) {
	for failing := false; ; {
		s, changed := r.watch()
		again, err := r.step(ctx, s)
		if err != nil {
			if !failing && ctx.Err() == nil {
				r.cfg.Logger.Warn("cannot store the next step of a role change; retrying", "role", s.Role, "error", err)
			}
			again = retryDelay
		}
		if failing = err != nil; !pause(ctx, changed, again) {
			return
		}
	}
}

// step takes the next step from s, if there is one. It returns when to look again even if the state has not changed, or 0 for never.
func (r *Roles) step(ctx context.Context, s pair.State) (again time.Duration, err error) {
	var transition func(*pair.State) bool
	switch {
	case s.Role == pair.Fenced && !s.Frozen:
		r.awaitSettled(ctx)
		transition = (*pair.State).Freeze
	case s.Role == pair.Primary && s.Closed:
		r.awaitThawed(ctx, s.Epoch)
		transition = func(next *pair.State) bool { return next.Open(s.Epoch) }
	case s.Role == pair.Standby && s.Switchover.Active:
		transition = r.endSwitchover
		if trial := s; !transition(&trial) {
			return progressPoll, nil
		}
	default:
		return 0, nil
	}
	_, err = r.update(ctx, func(next *pair.State) (bool, error) { return transition(next), nil })
	return retryDelay, err
}

// endSwitchover completes the active attempt, or aborts it if it can no longer succeed.
func (r *Roles) endSwitchover(s *pair.State) bool {
	now := r.cfg.Cluster.Now()
	hopeless := s.Progress.NeedsOperator() || !now.Before(s.Switchover.Deadline)
	return s.CompleteSwitchover(now) || (hopeless && s.AbortSwitchover(s.Switchover.Attempt))
}

func (r *Roles) awaitSettled(ctx context.Context) {
	if !wait.Sleep(ctx, settleTime) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, settleTime)
	defer cancel()
	if err := r.cfg.Cluster.AwaitSettled(ctx); err != nil {
		r.cfg.Logger.Warn("freezing before all settlements are committed; their messages will be delivered again", "error", err)
	}
}

func (r *Roles) awaitThawed(ctx context.Context, epoch uint64) {
	limited, cancel := context.WithTimeout(ctx, thawTimeout)
	defer cancel()
	var all sync.WaitGroup
	for _, group := range r.cfg.Cluster.Groups() {
		all.Go(func() {
			thawed, err := r.cfg.Cluster.Thawed(limited, group, epoch)
			for !thawed && wait.Sleep(limited, progressPoll) {
				thawed, err = r.cfg.Cluster.Thawed(limited, group, epoch)
			}
			if !thawed && ctx.Err() == nil {
				r.cfg.Logger.Warn("queue group has not thawed in time; its queues are unavailable for now", "group", group, "error", err)
			}
		})
	}
	all.Wait()
}
