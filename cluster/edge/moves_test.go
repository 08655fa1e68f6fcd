package edge

import (
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/transient"
)

// Forwarding a dead letter from a transient queue frees memory, so the dead letter bypasses publishes that are waiting for memory. A dead
// letter from a replicated queue waits like any other publish.
func TestTransientDeadLettersBypassBlockedPublishes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &local{}
		t.Cleanup(l.lead(transient.NewLog(1<<20, func([]queue.ID) {}), leader.Config{}))
		e := newEdge(t, l)
		e.cfg.HomeAlive = func(leader.EdgeID) bool { return true }
		e.cfg.Locate = func(queue.ID) (Target, bool) { return Target{Home: "self", Epoch: 1}, true }
		publish := func(m queue.Message, to *tally, tag uint64) {
			m.Body, m.TTL = make([]byte, 256<<10), queue.NoTTL
			must(t, e.Publish(t.Context(), []queue.ID{1}, &m, confirm.Receipt{Confirms: to, Tag: tag}))
			synctest.Wait()
		}
		clients, logged, moved := &tally{seen: map[uint64]int{}}, &tally{seen: map[uint64]int{}}, &tally{seen: map[uint64]int{}}
		for tag := range uint64(8) {
			publish(queue.Message{}, clients, tag)
		}
		publish(queue.Message{Died: true}, logged, 1)
		for tag := range uint64(3) {
			publish(queue.Message{Died: true, Moves: true, Hops: 1}, moved, tag)
		}
		if clients.count() > 4 || logged.count() != 0 {
			t.Errorf("%d client messages and %d replicated dead letters fit in a budget for four", clients.count(), logged.count())
		}
		if moved.count() != 3 {
			t.Errorf("%d of 3 dead letters out of memory were taken", moved.count())
		}
	})
}

// A dead letter carries a hop count when it moves between transient queues on different nodes. Each hop count has its own session.
func TestTransientDeadLetterHopCountIncreasesBetweenNodes(t *testing.T) {
	e := newEdge(t, &local{})
	for name, c := range map[string]struct {
		to   Target
		hops uint8
		want Target
		m    queue.Message
	}{
		"they stay":       {Target{Home: "self", Epoch: 1}, 2, Target{Home: "self", Epoch: 1, Moves: true}, queue.Message{Moves: true, Hops: 2}},
		"to another node": {Target{Home: "other", Epoch: 1}, 2, Target{Home: "other", Epoch: 1, Hops: 2}, queue.Message{Hops: 2}},
	} {
		m := queue.Message{Moves: true, Hops: c.hops}
		if on := e.onward(&c.to, &m); c.to != c.want || on.Hops != c.m.Hops || on.Moves != c.m.Moves || m.Hops != c.hops {
			t.Errorf("%s: %+v to %+v", name, on, c.to)
		}
	}
	to := Target{Home: "other", Epoch: 1}
	if on := e.onward(&to, &queue.Message{Hops: 2}); on.Hops != 0 || to.Hops != 0 {
		t.Errorf("out of a log: %+v to %+v", on, to)
	}
	seen := make(map[uint64]Target)
	for _, home := range []Target{{Home: "self", Epoch: 1, Moves: true}, {Home: "other", Epoch: 1}, {Home: "other", Epoch: 2}} {
		for hops := range uint8(queue.MaxHops + 1) {
			home.Hops = hops
			id := newSession(e, home).id.Incarnation
			if other, twice := seen[id]; twice {
				t.Errorf("%+v and %+v publish in one session", home, other)
			}
			seen[id] = home
		}
	}
}
