package group

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/internal/backoff"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// refusedPause is the delay before retrying a leadership transfer that a follower refused.
	refusedPause = 3 * time.Second
	// maxRetryPause bounds the backoff between transfers that time out.
	maxRetryPause = time.Minute
)

// transfers records the failed leadership transfers of the current term.
//
// A refused transfer is retried after a pause. A timed-out transfer is retried only once the follower has caught up, because hashicorp/raft
// leaves the old request in a per-follower channel of capacity 1 until replication makes progress (raft.go, leadershipTransfer). An earlier
// retry would block on that channel, and Raft would refuse all proposals meanwhile.
type transfers struct {
	running atomic.Bool // a transfer is in progress

	mu       sync.Mutex
	term     uint64
	failed   map[string]time.Time // earliest retry time for each follower; zero means wait until the follower catches up
	timeouts map[string]timeout
}

// timeout tracks the timed-out leadership transfers to one follower.
type timeout struct {
	index uint64        // the leader's last index at the latest timeout
	pause time.Duration // delay before the next attempt; doubles with each timeout
}

func (t *transfers) mayTry(term uint64, to string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	until, failed := t.failed[to]
	return t.term != term || !failed || (!until.IsZero() && time.Now().After(until))
}

// refused reports whether a follower has recently refused a transfer.
func (t *transfers) refused(term uint64, to string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.term == term && time.Now().Before(t.failed[to])
}

func (t *transfers) fail(term uint64, to string, until time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.term != term {
		t.term, t.failed, t.timeouts = term, make(map[string]time.Time), make(map[string]timeout)
	}
	t.failed[to] = until
}

// timedOut records a timed-out transfer. The index argument is the leader's last log index.
func (t *transfers) timedOut(term uint64, to string, index uint64) {
	t.fail(term, to, time.Time{})
	t.mu.Lock()
	defer t.mu.Unlock()
	t.timeouts[to] = timeout{index, backoff.Exponential{First: refusedPause, Limit: maxRetryPause}.After(t.timeouts[to].pause)}
}

// progressed re-enables leadership transfers to a follower after one timed out, once the follower has every entry that the leader had at
// the timeout. It adds a delay, so that Raft can first drain the abandoned request (see transfers).
func (t *transfers) progressed(term uint64, to string, index uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if last, ok := t.timeouts[to]; ok && t.term == term && t.failed[to].IsZero() && index >= last.index {
		t.failed[to] = time.Now().Add(last.pause)
	}
}

var errNoTransferTarget = errors.New("no replica is eligible for leadership transfer")

// transfer hands leadership to the first healthy, eligible candidate. It skips candidates with a recent failed transfer. It prefers
// candidates that have all segment files. It takes little more than one election timeout.
func (g *Group) transfer(ctx context.Context, candidates ...string) error {
	return g.transferUnless(ctx, nil, candidates)
}

var errPresettling = errors.New("the release of presettled messages is not committed yet")

// transferVoluntarily is like transfer, but fails if the transfer could lose presettled messages. The caller must retry. A leader that is
// slow or flapping transfers anyway.
func (g *Group) transferVoluntarily(ctx context.Context, candidates ...string) error {
	if g.host.avoids(g.host.cfg.Self) {
		return g.transfer(ctx, candidates...)
	}
	return g.transferUnless(ctx, g.host.cfg.Presettling, candidates)
}

// transferUnless implements transfer. It gives up if presettling, which may be nil, returns true after the engine has resigned.
func (g *Group) transferUnless(ctx context.Context, presettling func(group uint64) bool, candidates []string) error {
	if g.isCutOff.Load() {
		return errNoTransferTarget // the replica is isolated; if its log is unreadable, Raft would busy-loop trying to update the target
	}
	if g.steppedDown() {
		return errNoTransferTarget // the transport has given up leadership, and Raft may be blocked
	}
	candidates = g.archive.CompleteFirst(ctx, candidates)
	term := g.raft.CurrentTerm()
	for _, onlyCaughtUp := range []bool{true, false} { // prefer a follower that is caught up
		for _, to := range candidates {
			eligible := to != g.host.cfg.Self && !g.host.cfg.Yields(to) && g.transfers.mayTry(term, to)
			if !eligible || (onlyCaughtUp && !g.follows(to)) {
				continue
			}
			allowPauses := g.pauses.suspend() // lift any backup pause, which would keep Resign from committing the last acknowledgements
			stay := g.host.cfg.Resign(ctx, g.id)
			err := errPresettling
			if presettling == nil || !presettling(g.id) {
				err = g.transferTo(to)
			}
			allowPauses()
			if err != nil {
				stay()
			}
			return err
		}
	}
	for _, to := range candidates {
		if index, at := g.transport.LastIndex(to); time.Since(at) < freshTime {
			g.transfers.progressed(term, to, index)
		}
	}
	return errNoTransferTarget
}

// transferTo attempts one leadership transfer and records any failure. After locking out other transfers, it checks again that the follower
// may be tried, because a concurrent transfer to it may have just failed.
func (g *Group) transferTo(to string) error {
	if !g.transfers.running.CompareAndSwap(false, true) {
		return raft.ErrLeadershipTransferInProgress
	}
	defer g.transfers.running.Store(false)
	term, began := g.raft.CurrentTerm(), time.Now()
	if !g.transfers.mayTry(term, to) {
		return fmt.Errorf("transfer leadership to %s: another transfer to it has just failed", to)
	}
	err := g.callRaft(func() raft.Future {
		return g.raft.LeadershipTransferToServer(raft.ServerID(to), raft.ServerAddress(to))
	})
	if err == nil || errors.Is(err, raft.ErrLeadershipTransferInProgress) {
		return err
	}
	if time.Since(began) < g.host.cfg.HeartbeatTimeout { // the failure came too early to be a timeout, so treat it as a refusal
		g.transfers.fail(term, to, time.Now().Add(refusedPause))
	} else {
		g.transfers.timedOut(term, to, g.raft.LastIndex())
	}
	return fmt.Errorf("transfer leadership to %s: %w", to, err)
}

// transferRetryPause is the delay before failed leadership transfers are retried.
const transferRetryPause = 200 * time.Millisecond

// SetIneligible sets whether this node refuses to accept leadership transfers, in all groups.
func (h *Host) SetIneligible(yes bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ineligible = yes
	for _, g := range h.groups {
		g.transport.Yield(yes || (g.repairer != nil && g.repairer.ineligible))
	}
}

// avoids reports whether a node should lead only if no other replica can.
func (h *Host) avoids(serverID string) bool { return h.cfg.Slow(serverID) || h.cfg.Flapping(serverID) }

// followersExcept returns the responsive voting followers, without those that skip selects.
func (g *Group) followersExcept(skip func(serverID string) bool) []string {
	return slices.DeleteFunc(g.Status().Replicas, func(id string) bool { return id == g.host.cfg.Self || skip(id) || !g.responsive(id) })
}

// TransferToHealthy makes one attempt to move the leadership of each group to a follower that is not slow. A flapping follower is the
// last choice, but is not excluded: a node that loses packets counts the failures of its own links against all of its peers.
func (h *Host) TransferToHealthy(ctx context.Context) {
	var transferring sync.WaitGroup
	defer transferring.Wait()
	for i, g := range slices.DeleteFunc(h.Groups(), func(g *Group) bool { return g.raft.State() != raft.Leader }) {
		followers := slices.DeleteFunc(g.followersExcept(h.avoids), h.cfg.Yields)
		if len(followers) == 0 {
			followers = g.followersExcept(h.cfg.Slow)
		}
		slices.Sort(followers)
		first := i % max(len(followers), 1) // spreads the groups over the followers
		transferring.Go(func() {
			if err := g.transfer(ctx, slices.Concat(followers[first:], followers[:first])...); err != nil {
				g.logger.Debug("leadership transfer failed", "error", err)
			}
		})
	}
}

// TransferLeadership transfers the leadership of all groups to other nodes. It returns the number of groups still led by this node. It
// gives up when ctx is done, or when none of those groups has another healthy replica.
func (h *Host) TransferLeadership(ctx context.Context) (left int) {
	for {
		left = 0
		var (
			transferring sync.WaitGroup
			noTarget     atomic.Int32
		)
		for _, g := range h.Groups() {
			if g.raft.State() != raft.Leader || len(g.Status().Replicas) < 2 {
				continue
			}
			left++
			transferring.Go(func() {
				err := g.transferToAnyVoter(ctx)
				if errors.Is(err, errNoTransferTarget) {
					noTarget.Add(1)
				} else if err != nil {
					g.logger.Debug("leadership transfer failed", "error", err)
				}
			})
		}
		transferring.Wait()
		if left == int(noTarget.Load()) {
			return left
		}
		if !wait.Sleep(ctx, transferRetryPause) {
			return left
		}
	}
}
