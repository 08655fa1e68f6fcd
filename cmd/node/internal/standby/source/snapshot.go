package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/lineage"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
)

// snapshot is what the primary sends in one round.
type snapshot struct {
	cfg     *Config
	request *round.Request
	pair    pair.State
	scope

	header round.Header
	export round.Export
	groups []*groupCapture
	parts  []round.PartChanges
	// blocked, if set, says why the removals and deletions must wait for a later round.
	blocked error
	// diverged, if set, says why the standby must apply nothing.
	diverged error
}

type groupCapture struct {
	round.Capture
	id       uint64
	started  round.GroupStatus
	cut      round.Cut
	selected bool // whether the group has anything to send
	diverged error
	backlog  round.Backlog
}

func (g *groupCapture) failed(err error) error {
	return fmt.Errorf("queue group %d of the primary: %w", g.id, err)
}

// take reads everything that can remove a message from the standby before any group is cut. A message that was removed by then has
// reached its next queue by then, and so is among the additions.
func (s *snapshot) take(ctx context.Context, positions map[queue.ID]queue.Position) error {
	if len(s.request.Cursors) < len(s.cfg.Parts) {
		return fmt.Errorf("%w: the standby cannot copy all of the primary's state; upgrade the standby", standby.ErrConflict)
	}
	applied, _ := s.cfg.MetaLineage(lineage.Point{})
	s.header.Indexes = map[uint64]uint64{0: applied.Index}
	s.findGroups(ctx)
	ctx = round.Skipping(ctx, s.needed)
	if err := s.start(ctx); err != nil {
		return err
	}
	for i, part := range s.cfg.Parts {
		changes, err := part.Read(ctx, s.pair, s.request.Cursors[i])
		if err != nil {
			return err
		}
		s.parts = append(s.parts, changes)
	}
	if err := s.readDefinitions(ctx); err != nil {
		return err
	}
	if err := s.findQueues(ctx, positions); err != nil {
		return err
	}
	err := each(s.groups, func(g *groupCapture) (err error) {
		copied := s.request.History[g.id]
		if s.recovered[g.id] { // the round has no queue that was copied from the earlier history
			copied = lineage.Point{}
		}
		if g.cut, err = g.Cut(ctx, copied); err != nil || g.cut.OtherHistory {
			return err
		}
		return s.selectQueues(ctx, g, positions)
	})
	if err != nil {
		return err
	}
	s.summarize()
	own := s.cfg.Level()
	for _, g := range s.groups { // the level may have risen during the round
		own = max(own, g.started.Level)
	}
	if own >= level.Sixth {
		s.describeHistory()
	}
	return checkLevel(own, s.request)
}

func (s *snapshot) start(ctx context.Context) error {
	return each(s.groups, func(g *groupCapture) error {
		capture, err := s.cfg.Groups.Start(ctx, g.id, s.request.Since[g.id])
		if err == nil {
			g.Capture, g.started = capture, capture.Started()
		}
		return err
	})
}

var errGroupsChanged = errors.New("a queue group was created, removed, recovered or given its first queue during the round")

func (s *snapshot) readDefinitions(ctx context.Context) (err error) {
	if s.export, err = s.cfg.Definitions.Export(ctx); err != nil {
		return err
	}
	if !maps.Equal(s.cfg.RecoveryEpochs(), s.epochs) {
		return errGroupsChanged
	}
	s.header.RecoveryEpochs[0], s.header.Definitions = s.export.RecoveryEpoch, s.export.Digest
	return nil
}

// selectQueues omits the queues that the definitions lack. Those are deleted, are not copied, or were declared after the start and so
// belong to the next round.
func (s *snapshot) selectQueues(ctx context.Context, g *groupCapture, positions map[queue.ID]queue.Position) (err error) {
	var queues []round.QueuePosition
	for _, id := range rotated(g.cut.Changed, s.header.At) {
		if s.export.Queues[id] == g.id && !s.omitted[id] {
			queues = append(queues, round.QueuePosition{Queue: id, Position: positions[id]})
		}
	}
	if g.selected = len(queues) > 0; g.selected {
		g.backlog, err = g.Select(ctx, queues)
	}
	if errors.Is(err, round.ErrDiverged) { // tell the standby in the response, so that it can check for a forced recovery and stop
		g.selected, g.diverged, err = false, err, nil
	}
	return err
}

var errDraining = errors.New("a deleted queue on the primary still has messages to dead-letter; check that their target queues accept them")

func (s *snapshot) summarize() {
	final := s.pair.Frozen && s.pair.Switchover.Active && !s.header.Partial
	for _, g := range s.groups {
		started := &g.started
		s.header.Indexes[g.id] = started.Index
		s.header.Bytes += g.backlog.Bytes
		final = final && started.Frozen && started.Epoch == s.pair.Epoch && started.Prepared == 0
		s.diverged = cmp.Or(s.diverged, g.diverged)
		if s.header.Partial { // the standby deletes no queue then
			for _, id := range g.cut.PassedOn {
				s.header.PassedOn = append(s.header.PassedOn, uint64(id))
			}
			continue
		}
		for _, id := range g.cut.DeadLettering {
			// The standby would delete such a queue, while the targets of its dead letters may have been cut without them.
			if _, copied := s.export.Queues[id]; !copied && !s.cfg.Defined(id) {
				s.blocked = errDraining
			}
		}
	}
	if final && s.blocked == nil {
		s.header.Final = s.pair.Switchover.Attempt
	}
}

// describeHistory completes the header, unless the standby has copied another history. Its history then stays empty, which stops the standby.
func (s *snapshot) describeHistory() {
	last, same := s.cfg.MetaLineage(s.request.History[0])
	h := s.header
	h.History, h.Stored, h.Early = map[uint64]lineage.Point{0: last}, new(uint64), min(s.request.Early, round.EarlyAll)
	for _, g := range s.groups {
		h.History[g.id], same = g.cut.Last, same && !g.cut.OtherHistory
		*h.Stored += g.started.Bytes
		h.Shared += g.backlog.Shared
		h.TieredCopied += g.started.Tiered - min(g.backlog.Tiered, g.started.Tiered)
		h.LostRetained += g.started.LostRetained
		if h.Confines && g.started.HasRetained { // the messages were read after the start
			h.RetainedIndex = g.started.Index
		} else if h.Confines {
			h.RetainedIndex = max(h.RetainedIndex, round.NoRetained)
		}
	}
	for _, group := range s.down { // its history is compared when it is back
		if copied, known := s.request.History[group]; known && !s.recovered[group] {
			h.History[group] = copied
		}
	}
	if h.Partial { // the standby could not tell what early removals would free
		h.Stored, h.Early = nil, round.NotEarly
	}
	if same {
		s.header = h
	} else {
		s.diverged = round.ErrDiverged
	}
}

func (s *snapshot) close() {
	for _, g := range s.groups {
		if g.Capture != nil {
			g.Close()
		}
	}
	for _, part := range s.parts {
		part.Close()
	}
}

// rotated returns a list that starts at another item in each round, so that no item always comes after the round's time limit.
func rotated[T any](list []T, at time.Time) []T {
	if len(list) == 0 {
		return nil
	}
	first := rand.New(rand.NewPCG(uint64(at.UnixNano()), 0)).IntN(len(list))
	return slices.Concat(list[first:], list[:first])
}

// each runs a step in all groups at once, and returns the error of the first group that has one.
func each(groups []*groupCapture, step func(*groupCapture) error) error {
	return round.Each(groups, len(groups), func(_ int, g *groupCapture) error {
		if err := step(g); err != nil {
			return g.failed(err)
		}
		return nil
	})
}
