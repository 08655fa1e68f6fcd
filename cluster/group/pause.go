package group

import (
	"context"
	"time"

	"github.com/hashicorp/raft"
)

// MaxPause limits how long a backup can delay a group's proposals or transaction commit decisions.
const MaxPause = 3 * time.Second

// Pauses lets a backup pause a group's leader. A pause is not replicated and can end early, so the backup must verify its copy with
// Capture.UnchangedThrough. To clients, a pause looks like one slow disk write.
type Pauses struct {
	group *Group

	// The remaining fields are guarded by group.proposing.
	decisions, proposals pause
	delayed              []delayedProposal // proposals held back by the pause; always fewer than maxProposals
	suspended            int               // number of leadership transfers in progress; no pause may start while it is nonzero
}

// pause is a period in which a leader delays work for backups. Concurrent backups share it, and cannot extend the first one's deadline.
type pause struct {
	backups map[uint64]struct{}
	ended   chan struct{} // closed when the pause ends; nil while not paused
	expiry  *time.Timer
}

type delayedProposal struct {
	*proposal
	pending *pendingFuture
	batch   []byte
	term    uint64
}

// Pauses returns the controls with which a backup briefly delays this leader's proposals and transaction commits.
func (g *Group) Pauses() *Pauses { return &g.pauses }

// AwaitDecisionPause blocks while commits of multi-part transactions are paused. The engine calls it.
func (g *Group) AwaitDecisionPause(ctx context.Context) error {
	g.proposing.Lock()
	ended := g.pauses.decisions.ended
	g.proposing.Unlock()
	if ended == nil {
		return nil
	}
	select {
	case <-ended:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// PauseDecisions delays commits of multi-part transactions until Resume is called or limit elapses.
func (ps *Pauses) PauseDecisions(backup uint64, limit time.Duration) {
	ps.begin(&ps.decisions, backup, limit)
}

// PauseProposals delays all proposals until Resume is called or limit elapses. Barriers are not delayed.
func (ps *Pauses) PauseProposals(backup uint64, limit time.Duration) {
	ps.begin(&ps.proposals, backup, limit)
}

func (ps *Pauses) begin(p *pause, backup uint64, limit time.Duration) {
	g := ps.group
	g.proposing.Lock()
	defer g.proposing.Unlock()
	if g.stopping || ps.suspended > 0 || g.raft.State() != raft.Leader {
		return
	}
	if p.ended == nil {
		ended := make(chan struct{})
		p.backups, p.ended = make(map[uint64]struct{}), ended
		p.expiry = time.AfterFunc(min(limit, MaxPause), func() {
			g.proposing.Lock()
			defer g.proposing.Unlock()
			if p.ended == ended {
				ps.endLocked(p)
			}
		})
	}
	p.backups[backup] = struct{}{}
}

// Resume withdraws a backup's pause requests. A pause continues if another backup has also requested it.
func (ps *Pauses) Resume(backup uint64) {
	ps.group.proposing.Lock()
	defer ps.group.proposing.Unlock()
	for _, p := range []*pause{&ps.proposals, &ps.decisions} {
		delete(p.backups, backup)
		if len(p.backups) == 0 {
			ps.endLocked(p)
		}
	}
}

// suspend ends all pauses. It refuses new pauses until the returned function is called.
func (ps *Pauses) suspend() (allow func()) {
	ps.group.proposing.Lock()
	defer ps.group.proposing.Unlock()
	ps.suspended++
	ps.endLocked(&ps.proposals)
	ps.endLocked(&ps.decisions)
	return func() {
		ps.group.proposing.Lock()
		defer ps.group.proposing.Unlock()
		ps.suspended--
	}
}

func (ps *Pauses) endLocked(p *pause) {
	if p.ended == nil {
		return
	}
	p.expiry.Stop()
	close(p.ended)
	*p = pause{}
	if p == &ps.proposals {
		ps.submitDelayedLocked()
	}
}

func (ps *Pauses) submitDelayedLocked() {
	g := ps.group
	for _, d := range ps.delayed {
		d.at = time.Now() // exclude the pause from the log's latency
		if d.term == g.raft.CurrentTerm() && !g.steppedDown() {
			d.pending.ApplyFuture = g.submit(d.batch)
		} else { // leadership changed during the pause, so the proposal may be based on stale state
			d.pending.ApplyFuture = refusedFuture{}
		}
		close(d.pending.submitted)
	}
	ps.delayed = nil
}

// submitLocked passes a proposal to Raft. If a backup has paused proposals, it holds the proposal until the pause ends.
func (ps *Pauses) submitLocked(p *proposal, batch []byte) raft.ApplyFuture {
	if ps.proposals.ended == nil {
		return ps.group.submit(batch)
	}
	pending := &pendingFuture{submitted: make(chan struct{})}
	ps.delayed = append(ps.delayed, delayedProposal{p, pending, batch, ps.group.raft.CurrentTerm()})
	return pending
}

// endIfFullLocked ends a backup's pause if the proposal channel is full, to avoid a deadlock. The next proposal would hold group.proposing
// while waiting for room. The channel drains only after the pause, and ending the pause needs that same lock.
func (ps *Pauses) endIfFullLocked() {
	if len(ps.group.proposals) == cap(ps.group.proposals) {
		ps.endLocked(&ps.proposals)
	}
}

// refusedFuture is the future of a proposal that was never passed to Raft.
type refusedFuture struct{}

func (refusedFuture) Error() error  { return raft.ErrNotLeader }
func (refusedFuture) Index() uint64 { return 0 }
func (refusedFuture) Response() any { return nil }
