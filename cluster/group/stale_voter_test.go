package group

import (
	"testing"
	"time"
)

// discard removes a replica from its group, and waits until its data is deleted.
func discard(t *testing.T, p *process) {
	t.Helper()
	await(t, "an empty disk", time.Minute, func() bool {
		must(t, p.host.Discard(theGroup))
		empty, err := p.host.empty(theGroup)
		return empty && err == nil && p.reopened() == nil
	})
}

// moveWithout stops a follower, and moves the two other replicas to new nodes. The group then stores 20 messages.
func moveWithout(t *testing.T, w *world) (stale *process, former, current []*process) {
	ps, l := w.startWithQueue()
	awaitEqual(t, ps)
	stale = without(ps, l)[0]
	stale.kill()
	former, current = without(ps, stale), []*process{w.start("d@1"), w.start("e@1")}
	w.replicas = []string{stale.id, current[0].id, current[1].id}
	reconcile(t, append(former[:2:2], current...), w.replicas...)
	for i := uint64(1); i <= 20; i++ {
		mustPropose(t, awaitLeading(t, current), numbered(i))
	}
	awaitEqual(t, current)
	return stale, former, current
}

// The configuration of a replica that was down still lists the former voters. One of them has deleted its log, and is assigned again.
func TestAnErasedReplicaElectsNoStaleCandidate(t *testing.T) {
	for name, recorded := range map[string]bool{"erased by this release": true, "erased by an earlier release": false} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				w := newWorld(t)
				stale, former, current := moveWithout(t, w)
				discard(t, former[0])
				if !recorded {
					must(t, w.disks[former[0].id].stable.SetUint64([]byte("ErasedTerm"), 0))
					must(t, w.disks[former[0].id].stable.SetUint64([]byte("ErasedIndex"), 0))
				}
				for _, p := range append(current, former[1]) {
					p.kill()
				}
				must(t, former[0].host.Ensure(theGroup, nil))
				stale = w.start(stale.id)
				time.Sleep(time.Minute)
				if stale.leads.Load() > 0 {
					t.Fatal("the group serves without its messages")
				}
			})
		})
	}
}

// The other running voter was added while this one was down, so this one's configuration does not list it.
func TestAStaleVoterElectsAMemberThatItDoesNotKnow(t *testing.T) {
	bubble(t, func(t *testing.T) {
		w := newWorld(t)
		stale, former, current := moveWithout(t, w)
		for _, p := range append(former, current[1]) {
			p.kill()
		}
		time.Sleep(10 * time.Second)
		ps := []*process{w.start(stale.id), current[0]}
		awaitLeading(t, ps)
		awaitEqual(t, ps)
		if got := bodies(t, ps[0]); len(got) != 20 {
			t.Errorf("the group has %d messages of 20", len(got))
		}
	})
}
