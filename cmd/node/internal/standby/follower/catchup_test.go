package follower_test

import (
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/standby"
)

// following runs a test on a pair at level 6 that has a recovery point.
func following(t *testing.T, test func(*world)) {
	run(t, func(w *world) {
		w.set(func() { w.primaryLevel, w.standbyLevel = 6, 6 })
		w.sleep(1500 * time.Millisecond)
		test(w)
	})
}

func TestGroupsShareEachRound(t *testing.T) {
	following(t, func(w *world) {
		for large := range queue.ID(2) {
			w.set(func() { w.backlog = map[queue.ID]int{1 + large: 5} })
			steps := w.sleep(time.Second)
			small := []string{"add 2", "add 1"}[large]
			if _, after, _ := strings.Cut(steps, small); !strings.HasPrefix(after, ", add") || !strings.Contains(after, "remove") {
				t.Errorf("the small backlog has waited for the large one: %s", steps)
			}
		}
	})
}

func TestAnotherHistoryInAnyGroupStopsTheStandbyBeforeAnyWrite(t *testing.T) {
	for group := range uint64(3) {
		following(t, func(w *world) {
			before := w.standby.Get().Progress.History
			w.set(func() { w.otherHistory = map[uint64]bool{group: true} })
			steps, p := w.sleep(10*time.Second), w.standby.Get().Progress
			if !p.Stopped || !strings.Contains(p.Error, "earlier copy") || strings.Contains(steps, "commit") || p.History[1] != before[1] {
				t.Errorf("group %d: %+v after the steps %s", group, p, steps)
			}
			if !w.primary.Get().Progress.Stopped {
				t.Error("the primary does not know that the standby has stopped")
			}
		})
	}
}

func TestAPrimaryThatReturnsAtAnEarlierLevelStopsTheStandby(t *testing.T) {
	following(t, func(w *world) {
		w.set(func() { w.primaryLevel = 5 })
		if steps := w.sleep(time.Second); !w.standby.Get().Progress.Stopped || strings.Contains(steps, "commit") {
			t.Errorf("the steps are %s", steps)
		}
	})
}

func TestTheHistoryIsStoredBeforeTheDataThatItCovers(t *testing.T) {
	following(t, func(w *world) {
		before := w.standby.Get().Progress
		w.set(func() { w.noSpace = true })
		w.sleep(time.Second)
		if p := w.standby.Get().Progress; p.History[1].Index <= before.History[1].Index || !p.Point.Equal(before.Point) {
			t.Errorf("a round that broke off has left %+v", p)
		}
	})
}

func TestALossOfRetainedMessagesIsNotCopied(t *testing.T) {
	following(t, func(w *world) {
		w.set(func() { w.loseInRound = true })
		steps, p := w.sleep(10*time.Second), w.standby.Get().Progress
		if !p.Stopped || !strings.Contains(p.Error, "retained") || strings.Contains(steps, "apply part") {
			t.Errorf("%+v after the steps %s", p, steps)
		}
	})
}

const mib = 1 << 20

// turnOver gives the standby a disk alarm, in a catch-up that replaces 100 MiB in each group.
func (w *world) turnOver() {
	w.set(func() { w.noSpace, w.standbyBytes, w.primaryBytes, w.lackingBytes = true, 100*mib, 100*mib, 100*mib })
}

// await sleeps until a step has happened, and returns the steps up to then.
func (w *world) await(step string) (steps string) {
	for range 10_000 {
		if steps += w.sleep(10*time.Millisecond) + ", "; strings.Contains(steps, step) {
			return steps
		}
	}
	w.t.Fatalf("the step %q has not happened", step)
	return ""
}

func TestAFullStandbyTrimsItsStreamsFirstAndSaysSo(t *testing.T) {
	following(t, func(w *world) {
		w.turnOver()
		steps := w.await("trim streams")
		w.set(func() { w.standbyBytes, w.primaryBytes, w.lackingBytes = 10*mib, 100*mib, 100*mib })
		steps += w.sleep(10 * time.Second)
		if strings.Contains(steps, "remove") || !w.standby.Get().Progress.GivenUp || !w.primary.Get().Progress.GivenUp {
			t.Fatalf("%+v after the steps %s", w.standby.Get().Progress, steps)
		}
		w.set(func() { w.noSpace = false })
		if steps := w.sleep(10 * time.Second); w.standby.Get().Progress.GivenUp || w.primary.Get().Progress.GivenUp || strings.Contains(steps, "early") {
			t.Errorf("%+v after the steps %s", w.standby.Get().Progress, steps)
		}
	})
}

func TestAFullStandbyRemovesEverythingIfTrimmingIsNotEnough(t *testing.T) {
	following(t, func(w *world) {
		w.turnOver()
		w.await("trim streams")
		if steps := w.await("remove early"); !strings.Contains(steps, "import and delete") || strings.Contains(steps, "commit part") {
			t.Errorf("the steps are %s", steps)
		}
	})
}

func TestAFullStandbyKeepsItsRecoveryPointIfThePrimaryWouldNotFit(t *testing.T) {
	for name, change := range map[string]func(*world){
		"the primary has grown":           func(w *world) { w.primaryBytes, w.lackingBytes = 1000*mib, 1000*mib },
		"the primary has removed nothing": func(w *world) { w.primaryBytes = 200 * mib },
		"other files fill the disk":       func(w *world) { w.shortage = 1000 * mib },
		"the removed messages are offloaded": func(w *world) {
			w.primaryBytes, w.lackingBytes = 100*mib, 10*mib
			w.tiered = tieredBytes{primary: 100 * mib, standby: 100 * mib, lacking: 10 * mib, offloaded: 50 * mib}
		},
	} {
		following(t, func(w *world) {
			w.turnOver()
			w.set(func() { change(w) })
			steps, p := w.sleep(time.Minute), w.standby.Get().Progress
			if p.GivenUp || !strings.Contains(p.Error, "disk alarm") || strings.Contains(steps, "trim") || strings.Contains(steps, "remove") {
				t.Errorf("%s: %+v after the steps %s", name, p, steps)
			}
		})
	}
}

func TestAStandbyRemovesEarlyIfThatMakesRoom(t *testing.T) {
	for name, change := range map[string]func(*world){
		"a memory alarm": func(w *world) { w.noSpace, w.noMemory = false, true },
		"a fanout that fits because it is stored once": func(w *world) {
			w.primaryBytes, w.lackingBytes, w.sharedBytes = 1200*mib, 1200*mib, 1100*mib
		},
		"a queue beside an unchanged tiered stream": func(w *world) {
			w.primaryBytes, w.standbyBytes = 1100*mib, 1100*mib
			w.tiered = tieredBytes{primary: 1000 * mib, standby: 1000 * mib, offloaded: 900 * mib}
		},
	} {
		following(t, func(w *world) {
			w.turnOver()
			w.set(func() { change(w) })
			if steps := w.sleep(time.Minute); !strings.Contains(steps, "remove early") || !w.standby.Get().Progress.GivenUp {
				t.Errorf("%s: %+v after the steps %.500s", name, w.standby.Get().Progress, steps)
			}
		})
	}
}

func TestAMemoryAlarmKeepsTheRecoveryPointIfThePrimaryHasMoreToIndex(t *testing.T) {
	following(t, func(w *world) {
		w.set(func() {
			w.noMemory, w.standbyBytes, w.primaryBytes, w.lackingBytes, w.sharedBytes = true, 100*mib, 1200*mib, 1200*mib, 1100*mib
		})
		w.sleep(time.Minute)
		if p := w.standby.Get().Progress; p.GivenUp || !strings.Contains(p.Error, "memory alarm") {
			t.Errorf("the progress is %+v", p)
		}
	})
}

func TestARiskyChangeOfDefinitionsGivesUpTheRecoveryPointForItsRound(t *testing.T) {
	following(t, func(w *world) {
		w.set(func() { w.risky, w.noSpace = true, true }) // the next epoch imports the definitions again
		if w.await("import"); !w.standby.Get().Progress.GivenUp {
			t.Errorf("the progress is %+v", w.standby.Get().Progress)
		}
		w.set(func() { w.noSpace = false })
		if w.sleep(10 * time.Second); w.standby.Get().Progress.GivenUp {
			t.Errorf("the progress is %+v", w.standby.Get().Progress)
		}
	})
}

func TestAnEmptyGroupMayBeRecoveredOrRemoved(t *testing.T) {
	run(t, func(w *world) {
		w.set(func() { w.primaryLevel, w.standbyLevel, w.primaryEpochs[3] = 7, 7, 0 })
		w.sleep(1500 * time.Millisecond)
		w.set(func() { w.primaryEpochs[3]++ })
		w.sleep(time.Minute)
		w.expectBoth(standby.Following, "")
		w.set(func() { delete(w.primaryEpochs, 3) })
		w.sleep(time.Minute)
		w.expectBoth(standby.Following, "")
	})
}
