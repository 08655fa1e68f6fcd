package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/peer"
	"github.com/warrenmq/warren/cluster/tick"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// rebalanceInterval is how often a leader checks whether another node should lead.
	rebalanceInterval = 3 * time.Second
	// movingPause is the retry delay when another group's leadership transfer blocks a rebalance.
	movingPause = 100 * time.Millisecond
	// settleTime is the minimum time that a node stays leader before rebalancing.
	settleTime = 5 * time.Second
	// freshTime is the maximum age of a healthy follower's last response.
	freshTime = time.Second
	// caughtUp is the maximum lag, in entries, at which a follower counts as caught up.
	caughtUp = 64
	// changeTimeout bounds one change of a group's configuration.
	changeTimeout = 10 * time.Second
)

// rebalance transfers leadership to the preferred node once that node responds and has caught up.
func (g *Group) rebalance(ctx context.Context) {
	timer := time.NewTimer(settleTime)
	defer timer.Stop()
	var lacked bool    // whether this replica lacked segment files at the previous check
	var blocked string // target of a postponed transfer; only one group transfers at a time
	for {
		var target string
		select {
		case <-ctx.Done():
			return
		case <-g.host.ctx.Done():
			return // no need to rebalance, since a stopping host transfers the leadership of all its groups
		case <-timer.C:
			if preferred := g.host.cfg.Preferred(g.id); !g.host.avoids(preferred) {
				target = preferred
			}
			target, lacked = g.archive.ChooseLeader(ctx, target, lacked, g.host.cfg.Yields)
			target = cmp.Or(blocked, target)
		case target = <-g.transferRequests: // an operator may request a transfer even to a flapping node
			if target == "" {
				target, _ = g.archive.ChooseLeader(ctx, g.host.cfg.Preferred(g.id), false, g.host.cfg.Yields)
			}
		}
		timer.Reset(tick.Until(rebalanceInterval))
		blocked = ""
		if target == "" || target == g.host.cfg.Self || !g.isVoter(target) || !g.follows(target) {
			continue
		}
		if !g.host.moving.TryLock() {
			blocked = target
			timer.Reset(movingPause)
			continue
		}
		err := g.transferVoluntarily(ctx, g.transferCandidates(target)...)
		g.host.moving.Unlock()
		if err != nil && ctx.Err() == nil {
			g.logger.Debug("leadership transfer to the preferred node failed", "to", target, "error", err)
		}
	}
}

// Rebalance hands each locally led group to its preferred leader, without waiting for the next periodic check.
func (h *Host) Rebalance() {
	for _, g := range h.Groups() {
		g.requestTransfer("")
	}
}

// Transfer starts one attempt to move the leadership of a group to another voter. It does nothing unless
// this node leads the group. Leadership returns to the preferred node when that node can lead.
func (h *Host) Transfer(group uint64, to string) {
	if g, ok := h.Group(group); ok && g.raft.State() == raft.Leader {
		g.requestTransfer(to)
	}
}

// requestTransfer asks Group.rebalance to transfer leadership to the given node, or to the preferred node if "to" is empty.
func (g *Group) requestTransfer(to string) {
	wait.TrySend(g.transferRequests, to) // dropped if a request is already waiting
}

// transferCandidates returns the nodes that this leader may hand leadership to when rebalancing. Normally that is only the preferred node.
// If a recent transfer to that node timed out, this leader must not retry it yet (see transfers). The candidates are then the caught-up
// followers, which can pass leadership on to the preferred node.
func (g *Group) transferCandidates(preferred string) []string {
	term := g.raft.CurrentTerm()
	if g.transfers.mayTry(term, preferred) || g.transfers.refused(term, preferred) {
		return []string{preferred}
	}
	return slices.DeleteFunc(g.Status().Replicas, func(id string) bool { return !g.follows(id) || g.host.avoids(id) })
}

// follows reports whether a follower is responsive and caught up.
func (g *Group) follows(id string) bool {
	index, at := g.transport.LastIndex(id)
	return time.Since(at) < freshTime && index+caughtUp >= g.raft.LastIndex()
}

func (g *Group) isVoter(id string) bool {
	s := g.Status()
	return slices.Contains(s.Replicas, id)
}

// ErrMoving means that a membership change is not finished, and that Move must be called again.
var ErrMoving = errors.New("replicas are being moved")

// learners records when the leader first saw each non-voter. It is owned by the goroutine that calls Move.
type learners struct {
	term  uint64
	since map[string]sighting
}

type sighting struct {
	at   time.Time
	last uint64 // the leader's last index at that time
}

// seen records the current non-voters in the given term, and forgets all other members.
func (l *learners) seen(term, last uint64, now []string) {
	if l.term != term || l.since == nil {
		l.term, l.since = term, make(map[string]sighting)
	}
	maps.DeleteFunc(l.since, func(id string, _ sighting) bool { return !slices.Contains(now, id) })
	for _, id := range now {
		if _, known := l.since[id]; !known {
			l.since[id] = sighting{time.Now(), last}
		}
	}
}

// learned reports whether a non-voter has caught up. It ignores log positions reported before the member became a non-voter, because the
// member may have been removed, wiped and added again since.
func (g *Group) learned(id string) bool {
	since, known := g.learners.since[id]
	index, at := g.transport.LastIndex(id)
	return known && at.After(since.at) && index >= since.last && g.follows(id) // an erased replica may not vote while it is empty
}

// Move changes the group's membership by one step toward the target replica set. It acts only on the leader, and returns ErrMoving while
// steps remain. It must not be called concurrently.
//
// First, Move removes the members listed in "gone". Next, it adds missing members as non-voters, and promotes them once they have caught
// up and have fetched the segment files. Finally, it removes members outside the target set, but only while a majority of the remaining
// voters is responsive and has the member's files.
func (g *Group) Move(ctx context.Context, target, gone []string) error {
	if len(target) == 0 || g.raft.State() != raft.Leader {
		return nil
	}
	s := g.Status()
	g.learners.seen(s.Term, g.raft.LastIndex(), s.Learners)
	for _, id := range slices.Concat(s.Learners, s.Replicas) {
		if slices.Contains(gone, id) && id != g.host.cfg.Self {
			return g.remove(id) // no majority check is needed, because a member that is gone would never vote again anyway
		}
	}
	waits := false
	for _, id := range target {
		switch {
		case slices.Contains(s.Replicas, id):
		case !slices.Contains(s.Learners, id):
			return g.change("add", id, func(id raft.ServerID) raft.Future {
				return g.raft.AddNonvoter(id, raft.ServerAddress(id), 0, changeTimeout)
			})
		case g.learned(id) && g.archive.MayPromote(ctx, id):
			return g.change("promote", id, func(id raft.ServerID) raft.Future { return peer.AddVoter(g.raft, id, changeTimeout) })
		default:
			waits = true
		}
	}
	if waits {
		return ErrMoving
	}
	silent := slices.DeleteFunc(slices.Clone(s.Replicas), g.responsive) // unresponsive voters are removed first, to keep a live majority
	for _, id := range slices.Concat(s.Learners, silent, s.Replicas) {
		switch {
		case slices.Contains(target, id):
		case id == g.host.cfg.Self: // transfer leadership instead of removing this node; the next leader will remove it
			to := slices.DeleteFunc(slices.Clone(s.Replicas), func(id string) bool { return !slices.Contains(target, id) })
			return errors.Join(ErrMoving, g.transferVoluntarily(ctx, to...))
		case slices.Contains(s.Replicas, id) && !(g.hasMajorityWithout(id, &s) && g.archive.MayRemove(ctx, id)):
			return ErrMoving
		default:
			return g.remove(id)
		}
	}
	g.pendingRemoval = voterRemoval{}
	return nil
}

// responsive reports whether a member is this node or has responded recently.
func (g *Group) responsive(id string) bool {
	_, at := g.transport.LastIndex(id)
	return id == g.host.cfg.Self || time.Since(at) < freshTime
}

// voterRemoval records the next voter to remove, and the time when that removal became pending. It is owned by the goroutine that calls
// Move.
type voterRemoval struct {
	id    string
	term  uint64
	since time.Time
}

// hasMajorityWithout reports whether a responsive majority would remain after removing voter id. Raft applies a removal as soon as it is
// appended, so without that majority the group could neither commit nor elect a leader. A voter counts as responsive only if it answered
// recently and after the removal became pending, which rules out voters that have just died.
func (g *Group) hasMajorityWithout(id string, s *Status) bool {
	if g.pendingRemoval.id != id || g.pendingRemoval.term != s.Term {
		g.pendingRemoval = voterRemoval{id, s.Term, time.Now()}
	}
	answered := 0
	for _, other := range s.Replicas {
		_, at := g.transport.LastIndex(other)
		if other == g.host.cfg.Self || (other != id && at.After(g.pendingRemoval.since) && g.responsive(other)) {
			answered++
		}
	}
	return answered > (len(s.Replicas)-1)/2
}

func (g *Group) remove(id string) error {
	return g.change("remove", id, func(id raft.ServerID) raft.Future { return g.raft.RemoveServer(id, 0, changeTimeout) })
}

// change makes one change of the group's members.
func (g *Group) change(what, id string, how func(raft.ServerID) raft.Future) error {
	g.logger.Info("changing queue group membership", "change", what, "node", id)
	err := g.callRaft(func() raft.Future { return how(raft.ServerID(id)) })
	if err != nil {
		return fmt.Errorf("group %d: %s %s: %w", g.id, what, id, err)
	}
	return ErrMoving
}

// Members returns the group's committed voter set as of the returned term and index. This node must be the leader.
func (g *Group) Members() (voters []string, term, index uint64, err error) {
	s := g.Status()
	index = g.raft.LastIndex()
	// Raft reports the latest configuration even if it is uncommitted. The barrier proves that it has been committed.
	if err := g.callRaft(func() raft.Future { return g.raft.Barrier(barrierTimeout) }); err != nil {
		return nil, 0, 0, fmt.Errorf("group %d: %w", g.id, err)
	}
	slices.Sort(s.Replicas)
	return s.Replicas, s.Term, index, nil
}
