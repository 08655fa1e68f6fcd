package unreplicated

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/lineage"
	"github.com/warrenmq/warren/internal/standby/pair"
)

func (w *world) RecoveryEpoch() uint64 { return w.metaEpoch }

func (w *world) Lineage(earlier lineage.Point) (lineage.Point, bool) {
	return lineage.Point{Index: w.last[0]}, earlier.Index <= w.last[0]
}

func (w *world) Start(_ context.Context, group, _ uint64) (round.Capture, error) {
	return capture{status: w.status, last: w.last[group]}, w.groupErr
}

type capture struct {
	round.Capture
	status round.GroupStatus
	last   uint64
}

func (c capture) Started() round.GroupStatus { return c.status }
func (capture) Close()                       {}

func (c capture) Cut(_ context.Context, copied lineage.Point) (round.Cut, error) {
	return round.Cut{OtherHistory: copied.Index > c.last}, nil
}

// newReopenedWorld returns a cluster that was fenced as a standby, and its primary, which has since created group 3.
func newReopenedWorld() *world {
	w := newWorld()
	w.primary.Promotion.FromStandby, w.last = false, map[uint64]uint64{0: 6, 1: 6, 2: 6}
	w.fenced.Promotion = pair.Promotion{FromStandby: true}
	w.fenced.Progress = pair.Progress{
		RecoveryEpochs: map[uint64]uint64{0: 0, 1: 0, 2: 0}, History: map[uint64]lineage.Point{0: {Index: 5}, 1: {Index: 5}, 2: {Index: 5}},
	}
	return w
}

func TestAStandbyHasNothingToSaveOnlyIfItsPrimaryHasLostNothing(t *testing.T) {
	for name, change := range map[string]func(*world){
		"intact":                   func(*world) {},
		"a recovered queue group":  func(w *world) { w.epochs[2]++ },
		"a recovered new group":    func(w *world) { w.epochs[3]++ },
		"a recovered, removed one": func(w *world) { w.removed = map[uint64]uint64{4: 1} },
		"a recovered meta group":   func(w *world) { w.metaEpoch++ },
		"a missing group":          func(w *world) { delete(w.epochs, 2) },
		"an earlier queue group":   func(w *world) { w.last[1] = 4 },
		"an earlier meta group":    func(w *world) { w.last[0] = 4 },
		"lost messages":            func(w *world) { w.status.LostQueues = 1 },
		"lost retained messages":   func(w *world) { w.status.LostRetained = 1 },
		"a primary below level 6":  func(w *world) { w.fenced.Progress.History = nil },
		"a promoted standby":       func(w *world) { w.primary.Promotion.FromStandby = true },
		"a fenced, promoted one":   func(w *world) { w.primary.Promotion.RecoveryPoint = time.Time{} },
		"a forgotten pair": func(w *world) {
			w.primary.State = pair.State{Forgotten: pair.Forgotten{ID: "p", Generation: 2, Promotion: w.primary.Promotion}}
		},
		"a primary of another one": func(w *world) { w.primary.ID = "other" },
	} {
		w := newReopenedWorld()
		change(w)
		got, err := Ask(t.Context(), &w.fenced, w, []queue.ID{1})
		if err != nil || got.Origin(nil).NothingToSave != (name == "intact") || len(got.Positions) > 0 || !got.RecoveryPoint.IsZero() {
			t.Errorf("%s: got %+v, %v", name, got, err)
		}
	}
	w := newReopenedWorld()
	w.groupErr = errors.New("no leader")
	if _, err := Ask(t.Context(), &w.fenced, w, nil); !errors.Is(err, w.groupErr) {
		t.Errorf("with a group that cannot be reached: %v", err)
	}
}
