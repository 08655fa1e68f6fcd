package group

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/backoff"
	"github.com/warrenmq/warren/internal/wait"
)

// unlessRefused turns the results of an entry into an error if a frozen group has refused one of its commands. No proposer can then
// mistake that command for applied.
func unlessRefused(results []queue.Result) ([]queue.Result, error) {
	if slices.ContainsFunc(results, func(r queue.Result) bool { return r.Status == queue.ReadOnly }) {
		return nil, leader.ErrFrozen
	}
	return results, nil
}

// AwaitCommitted is a read barrier that writes no log entry and sends no request. It returns when this replica has applied every entry
// that was committed before the call. It fails with leader.ErrNotLeading unless this replica is the leader.
//
// It waits until a majority has acknowledged a request that was sent after the call. In an idle group, that is the next heartbeat. With
// trustLease, the Raft lease replaces that wait. The barrier can then miss the first commits of the winner of a forced election.
func (g *Group) AwaitCommitted(ctx context.Context, trustLease bool) error {
	began, term := time.Now(), g.raft.CurrentTerm()
	if !g.leadsIn(term) {
		return leader.ErrNotLeading
	}
	commit := g.raft.CommitIndex()
	if trustLease && g.Leased() {
		return g.awaitCommands(ctx, commit)
	}
	voters := g.Status().Replicas
	for tries := 0; ; tries++ {
		acknowledged := g.majorityAcknowledged(voters, began)
		if !g.leadsIn(term) {
			return leader.ErrNotLeading
		}
		if acknowledged {
			return g.awaitCommands(ctx, commit)
		}
		if !wait.Sleep(ctx, backoff.Exponential{First: 4 * time.Millisecond, Limit: 50 * time.Millisecond}.Delay(tries)) {
			return context.Cause(ctx)
		}
	}
}

// leadsIn reports whether this replica is the leader in the given term, and has applied all entries of earlier terms.
func (g *Group) leadsIn(term uint64) bool {
	l := g.leadership.Load()
	caughtUp := l != nil && l.term == term && g.ledSince.Load() != 0
	return caughtUp && g.raft.State() == raft.Leader && g.raft.CurrentTerm() == term && !g.steppedDown()
}

func (g *Group) majorityAcknowledged(voters []string, since time.Time) bool {
	count := 0
	for _, id := range voters {
		if _, sent := g.transport.LastIndex(id); id == g.host.cfg.Self || !sent.Before(since) {
			count++
		}
	}
	return 2*count > len(voters)
}

// awaitCommands waits until the commands up to a committed index are applied. It cannot wait for the index itself, because Raft passes no
// barriers or no-ops to the state machine.
func (g *Group) awaitCommands(ctx context.Context, commit uint64) error {
	index := commit
	for applied := max(g.fsm.position(), g.readThrough.Load()); ; index-- {
		if index <= applied {
			index = 0
			break
		}
		var entry raft.Log
		err := g.entries.GetLog(index, &entry)
		if err != nil && !errors.Is(err, raft.ErrLogNotFound) { // only a snapshot, which is applied, truncates committed entries
			return fmt.Errorf("read entry %d of queue group %d: %w", index, g.id, err)
		}
		if err == nil && entry.Type == raft.LogCommand {
			break
		}
	}
	if err := g.AwaitApplied(ctx, index); err != nil {
		return err
	}
	g.readThrough.Store(commit)
	return nil
}

// AppliedBytes returns the size of the log entries that this replica has applied since it was opened.
func (g *Group) AppliedBytes() int64 { return g.growth.now().bytes }
