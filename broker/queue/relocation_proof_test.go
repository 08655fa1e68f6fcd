package queue

import (
	"math"
	"testing"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/lineage"
)

// prove sends a step with the proof of one group to another.
func (m *testMove) prove(step RelocationStep, from, to *siteGroup) Status {
	to.reload()
	return to.do(Relocate{Queue: m.id, Number: m.number, Step: step, Proof: from.state.Proof(m.id)})[0].Status
}

func TestOnlyACompleteCopyOfTheSameHoldVouchesForTheSource(t *testing.T) {
	m, other := newTestMoveAt(t, level.Seventh), newTestMoveAt(t, level.Seventh)
	m.round(math.MaxUint64)
	m.must(m.from, Hold)
	if got := m.prove(Vouch, m.from, m.to); got != Stale {
		t.Errorf("a copy without the last round is %v", got)
	}
	m.round(math.MaxUint64)
	if got := m.prove(Vouch, m.from, m.to); got != Applied {
		t.Errorf("the complete copy is %v", got)
	}
	*other.from.now = m.from.now.Add(1e9) // a restored source, with the same numbers for its move and its messages
	other.must(other.from, Hold)
	if got := m.prove(Vouch, other.from, m.to); got != Stale {
		t.Errorf("the copy of another hold is %v", got)
	}
}

// The source may leave before the queue arrives.
func TestOnlyACompleteCopyCountsTowardStorageQuotas(t *testing.T) {
	m := newTestMoveAt(t, level.Seventh)
	m.round(math.MaxUint64)
	if got := m.to.state.Usage().VHosts; len(got) > 0 {
		t.Errorf("a copy without the last round uses %v", got)
	}
	m.must(m.from, Hold)
	m.round(math.MaxUint64)
	if got := m.to.state.Usage().VHosts["/"]; got != 30 {
		t.Errorf("the complete copy uses %d bytes, want 30", got)
	}
}

func TestTheProofOfAHoldFollowsTheQueueThroughLaterMoves(t *testing.T) {
	m := newTestMoveAt(t, level.Seventh)
	m.must(m.from, Hold)
	first := m.from.state.Proof(m.id).Hold
	for moves := 1; moves <= lineage.MaxHolds+1; moves++ {
		m.finish()
		if r, _ := restored(t, m.to.state).Relocation(m.id); r.Passed(first) != (moves <= lineage.MaxHolds) {
			t.Fatalf("after %d moves, Passed is %v", moves, r.Passed(first))
		}
		m.from, m.to, m.number = m.to, m.from, m.number+1
		m.open()
	}
}

func TestNoStepDropsMessagesWithoutAProof(t *testing.T) {
	m := newTestMoveAt(t, level.Seventh)
	m.round(math.MaxUint64)
	m.number++
	if leave, yield := m.step(m.from, Leave).Status, m.prove(Yield, m.to, m.from); leave != Stale || yield != Stale {
		t.Errorf("for a queue with messages, Leave is %v and Yield is %v", leave, yield)
	}
	if got := m.step(m.to, OpenCopy).Status; got != Stale {
		t.Errorf("a later move's OpenCopy is %v for an existing copy", got)
	}
}

func TestANewLeaderRestartsTheCopyUnlessTheCopyIsAhead(t *testing.T) {
	m := newTestMoveAt(t, level.Seventh)
	m.round(math.MaxUint64)
	if got := m.prove(RestartCopy, m.from, m.to); got != Applied || m.to.state.Proof(m.id).Received != 0 {
		t.Errorf("RestartCopy is %v, and leaves %+v", got, m.to.state.Proof(m.id))
	}
	m.open()
	m.from.fill(m.id, 1, 10)
	m.round(math.MaxUint64)
	if got := m.prove(RestartCopy, newTestMoveAt(t, level.Seventh).from, m.to); got != Gap || m.to.state.Proof(m.id).Received != 4 {
		t.Errorf("for a restored source, RestartCopy is %v, and leaves %+v", got, m.to.state.Proof(m.id))
	}
}

func TestAMovedQueueHonorsOnlyThePointsOfItsOwnHistory(t *testing.T) {
	for name, c := range map[string]struct {
		level uint64
		steps func(m *testMove)
		// Whether the target honors a point of the source, and a point of a history that the source has abandoned.
		source, abandoned bool
	}{
		"a move":                   {level.Seventh, func(m *testMove) { m.open(); m.must(m.from, Hold); m.finish() }, true, false},
		"a move below level 7":     {level.Sixth, func(m *testMove) { m.open(); m.must(m.from, Hold); m.finish() }, true, true},
		"the copy is partial":      {level.Seventh, func(m *testMove) { m.open(); m.must(m.to, Arrive) }, false, false},
		"the target has no copy":   {level.Seventh, func(m *testMove) { m.must(m.to, Arrive) }, false, false},
		"the target has the queue": {level.Seventh, func(m *testMove) { m.to.do(Configure{Queue: m.id}); m.must(m.to, Arrive) }, false, false},
	} {
		source, target := twoGroups(t, Settings{Name: "q"})
		m := &testMove{from: source.groups[0], to: target, id: 1, number: 1}
		m.from.do(Level{Level: c.level})
		m.to.do(Level{Level: c.level})
		m.from.publish(m.id, Message{TTL: NoTTL})
		p := m.from.state.Lineage().Last()
		c.steps(m)
		s, other := restored(t, m.to.state), lineage.Point{Term: p.Term, Began: p.Began + 1, Index: p.Index}
		if source, abandoned := s.relocations[m.id].Honors(s.Lineage(), p, true), s.relocations[m.id].Honors(s.Lineage(), other, true); source != c.source || abandoned != c.abandoned {
			t.Errorf("%s: the target honors the source's point: %v, and an abandoned one: %v", name, source, abandoned)
		}
	}
}
