package follower_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
)

const (
	primarySteps = "start, read part, export, cut, send additions, "
	standbySteps = "add, commit, apply part, commit part, remove, commit"
)

func (w *world) expect(d time.Duration, want string) {
	w.t.Helper()
	if got := w.sleep(d); got != want {
		w.t.Errorf("steps:\n got %s\nwant %s", got, want)
	}
}

// expectBoth checks the status on both sides.
func (w *world) expectBoth(state standby.Condition, text string) {
	w.t.Helper()
	for _, s := range []*store{w.primary, w.standby} {
		got := standby.Describe(s.Get(), time.Now())
		if got.State != state || !strings.Contains(got.LastError, text) || (text == "") != (got.LastError == "") {
			w.t.Errorf("the %s is %s with error %q, want %s with %q", got.Role, got.State, got.LastError, state, text)
		}
	}
}

func TestRemovalsAreReadBeforeTheCutAndAppliedAfterAllAdditions(t *testing.T) {
	run(t, func(w *world) {
		w.standby.change(func(s *pair.State) { s.Progress.Point = time.Now() })
		w.expect(time.Second, primarySteps+"import, add, commit, apply part, commit part, import and delete, remove, commit")
		w.expect(time.Second, primarySteps+standbySteps)
		w.expectBoth(standby.Following, "")
	})
}

func TestTheSizeOfARoundIsAnnounced(t *testing.T) {
	run(t, func(w *world) {
		w.sleep(time.Second)
		w.set(func() {
			if w.roundBytes != 2 {
				t.Errorf("announced %d bytes, want 1 for each of the 2 groups", w.roundBytes)
			}
		})
	})
}

// After a switchover, this cluster's rounds name its removed groups too, and their recoveries must not count as new.
func TestThePrimaryLearnsTheEpochsOfRemovedGroups(t *testing.T) {
	run(t, func(w *world) {
		w.sleep(5 * time.Second)
		if epochs := w.primary.Get().Progress.RecoveryEpochs; epochs[9] != 1 {
			t.Errorf("recovery epochs = %v, want 1 for the removed group 9", epochs)
		}
	})
}

func TestTheFirstCopyDeletesOldQueuesAtOnce(t *testing.T) {
	run(t, func(w *world) { w.expect(time.Second, primarySteps+"import and delete, "+standbySteps) })
}

func TestAnIncompleteRoundRemovesNothingAndKeepsTheRecoveryPoint(t *testing.T) {
	for name, spoil := range map[string]func(*world){
		"out of time":                     func(w *world) { w.slowAdditions = true },
		"dead letters of a deleted queue": func(w *world) { w.deadLettering = []queue.ID{4} },
	} {
		run(t, func(w *world) {
			w.sleep(time.Second)
			point := w.standby.Get().Progress.Point
			w.set(func() { spoil(w) })
			if steps := w.sleep(100 * time.Second); !strings.Contains(steps, "add, commit") || strings.Contains(steps, "remove") {
				t.Errorf("%s: %s", name, steps)
			}
			if got := w.standby.Get().Progress.Point; !got.Equal(point) {
				t.Errorf("%s: the recovery point has moved by %v", name, got.Sub(point))
			}
			w.set(func() { w.slowAdditions, w.deadLettering = false, []queue.ID{1, 3} })
			w.sleep(time.Minute)
			w.expectBoth(standby.Following, "")
		})
	}
}

func TestOnlyAFailedWriteBeginsANewEpoch(t *testing.T) {
	for step, want := range map[string]uint64{"start": 1, "send additions": 1, "import and delete": 2, "commit": 2, "apply part": 2, "remove": 2} {
		run(t, func(w *world) {
			w.set(func() { w.failures[step] = errors.New("injected") })
			w.sleep(5 * time.Second)
			if got := w.standby.Get().Epoch; got != want {
				t.Errorf("after a failure of %q, the epoch is %d, want %d", step, got, want)
			}
			w.expectBoth(standby.Following, "")
		})
	}
}

func TestLostDataStopsTheCopy(t *testing.T) {
	for text, lose := range map[string]func(*world){
		"group 2 of the primary was recovered by force": func(w *world) { w.primaryEpochs[2]++ },
		"of the standby has lost messages":              func(w *world) { w.damaged = true },
		"no longer matches":                             func(w *world) { w.failures["send additions"] = round.ErrDiverged },
	} {
		run(t, func(w *world) {
			w.sleep(time.Second)
			w.set(func() { lose(w) })
			if steps := w.sleep(time.Minute); strings.Contains(steps, "remove") {
				t.Errorf("%s: %s", text, steps)
			}
			w.expectBoth(standby.Stopped, text)
		})
	}
}

func TestOnlyALossOfThePrimaryIsAnsweredWithAPromotion(t *testing.T) {
	for name, lose := range map[string]func(*world){
		"primary":       func(w *world) { w.primaryEpochs[2]++ },
		"standby":       func(w *world) { w.damaged = true },
		"standby queue": func(w *world) { w.failures["remove"] = round.ErrDiverged },
		"standby group": func(w *world) { w.recoveries, w.failures["send additions"] = 1, round.ErrDiverged },
	} {
		run(t, func(w *world) {
			w.set(func() { w.primaryLevel, w.standbyLevel = 6, 6 })
			w.sleep(time.Second)
			w.set(func() { lose(w) })
			w.sleep(time.Minute)
			w.expectBoth(standby.Stopped, "--overwrite")
			if advice := w.primary.Get().Progress.Error; strings.Contains(advice, "promote") != (name == "primary") {
				t.Errorf("after a loss of the %s: %s", name, advice)
			}
		})
	}
}

func (w *world) expectRevert(cause string) {
	w.t.Helper()
	if events := w.reverts.Events(); len(events) != 1 || events[0].Cause != cause {
		w.t.Errorf("got %+v, want the cause %s", events, cause)
	}
}

func TestAPrimaryThatHasGoneBackIsReported(t *testing.T) {
	run(t, func(w *world) {
		w.set(func() { w.primaryLevel, w.standbyLevel = 6, 6 })
		w.sleep(time.Second)
		w.set(func() { w.otherHistory = map[uint64]bool{2: true} })
		w.sleep(time.Minute)
		w.expectRevert("primary_went_back")
	})
}

func TestAStandbyWhoseMetaGroupHasGoneBackCopiesOn(t *testing.T) {
	run(t, func(w *world) {
		w.set(func() { w.ahead, w.stray = queue.FreezeState{Epoch: 1000, Frozen: true}, true })
		w.sleep(5 * time.Second)
		w.expectBoth(standby.Following, "")
		w.expectRevert("standby_went_back")
	})
}

func TestAStandbyThatHasForgottenItsPromotionStops(t *testing.T) {
	for _, epoch := range []uint64{1, 1000} { // the follower claims epoch 1
		run(t, func(w *world) {
			w.set(func() { w.ahead = queue.FreezeState{Epoch: epoch} })
			w.expect(time.Minute, "")
			w.expectBoth(standby.Stopped, "before a promotion")
		})
	}
}

func TestAStandbyAtALowerLevelWaitsForItsUpgrade(t *testing.T) {
	run(t, func(w *world) {
		w.set(func() { w.primaryLevel++ })
		w.expect(time.Minute, "")
		w.expectBoth(standby.Lagging, "upgrade the standby")
	})
}

func TestAnotherClusterAtThePrimarysAddressChangesNothing(t *testing.T) {
	run(t, func(w *world) {
		w.sleep(time.Second)
		w.primary.change(func(s *pair.State) { *s = pair.State{} })
		w.expect(time.Minute, "")
		if got := w.standby.Get().Progress; !strings.Contains(got.Error, "not this standby's primary") || !got.Copied() {
			t.Errorf("progress: %+v", got)
		}
	})
}

func TestTheLagGrowsOnBothSidesWhileTheLinkIsCut(t *testing.T) {
	run(t, func(w *world) {
		w.sleep(3 * time.Second)
		w.set(func() { w.cut = true })
		w.sleep(time.Minute)
		for _, s := range []pair.State{w.primary.Get(), w.standby.Get()} {
			if lag, known := s.Lag(time.Now()); !known || lag < time.Minute {
				t.Errorf("the %s reports a lag of %v", s.Role, lag)
			}
		}
		w.set(func() { w.cut = false })
		w.sleep(3 * time.Second)
		w.expectBoth(standby.Following, "")
	})
}

func TestARoundIsFinalOnlyIfEveryGroupIsFrozenInThePairsEpoch(t *testing.T) {
	run(t, func(w *world) {
		for _, c := range []struct {
			frozen      bool
			epoch, want uint64
		}{{false, 7, 0}, {true, 8, 0}, {true, 7, 3}} {
			w.primary.change(func(s *pair.State) {
				s.Role, s.Switchover, s.Frozen, s.Epoch = pair.Fenced, pair.Switchover{Attempt: 3, Active: true}, c.frozen, c.epoch
			})
			if steps := w.sleep(time.Second); w.standby.Get().Progress.Final != c.want || !strings.Contains(steps, "remove") {
				t.Errorf("%+v: final attempt %d after %s", c, w.standby.Get().Progress.Final, steps)
			}
		}
	})
}
