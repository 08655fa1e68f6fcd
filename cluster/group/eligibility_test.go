package group

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"
)

// An ineligible node leads no group, even if it is the preferred leader. It leads again once it becomes eligible.
func TestIneligibleNodeLeadsNoGroup(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		ps, l := w.startWithQueue()
		w.prefer(l.id)
		l.host.SetIneligible(true)
		start := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if left := l.host.TransferLeadership(ctx); left != 0 {
			t.Errorf("%d leaderships are left", left)
		}
		awaitLeading(t, without(ps, l))
		if took := time.Since(start); took > 500*time.Millisecond {
			t.Errorf("handed over after %v", took)
		}
		led := l.led.Load()
		for range 60 {
			time.Sleep(time.Second)
		}
		mustPropose(t, awaitLeading(t, without(ps, l)), configure)
		if l.led.Load() != led {
			t.Error("a node that yields has led")
		}
		l.host.SetIneligible(false)
		if took := await(t, "leading where it should be", time.Minute, func() bool { return l.leads.Load() == 1 }); took > 20*time.Second {
			t.Errorf("leads again after %v", took)
		}
	})
}

func TestLeadershipTransferGivesUpIfNoNodeIsEligible(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		ps, l := w.startWithQueue()
		for _, p := range ps {
			p.host.SetIneligible(true)
		}
		start := time.Now()
		if left := l.host.TransferLeadership(t.Context()); left != 1 {
			t.Errorf("%d leaderships are left", left)
		}
		if took := time.Since(start); took > 3*time.Second {
			t.Errorf("given up after %v", took)
		}
		mustPropose(t, l, configure)
	})
}

// If the leader knows that a node is ineligible, it attempts no transfer to that node. Service is therefore not interrupted.
func TestLeaderDoesNotAttemptATransferToAnIneligibleNode(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		ps, l := w.startWithQueue()
		w.yield(three...)
		for _, p := range ps {
			p.host.SetIneligible(true)
		}
		if left := l.host.TransferLeadership(t.Context()); left != 1 || l.resigned.Load() != 0 {
			t.Errorf("%d leaderships are left, it resigned %d times", left, l.resigned.Load())
		}
		mustPropose(t, l, numbered(1))
		to := without(ps, l)[1]
		to.host.SetIneligible(false)
		w.yield(l.id, without(ps, l)[0].id)
		if left := l.host.TransferLeadership(t.Context()); left != 0 {
			t.Errorf("%d leaderships are left", left)
		}
		await(t, "leadership on an eligible node", 5*time.Second, func() bool { return to.leads.Load() == 1 })
	})
}

// A node that refused a leadership transfer can accept a later one in the same term.
func TestRefusedTransferCanSucceedLaterInTheSameTerm(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		ps, l := w.startWithQueue()
		for _, p := range ps {
			p.host.SetIneligible(true)
		}
		if left := l.host.TransferLeadership(t.Context()); left != 1 {
			t.Fatalf("%d leaderships are left", left)
		}
		term := l.group.Status().Term
		for _, p := range without(ps, l) {
			p.host.SetIneligible(false)
		}
		time.Sleep(refusedPause + time.Second)
		if now := l.group.Status().Term; now != term || l.leads.Load() != 1 {
			t.Fatalf("term %d, before %d; leads: %d", now, term, l.leads.Load())
		}
		if left := l.host.TransferLeadership(t.Context()); left != 0 {
			t.Errorf("%d leaderships are left", left)
		}
		awaitLeading(t, without(ps, l))
	})
}

// A member removed with forget_cluster_node leaves the group immediately, even before its replacement has joined.
func TestForgottenMemberIsRemovedBeforeItsReplacementJoins(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		ps, l := w.startWithQueue()
		dead := without(ps, l)[0]
		dead.kill()
		target := []string{l.id, without(ps, l)[1].id, "d@1"} // d is not running
		deadline := time.Now().Add(10 * time.Second)
		for time.Now().Before(deadline) {
			if err := l.group.Move(t.Context(), target, []string{dead.id}); err != nil && !errors.Is(err, ErrMoving) {
				t.Fatalf("Move: %v", err)
			}
			time.Sleep(100 * time.Millisecond)
		}
		s := l.group.Status()
		if len(s.Replicas) != 2 || slices.Contains(s.Replicas, dead.id) || !slices.Equal(s.Learners, []string{"d@1"}) {
			t.Errorf("replicas %v, learners %v", s.Replicas, s.Learners)
		}
		mustPropose(t, l, numbered(1))
		d := w.start("d@1")
		await(t, "the move", 30*time.Second, func() bool { return l.group.Move(t.Context(), target, nil) == nil })
		awaitEqual(t, []*process{l, d})
		voters, term, index, err := l.group.Members()
		if err != nil || len(voters) != 3 || !slices.Contains(voters, "d@1") || term == 0 || index == 0 {
			t.Errorf("Members: %v %d %d %v", voters, term, index, err)
		}
	})
}

// A node dies while a group is moving to it, which leaves the new replica set without a live majority. The move must keep the old live
// voters, because removing one would make the group unavailable.
func TestVoterIsNotRemovedIfTheRemainingOnesWouldLackAMajority(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		ps, l := w.startWithQueue()
		dead := without(ps, l)[0]
		dead.kill()
		target := []string{l.id, dead.id}
		for range 50 {
			if err := l.group.Move(t.Context(), target, nil); !errors.Is(err, ErrMoving) || len(l.group.Status().Replicas) != 3 {
				t.Fatalf("Move: %v, replicas %v", err, l.group.Status().Replicas)
			}
			time.Sleep(100 * time.Millisecond)
		}
		mustPropose(t, l, numbered(1))
		w.start(dead.id)
		await(t, "the move", 30*time.Second, func() bool { return l.group.Move(t.Context(), target, nil) == nil })
		mustPropose(t, l, numbered(2))
	})
}

func TestDeadVoterIsRemovedBeforeALiveOne(t *testing.T) {
	for i := range 2 {
		bubble(t, func(t *testing.T) {
			ps := newWorld(t).startThree()
			l := awaitLeading(t, ps)
			mustPropose(t, l, configure)
			without(ps, l)[i].kill()
			await(t, "the move", 30*time.Second, func() bool { return l.group.Move(t.Context(), []string{l.id}, nil) == nil })
			mustPropose(t, l, numbered(1))
		})
	}
}

// Any leader can continue a replica move. In this test, the leader dies partway through and the next leader finishes the move.
func TestNewLeaderFinishesAnInterruptedReplicaMove(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		ps, l := w.startWithQueue()
		for i := uint64(1); i <= 50; i++ {
			mustPropose(t, l, numbered(i))
		}
		rest := without(ps, l)
		d := w.start("d@1")
		target := []string{rest[0].id, rest[1].id, "d@1"} // the new replica set excludes the leader
		if err := l.group.Move(t.Context(), target, nil); !errors.Is(err, ErrMoving) {
			t.Fatalf("the first step: %v", err)
		}
		l.kill()
		all := append(slices.Clone(rest), d)
		await(t, "the move", time.Minute, func() bool {
			now := leading(all)
			return now != nil && now.group.Move(t.Context(), target, nil) == nil && len(now.group.Status().Replicas) == 3
		})
		awaitEqual(t, all)
		if got := bodies(t, d); len(got) != 50 {
			t.Errorf("the new replica has %d messages of 50", len(got))
		}
	})
}
