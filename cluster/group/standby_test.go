package group

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

func TestAwaitCommittedWritesNothingAndNeedsAMajority(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ps, first := newWorld(t).startWithQueue()
		g, followers := first.group, without(ps, first)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err := g.ReadIndex(ctx, false) // the log now ends with an entry that the state machine never sees
		must(t, err)
		time.Sleep(time.Second)
		last, began := g.raft.LastIndex(), time.Now()
		must(t, g.AwaitCommitted(ctx, true))
		leased := time.Since(began)
		must(t, g.AwaitCommitted(ctx, false))
		if g.raft.LastIndex() != last || leased > 0 || time.Since(began) > time.Second {
			t.Errorf("the barriers wrote %d entries, and took %v and %v", g.raft.LastIndex()-last, leased, time.Since(began))
		}
		if err := followers[0].group.AwaitCommitted(ctx, true); !errors.Is(err, leader.ErrNotLeading) {
			t.Errorf("a follower returned %v", err)
		}
		followers[0].kill()
		must(t, g.AwaitCommitted(ctx, false))
		followers[1].kill()
		time.Sleep(time.Millisecond)
		if err := g.AwaitCommitted(ctx, false); !errors.Is(err, leader.ErrNotLeading) {
			t.Errorf("a leader without a majority returned %v", err)
		}
	})
}

func TestProposalThatAFrozenGroupRefusesFails(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ps, first := newWorld(t).startWithQueue()
		mustPropose(t, first, queue.EncodeCommands(queue.Freeze{Epoch: 1, Frozen: true}))
		if r := propose(t, first, queue.EncodeCommands(queue.Purge{Queue: theQueue, Through: 1})); !errors.Is(r.err, leader.ErrFrozen) {
			t.Errorf("a purge returned %+v", r)
		}
		awaitEqual(t, ps)
	})
}
