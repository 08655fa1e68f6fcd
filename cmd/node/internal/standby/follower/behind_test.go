package follower_test

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
)

// withEmptyGroup runs a test on a pair that has a recovery point, and whose primary also has the empty group 3.
func withEmptyGroup(t *testing.T, level uint64, test func(*world)) {
	run(t, func(w *world) {
		w.set(func() { w.primaryLevel, w.standbyLevel, w.primaryEpochs[3] = level, level, 0 })
		w.sleep(2500 * time.Millisecond)
		test(w)
	})
}

func (w *world) behind() pair.Behind { return w.standby.Get().Progress.Behind }

func TestADeletedQueueOutlastsAnElectionInAnEmptyGroup(t *testing.T) {
	for _, level := range []uint64{6, 7} {
		withEmptyGroup(t, level, func(w *world) {
			w.set(func() { w.deleted, w.unnumbered, w.deadLettering = true, true, []queue.ID{4} })
			steps := w.sleep(3 * time.Second) // these rounds must not make the source forget the queue
			w.set(func() { w.silent, w.deadLettering = 3, nil })
			w.primary.change(func(s *pair.State) {
				s.Role, s.Switchover, s.Frozen, s.Epoch = pair.Fenced, pair.Switchover{Attempt: 3, Active: true}, true, 7
			})
			if steps += w.sleep(25 * time.Second); strings.Contains(steps, "delete") || w.standby.Get().Progress.Final != 0 {
				t.Errorf("level %d: final attempt %d after %s", level, w.standby.Get().Progress.Final, steps)
			}
			if steps = w.sleep(10 * time.Second); !strings.Contains(steps, "delete") || w.standby.Get().Progress.Final != 3 {
				t.Errorf("level %d: a dead group still holds up the standby: %s", level, steps)
			}
		})
	}
}

func TestASilentEmptyGroupDelaysNothingAfterADeletionIsCopied(t *testing.T) {
	withEmptyGroup(t, 6, func(w *world) {
		w.set(func() { w.deleted, w.unnumbered = true, true })
		w.sleep(3 * time.Second)
		w.set(func() { w.silent = 3 })
		w.sleep(20 * time.Second)
		w.expectBoth(standby.Following, "")
	})
}

func TestEveryQueueThatARecoveryMayHaveAffectedIsHeld(t *testing.T) {
	const renumbered = 1<<44 + 1
	scheduled := map[uint64]queue.Position{2: {Scheduled: 1}}
	for name, steps := range map[string][]func(*world){
		"moved to a silent group":  {func(w *world) { w.primaryEpochs[3], w.silent = 1, 2 }},
		"moved before it had data": {func(w *world) { w.primaryEpochs[3], w.primaryNext = 1, renumbered }},
		"moved out of a group that was then removed": {
			func(w *world) { w.copies, w.primaryNext, w.silent = scheduled, renumbered, 2 },
			func(w *world) { delete(w.primaryEpochs, 3) },
			func(w *world) { w.silent = 0 },
		},
		"declared since the last round": {
			func(w *world) { w.deleted, w.unnumbered = true, true },
			func(*world) {},
			func(w *world) { w.deleted, w.primaryEpochs[2] = false, 1 },
		},
	} {
		withEmptyGroup(t, 7, func(w *world) {
			for _, step := range steps {
				w.set(func() { step(w) })
				w.sleep(time.Second)
			}
			if held := w.behind().Held; !slices.Equal(held, []uint64{2}) {
				t.Errorf("%s: the held queues are %v, want [2]", name, held)
			}
		})
	}
}

func TestBelowLevel7TheRecoveryOfANewGroupStopsTheStandby(t *testing.T) {
	withEmptyGroup(t, 6, func(w *world) {
		w.set(func() { w.primaryEpochs[4] = 1 })
		if steps := w.sleep(3 * time.Second); !w.standby.Get().Progress.Stopped || strings.Contains(steps, "remove") {
			t.Errorf("progress %+v after %s", w.standby.Get().Progress, steps)
		}
	})
}

func TestTheRemovalOfAGroupHoldsNoUnavailableQueue(t *testing.T) {
	withEmptyGroup(t, 7, func(w *world) {
		w.set(func() { w.silent = 2; delete(w.primaryEpochs, 3) })
		w.sleep(time.Minute)
		w.set(func() { w.silent = 0 })
		w.sleep(5 * time.Second)
		w.expectBoth(standby.Following, "")
	})
}

func TestAHeldCopyIsReleasedOnlyAfterAWholeRoundWithAllGroups(t *testing.T) {
	withEmptyGroup(t, 7, func(w *world) {
		w.set(func() { w.primaryEpochs[1]++ })
		steps := w.sleep(time.Second)
		w.set(func() { w.silent = 2 })
		if steps += w.sleep(time.Minute); strings.Contains(steps, "propose") {
			t.Error("the follower has tried to discard a copy that an unavailable queue may feed")
		}
		w.set(func() { w.silent = 0 })
		if steps = w.sleep(3 * time.Second); !strings.Contains(steps, "propose") {
			t.Errorf("the follower has not tried to discard the copy: %s", steps)
		}
	})
}

func TestTheRecoveryPointIsGivenUpBeforeACopyIsDiscarded(t *testing.T) {
	withEmptyGroup(t, 7, func(w *world) {
		w.set(func() { w.primaryEpochs[1]++ })
		w.sleep(time.Second)
		w.standby.change(func(s *pair.State) { s.Recopy = s.Progress.Behind.HeldAt })
		if steps := w.sleep(time.Second); !strings.Contains(steps, "propose") || !w.standby.Get().Progress.GivenUp {
			t.Errorf("progress %+v after a write with an unknown outcome: %s", w.standby.Get().Progress, steps)
		}
	})
}

func TestEachGroupInUseIsMarkedAsACopyOnce(t *testing.T) {
	for level, want := range map[uint64]map[uint64]int{6: nil, 7: {1: 1, 2: 1}} {
		withEmptyGroup(t, level, func(w *world) {
			w.sleep(5 * time.Second)
			w.set(func() {
				if !maps.Equal(w.marks, want) {
					t.Errorf("level %d: the marks are %v, want %v", level, w.marks, want)
				}
			})
		})
	}
}
