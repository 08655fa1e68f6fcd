package unreplicated

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/lineage"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
)

type store struct{ pair.State }

func (s *store) Current(context.Context) (pair.State, error) { return s.State, nil }

type response struct{ bytes.Buffer }

func (*response) Flush() error { return nil }

// world is a fenced cluster and its new primary, whose queue IDs are higher by 10.
type world struct {
	removed map[uint64]uint64 // the epochs of the removed groups that were recovered

	fenced, primary store
	groupErr        error
	lostBytes       int
	moves           uint64 // the ended moves of the primary's queue 11
	pendingMoves    int    // each hides queue 11 from one reading of the positions

	// The state of the primary.
	more      []round.QueuePosition // in every group
	undefined queue.ID
	feeder    queue.ID
	epochs    map[uint64]uint64
	metaEpoch uint64
	last      map[uint64]uint64 // the last index of each group
	status    round.GroupStatus
}

func newWorld() *world {
	promotion := pair.Promotion{Forced: true, FromStandby: true, RecoveryPoint: time.UnixMilli(5000)}
	return &world{
		epochs:  map[uint64]uint64{1: 0, 2: 0, 3: 0},
		fenced:  store{pair.State{ID: "p", Role: pair.Fenced, Generation: 2, Shift: -10}},
		primary: store{pair.State{ID: "p", Role: pair.Primary, Generation: 2, Shift: 10, Promotion: promotion}},
	}
}

func (w *world) PromotedPositions(_ context.Context, group uint64) ([]round.QueuePosition, error) {
	if group == 1 && w.pendingMoves > 0 {
		w.moves, w.pendingMoves = w.moves+1, w.pendingMoves-1
		return nil, nil
	}
	return append([]round.QueuePosition{
		{Queue: queue.ID(group), Position: queue.Position{Next: 99}},
		{Queue: queue.ID(10 + group), Position: queue.Position{Next: group, Scheduled: 7, DeadLetter: 8}},
	}, w.more...), w.groupErr
}

func (w *world) Call(ctx context.Context, _ pair.Peer, _ string, request []byte) (io.ReadCloser, error) {
	var out response
	server := Server{Store: &w.primary, Groups: w, Meta: w, RecoveryEpochs: func() map[uint64]uint64 { return maps.Clone(w.epochs) }}
	server.Unlisted = func() (map[uint64]uint64, []uint64) { return maps.Collect(maps.All(w.removed)), nil }
	server.Moves = func(context.Context) (map[queue.ID]uint64, error) { return map[queue.ID]uint64{11: w.moves}, nil }
	server.Feeders = func([]round.QueuePosition) map[queue.ID]bool { return map[queue.ID]bool{w.feeder: true} }
	server.LostRetained = func(context.Context, lineage.Point) (lineage.Point, bool, error) {
		return lineage.Point{}, w.status.LostRetained > 0, nil
	}
	server.Defined = func(id queue.ID) bool { return id != w.undefined }
	if err := server.Serve(ctx, bytes.NewReader(request), &out); err != nil {
		return nil, err
	}
	out.Truncate(out.Len() - w.lostBytes)
	return io.NopCloser(&out), nil
}

func TestPositionsHaveTheFencedClustersIDs(t *testing.T) {
	w := newWorld()
	got, err := Ask(t.Context(), &w.fenced, w, []queue.ID{1, 3, 4})
	want := Copied{Fenced: w.fenced.State, RecoveryPoint: time.UnixMilli(5000), Positions: map[queue.ID]queue.Position{
		1: {Next: 1, Scheduled: 7, DeadLetter: 8}, 3: {Next: 3, Scheduled: 7, DeadLetter: 8},
	}}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
}

func TestOnlyPositionsThatTheNewPrimaryCanVouchForCount(t *testing.T) {
	w := newWorld()
	w.undefined, w.more = 12, []round.QueuePosition{{Queue: 11}, {Queue: 13, Position: queue.Position{Next: 9, Scheduled: 2, DeadLetter: 9}}}
	got, err := Ask(t.Context(), &w.fenced, w, []queue.ID{1, 2, 3})
	if want := (map[queue.ID]queue.Position{3: {Next: 3, Scheduled: 2, DeadLetter: 8}}); err != nil || !reflect.DeepEqual(got.Positions, want) {
		t.Errorf("got %+v, %v; want %+v", got.Positions, err, want)
	}
}

func TestAQueueThatFeedsALostOneHasNoPosition(t *testing.T) {
	w := newWorld()
	w.feeder = 12
	if got, err := Ask(t.Context(), &w.fenced, w, []queue.ID{2, 3}); err != nil || len(got.Positions) != 1 || got.Positions[3].Next != 3 {
		t.Errorf("got %+v, %v; want only the position of queue 3", got.Positions, err)
	}
}

func TestRetainedMessagesAreSelectedByIndexOnlyIfBothClustersAreIntact(t *testing.T) {
	byTime := time.UnixMilli(5000).Add(-time.Minute)
	for name, c := range map[string]struct {
		change func(*world)
		last   uint64 // of the fenced cluster's log
		index  uint64
		stored time.Time
	}{
		"intact":                    {func(*world) {}, 5, 4, time.Time{}},
		"the new primary has lost":  {func(w *world) { w.status.LostRetained = 1 }, 5, 0, time.Time{}},
		"the old primary went back": {func(*world) {}, 3, 0, byTime},
		"release 0.5.0":             {func(w *world) { w.lostBytes = len(`{"index":4}` + "\n") }, 5, 0, byTime},
	} {
		w := newWorld()
		w.primary.Promotion.History, w.primary.Promotion.RetainedIndex = map[uint64]lineage.Point{1: {Index: 5}}, 4
		c.change(w)
		got, err := Ask(t.Context(), &w.fenced, w, nil)
		err = errors.Join(err, got.LimitIfDiverged(t.Context(), &electingGroups{last: c.last}, nil, []uint64{1}, false))
		if index, stored := got.Retained(); err != nil || index != c.index || !stored.Equal(c.stored) {
			t.Errorf("%s: got the index %d and the time %v, %v", name, index, stored, err)
		}
	}
}

func TestPositionsIncludeAQueueThatMovesWhileTheyAreRead(t *testing.T) {
	w := newWorld()
	w.pendingMoves = maxReadings - 1
	if got, err := Ask(t.Context(), &w.fenced, w, []queue.ID{1}); err != nil || len(got.Positions) != 1 {
		t.Errorf("got %+v, %v; want the position of queue 1", got.Positions, err)
	}
	w.pendingMoves = maxReadings
	if _, err := Ask(t.Context(), &w.fenced, w, []queue.ID{1}); !errors.Is(err, errMoving) {
		t.Errorf("got %v, want %v", err, errMoving)
	}
}

func TestPositionsAreLimitedToTheSharedHistory(t *testing.T) {
	w := newWorld()
	w.primary.Promotion.History = map[uint64]lineage.Point{1: {Term: 1, Began: 2, Index: 3}, 2: {}}
	got, err := Ask(t.Context(), &w.fenced, w, []queue.ID{1, 2, 3})
	before := got.Origin(nil)
	err = errors.Join(err, got.LimitToSharedHistory(t.Context(), func(_ context.Context, group uint64, copied lineage.Point) ([]round.QueuePosition, error) {
		return []round.QueuePosition{{Queue: queue.ID(group), Position: queue.Position{Next: 2, Scheduled: copied.Index, DeadLetter: 9}}}, nil
	}, []uint64{1, 2, 3}))
	want := map[queue.ID]queue.Position{
		1: {Next: 1, Scheduled: 3, DeadLetter: 8}, 2: {Next: 2, Scheduled: 7, DeadLetter: 8}, 3: {Next: 2, DeadLetter: 8},
	}
	if err != nil || !reflect.DeepEqual(got.Positions, want) || got.Origin(nil) == before {
		t.Errorf("got %+v, %v", got, err)
	}
	w.lostBytes = 5
	if _, err := Ask(t.Context(), &w.fenced, w, []queue.ID{1}); err == nil {
		t.Error("a history that is cut off was accepted")
	}
}

func TestUnknownPositionsAreAnErrorThatRecommendsAFullBackup(t *testing.T) {
	for _, c := range []struct {
		want   string
		change func(*world)
	}{
		{"not fenced", func(w *world) { w.fenced.Role = pair.Primary }},
		{"no leader", func(w *world) { w.groupErr = errors.New("no leader") }},
		{"EOF", func(w *world) { w.lostBytes = 32 }},
	} {
		w := newWorld()
		c.change(w)
		_, err := Ask(t.Context(), &w.fenced, w, []queue.ID{1})
		if err == nil || !strings.Contains(err.Error(), c.want) || !strings.Contains(err.Error(), fullBackup) {
			t.Errorf("got %v, want %q", err, c.want)
		}
	}
}

func TestAPrimaryWithoutValidPositionsReturnsNone(t *testing.T) {
	for name, change := range map[string]func(*pair.State){
		"another pair":       func(s *pair.State) { s.ID = "other" },
		"a later generation": func(s *pair.State) { s.Generation = 4 },
		"a standby":          func(s *pair.State) { s.Role = pair.Standby },
		"not forced":         func(s *pair.State) { s.Promotion.Forced = false },
		"was fenced":         func(s *pair.State) { s.Promotion.FromStandby = false },
		"frozen since":       func(s *pair.State) { _ = s.Forget(); s.Epoch++ },
	} {
		w := newWorld()
		change(&w.primary.State)
		if got, err := Ask(t.Context(), &w.fenced, w, []queue.ID{1}); err != nil || len(got.Positions) > 0 || !got.RecoveryPoint.IsZero() {
			t.Errorf("%s: got %+v, %v", name, got, err)
		}
	}
}

func TestPositionsOutliveThePair(t *testing.T) {
	w := newWorld()
	if err := w.primary.Forget(); err != nil {
		t.Fatal(err)
	}
	if got, err := Ask(t.Context(), &w.fenced, w, []queue.ID{3}); err != nil || got.Positions[3].Next != 3 {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestAReopenedPrimarysPositionsCountOnlyAfterACompletedSwitchover(t *testing.T) {
	for forced, want := range map[bool]int{false: 1, true: 0} {
		w := newWorld()
		w.primary.Promotion.FromStandby = false
		w.fenced.Promotion = pair.Promotion{At: time.UnixMilli(6000), FromStandby: true, Forced: forced}
		if got, err := Ask(t.Context(), &w.fenced, w, []queue.ID{1}); err != nil || len(got.Positions) != want {
			t.Errorf("forced: %t: got %+v, %v", forced, got, err)
		}
	}
}

func TestTheBackupIDChangesOnlyWithTheMessages(t *testing.T) {
	id := func(change func(*Copied), recoveryEpochs map[uint64]uint64) [16]byte {
		c := Copied{Fenced: newWorld().fenced.State, RecoveryPoint: time.UnixMilli(5000)}
		change(&c)
		return c.Origin(recoveryEpochs).BackupID
	}
	first := id(func(*Copied) {}, nil)
	if id(func(c *Copied) { c.Fenced.Version++ }, map[uint64]uint64{4: 0}) != first {
		t.Error("an unrelated write or a new queue group changed the ID")
	}
	for name, other := range map[string][16]byte{
		"another pair":      id(func(c *Copied) { c.Fenced.ID = "q" }, nil),
		"another fencing":   id(func(c *Copied) { c.Fenced.Epoch += 2 }, nil),
		"no positions":      id(func(c *Copied) { c.RecoveryPoint = time.Time{} }, nil),
		"a forced recovery": id(func(*Copied) {}, map[uint64]uint64{4: 1}),
	} {
		if other == first {
			t.Errorf("%s has the same ID", name)
		}
	}
}

func TestABackupWaitsUntilItsGroupsHaveFrozen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, frozenAt := Copied{Fenced: pair.State{Epoch: 3}}, time.Now().Add(20*time.Second)
		status := func(context.Context, uint64, uint64) (s round.GroupStatus, err error) {
			if s.Frozen, s.Epoch = true, 1; !time.Now().Before(frozenAt) {
				s.Epoch = 3
			}
			return s, nil
		}
		if err := c.AwaitFrozen(t.Context(), status, []uint64{7}); err == nil || !strings.Contains(err.Error(), "group 7 has not frozen") {
			t.Errorf("got %v", err)
		}
		if err := c.AwaitFrozen(t.Context(), status, []uint64{7}); err != nil || time.Now().Before(frozenAt) {
			t.Errorf("got %v at %v", err, time.Now())
		}
	})
}

func FuzzPositions(f *testing.F) {
	f.Add([]byte(`{"pair":"p","generation":2}`))
	f.Add(append([]byte{8: 1, 16: 1}, make([]byte, 31)...))
	f.Fuzz(func(t *testing.T, data []byte) {
		if copied, _ := decode(bytes.NewReader(data), []queue.ID{1}); len(copied.Positions) > 1 {
			t.Errorf("kept %d positions for one queue", len(copied.Positions))
		}
		_, err := newWorld().Call(t.Context(), pair.Peer{}, standby.CallPositions, data)
		if err != nil && !errors.Is(err, standby.ErrInvalid) && !errors.Is(err, standby.ErrConflict) {
			t.Errorf("the request failed with %v", err)
		}
	})
}

// The cluster may since have chosen another group for its retained messages, in whose log the index means nothing.
func TestTheRetainedIndexIsDistrustedIfTheMetaGroupHasGoneBack(t *testing.T) {
	for last, want := range map[uint64]uint64{5: 4, 3: 0} {
		c := Copied{history: map[uint64]lineage.Point{0: {Index: 5}}, retained: retainedCopy{Index: 4}}
		c.ExcuseEmptyGroups(&world{last: map[uint64]uint64{0: last}}, func(uint64) bool { return false })
		if index, _ := c.Retained(); index != want {
			t.Errorf("the meta group's log ends at %d: got the index %d, want %d", last, index, want)
		}
	}
}
