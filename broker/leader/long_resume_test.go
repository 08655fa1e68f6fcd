//go:build !race || long

package leader_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

// takeOverInSteps starts a new leader that waits for the given edges, and whose log entries are measured.
func (g *groupRig) takeOverInSteps(edges ...leader.EdgeID) *stepLog {
	synctest.Wait()
	g.end()
	log := new(stepLog)
	g.start(leader.Config{
		Log: log, Edges: func() []leader.EdgeID { return edges },
		Announce: func(context.Context, leader.EdgeID) (bool, error) { return true, nil },
	})
	return log
}

// An edge's channels close only after the report, so the steps must not wait for the other edges.
func TestSettlementThatIsResentDuringATakeoverWorksInSteps(t *testing.T) {
	for _, answer := range []leader.Outcome{leader.Ack, leader.Requeue} {
		subtest(t, fmt.Sprint(answer), func(t *testing.T) {
			g, _ := holding(t, queue.Settings{})
			log := g.takeOverInSteps(leader.EdgeID{Node: "a", Epoch: 1}, leader.EdgeID{Node: "late", Epoch: 1})
			all := settle(1, 1, answer, 1, longBacklog)
			g.at, g.out = g.attach("a")
			g.do(leader.Resume{Sub: 1, Queue: q1, Consumer: consumer(0), Held: all.Spans}, all, leader.Resumed{})
			log.wantSteps(t)
			if got := g.out.take(); !slices.Contains(got, "settled 1") {
				t.Errorf("before the takeover has ended: %q", got)
			}
			_, late := g.connect("late", subscription(2, consumer(1)))
			next := map[leader.Outcome]string{leader.Ack: "2:last*", leader.Requeue: "2:held*"}[answer]
			want(t, "after the takeover", late.take(), "2:subscribed <nil>", next)
		})
	}
}

// The last messages were lost in transit. The acknowledged ones must not become ready with them.
func TestReconnectLeavesAnUnfinishedSettlementInSteps(t *testing.T) {
	const acked = longBacklog - 10
	for name, reported := range map[string]uint64{"reported as held": acked, "not reported as held": 1} {
		subtest(t, name, func(t *testing.T) {
			g, log := holding(t, queue.Settings{})
			log.hold(true)
			ack := settle(1, 1, leader.Ack, 1, acked)
			g.do(ack)
			g.at, g.out = g.attach("a")
			g.do(leader.Resume{Sub: 1, Queue: q1, Consumer: consumer(1), Held: []leader.Span{{First: 1, Last: reported}}}, ack, leader.Resumed{})
			g.expect("before the first commit", "")
			log.hold(false)
			g.expect("the first message that was lost in transit", "1:held")
			g.wantMessages(longBacklog + 1 - acked)
			log.wantSteps(t)
		})
	}
}

// An eviction requeues all of an edge's messages, even if the edge returns between two steps.
func TestEvictedEdgeReturnsBetweenSteps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, log := holding(t, queue.Settings{})
		g.do(leader.Ping{})
		log.hold(true)
		time.Sleep(5 * time.Second)
		g.at, g.out = g.attach("a")
		g.do(leader.Resume{Sub: 1, Queue: q1, Consumer: consumer(0), Held: []leader.Span{{First: 1, Last: longBacklog}}}, leader.Resumed{})
		log.hold(false)
		if c := g.counts(); c.Ready != longBacklog+1 || c.Unacked != 0 {
			t.Errorf("Counts = %+v", c)
		}
		log.wantSteps(t)
	})
}

func TestPostponedOutcomesAreAppliedInSteps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newEdgeRig(t, nil, queue.Settings{})
		g.fill(q1, longBacklog, plain("held"))
		g.end()
		log, verified := new(stepLog), make(chan struct{})
		g.start(leader.Config{Log: log, SettingsVerified: verified})
		g.at, g.out = g.connect("a")
		g.consume(1, longBacklog)
		g.out.events = nil
		g.do(settle(1, 1, leader.Reject, 1, longBacklog))
		g.wantMessages(longBacklog)
		log.hold(true)
		close(verified)
		synctest.Wait()
		counted := make(chan leader.Counts, 1)
		go func() { counted <- g.counts() }()
		synctest.Wait()
		if got := g.out.take(); slices.Contains(got, "settled 1") || len(counted) > 0 {
			t.Errorf("before the last step: %q, and %d counts", got, len(counted))
		}
		log.hold(false)
		if c := <-counted; c.Ready+c.Unacked != 0 {
			t.Errorf("Counts = %+v", c)
		}
		g.wantMessages(0)
		if got := g.out.take(); !slices.Contains(got, "settled 1") {
			t.Errorf("at the end: %q", got)
		}
		log.wantSteps(t)
	})
}
