package unreplicated

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/lineage"
)

var errGroupDown = errors.New("no leader")

// electingGroups has no leader in group 1 until a given time.
type electingGroups struct {
	round.Groups
	until   time.Time
	last    uint64 // the last index of every group
	limited bool
}

func (g *electingGroups) Start(_ context.Context, group, _ uint64) (round.Capture, error) {
	if group == 1 && time.Now().Before(g.until) {
		return nil, errGroupDown
	}
	return capture{last: g.last}, nil
}

func (g *electingGroups) PositionsAt(context.Context, uint64, lineage.Point) ([]round.QueuePosition, error) {
	g.limited = true
	return nil, nil
}

func (g *electingGroups) Status(context.Context, uint64, uint64) (round.GroupStatus, error) {
	end := queue.Position{Next: 31}
	return round.GroupStatus{Positions: []round.QueuePosition{{Queue: 1, Position: end}, {Queue: 2, Position: end}}}, nil
}

func TestAPositionBeyondTheEndOfItsQueueIsDropped(t *testing.T) {
	copied := Copied{Positions: map[queue.ID]queue.Position{1: {Next: 31}, 2: {Next: 1<<44 | 11}}}
	before := copied.Origin(nil)
	err := copied.LimitIfDiverged(t.Context(), &electingGroups{}, []uint64{2}, []uint64{2}, false)
	if err != nil || len(copied.Positions) != 1 || copied.Positions[1].Next != 31 || copied.Origin(nil) == before {
		t.Errorf("got %+v, %v; want only the position of queue 1, and another backup ID", copied.Positions, err)
	}
}

func TestAClusterThatHasGoneBackDropsOnlyPositionsInALaterEpoch(t *testing.T) {
	copied := Copied{Positions: map[queue.ID]queue.Position{1: {Next: 40}, 2: {Next: 1<<44 | 11}}, history: map[uint64]lineage.Point{2: {Index: 5}}}
	groups := &electingGroups{last: 4}
	err := copied.LimitIfDiverged(t.Context(), groups, []uint64{2}, []uint64{2}, false)
	if err != nil || !groups.limited || len(copied.Positions) != 1 || copied.Positions[1].Next != 40 {
		t.Errorf("got %+v, %v; want only the position of queue 1", copied.Positions, err)
	}
}

func TestAGroupThatDoesNotRespondNeverDuplicatesAMovedQueue(t *testing.T) {
	for name, c := range map[string]struct {
		down           time.Duration
		last           uint64
		moved, limited bool
		err            error
	}{
		"intact":                      {0, 5, true, false, nil},
		"an election":                 {3 * time.Second, 5, true, false, nil},
		"a group that stays down":     {time.Hour, 5, true, false, errGroupDown},
		"another group lacks history": {time.Hour, 4, true, true, nil},
		"no queue has moved":          {time.Hour, 5, false, true, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			groups := &electingGroups{until: time.Now().Add(c.down), last: c.last}
			copied := Copied{history: map[uint64]lineage.Point{0: {Index: 9}, 1: {Index: 5}, 2: {Index: 5}}}
			err := copied.LimitIfDiverged(t.Context(), groups, []uint64{2}, []uint64{1, 2}, c.moved)
			if !errors.Is(err, c.err) || groups.limited != c.limited {
				t.Errorf("%s: got %v, and positions lowered: %t", name, err, groups.limited)
			}
		})
	}
}

// idleGroups takes a second to inspect a group, and half as long to fail for the last one. Groups from firstDown on are down.
type idleGroups struct {
	electingGroups
	firstDown uint64
}

const manyGroups = 3 * 64

func (g *idleGroups) Start(_ context.Context, group, _ uint64) (round.Capture, error) {
	if time.Sleep(time.Second / 2); group != manyGroups {
		time.Sleep(time.Second / 2)
	}
	if group >= g.firstDown {
		return nil, errGroupDown
	}
	return capture{last: 5}, nil
}

func TestGroupsAreInspected64AtATime(t *testing.T) {
	epochs, history := map[uint64]uint64{}, map[uint64]lineage.Point{}
	for group := range uint64(manyGroups) {
		epochs[group+1], history[group+1] = 0, lineage.Point{Index: 5}
	}
	for name, passes := range map[string]func(context.Context, *idleGroups) (bool, error){
		"a fenced primary": func(ctx context.Context, g *idleGroups) (bool, error) {
			diverged, err := (&Copied{history: history}).diverged(ctx, g, slices.Collect(maps.Keys(epochs)))
			return !diverged, err
		},
		"the primary of a fenced standby": func(ctx context.Context, g *idleGroups) (bool, error) {
			s := Server{Groups: g, Meta: &world{}, RecoveryEpochs: func() map[uint64]uint64 { return maps.Clone(epochs) }}
			s.Unlisted = func() (map[uint64]uint64, []uint64) { return map[uint64]uint64{}, nil }
			return s.isIntact(ctx, &standbyCopy{RecoveryEpochs: epochs, History: history})
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			if ok, err := passes(t.Context(), &idleGroups{firstDown: manyGroups + 1}); !ok || err != nil || time.Since(began) != 3*time.Second {
				t.Errorf("%s: got %t, %v after %v", name, ok, err, time.Since(began))
			}
			if _, err := passes(t.Context(), &idleGroups{firstDown: 150}); !errors.Is(err, errGroupDown) || !strings.Contains(err.Error(), "group 150 ") {
				t.Errorf("%s: got %v, want the first group that is down", name, err)
			}
		})
	}
}
