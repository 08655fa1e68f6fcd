package group

import (
	"context"
	"sync/atomic"
	"testing"
	"time"
)

// A leadership transfer to the preferred node times out. The only other follower is in maintenance mode, so it cannot take over and retry.
// The leader must retry in the same term, once the preferred node has caught up.
func TestLeaderRetriesATimedOutTransferOnceTheTargetCatchesUp(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		ps := w.startThree()
		leader := awaitLeading(t, ps)
		preferred, drained := without(ps, leader)[0], without(ps, leader)[1]
		mustPropose(t, leader, configure)
		w.yield(drained.id)
		term := leader.group.Status().Term
		var attempts, failures atomic.Int32
		leader.host.cfg.Resign = func(context.Context, uint64) func() {
			if attempts.Add(1) == 1 {
				cut(w.network, preferred)
				propose(t, leader, numbered(1)) // the transfer has to wait for this entry
			}
			return func() { failures.Add(1) }
		}
		w.prefer(preferred.id)
		await(t, "a failed transfer", time.Minute, func() bool { return failures.Load() == 1 })
		if now := leader.group.Status().Term; now != term || leader.group.transfers.mayTry(term, preferred.id) {
			t.Fatalf("term %d became %d, or the transfer did not time out", term, now)
		}
		w.network.HealAll()
		await(t, "leading at "+preferred.id, time.Minute, func() bool { return preferred.leads.Load() == 1 })
		mustPropose(t, preferred, numbered(2))
	})
}

func TestLeaderTransferIsRetriedWithBackoffOnceTheFollowerCatchesUp(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var tried transfers
		for _, pause := range []time.Duration{3, 6, 12, 24, 48, 60, 60} {
			tried.timedOut(3, "b", 10)
			tried.progressed(3, "b", 9)
			time.Sleep(time.Hour)
			if tried.mayTry(3, "b") {
				t.Fatal("a follower that has not caught up may be retried")
			}
			tried.progressed(3, "b", 10)
			time.Sleep(pause * time.Second)
			early := tried.mayTry(3, "b")
			time.Sleep(time.Millisecond)
			if early || !tried.mayTry(3, "b") {
				t.Fatalf("the retry is not due after %d s", pause)
			}
		}
	})
}
