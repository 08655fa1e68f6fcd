package follower

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/lineage"
	"github.com/warrenmq/warren/internal/revert"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
	"github.com/warrenmq/warren/internal/varint"
)

var errOtherHistory = errors.New("the primary's history does not contain what this standby has copied, for example because it was " +
	"started from an earlier copy of its disks, so each cluster may have messages that the other lacks")

// checkHistory returns an error if the primary may have lost data that the standby has. It runs before anything of a round is applied.
func checkHistory(known *pair.Progress, h *round.Header) error {
	for _, group := range union(slices.Collect(maps.Keys(known.RecoveryEpochs)), slices.Collect(maps.Keys(h.RecoveryEpochs))) {
		switch epoch, exists := h.RecoveryEpochs[group]; {
		case len(known.RecoveryEpochs) == 0: // the first round
		case h.Confines && group != 0: // see noteBehind; the meta group's history proves that a missing group was removed
		case !exists:
			return errOtherHistory
		case epoch == known.RecoveryEpochs[group]:
		case group == 0:
			return errors.New("the primary's meta group was recovered by force, and may have lost definitions that the standby has")
		default:
			return errors.New(describeRecovery(known.RecoveryEpochs, h.RecoveryEpochs))
		}
	}
	for group := range known.History { // empty if the primary was below level 6, or this is the first round
		if _, exists := h.History[group]; !exists && (!h.Confines || group == 0) {
			return errOtherHistory
		}
	}
	if len(known.History) > 0 && h.LostRetained != known.LostRetained {
		return errors.New("the primary has lost retained MQTT messages through corruption, and the standby may have their last copy")
	}
	return nil
}

func (c *copier) notePrimaryRevert() {
	c.cfg.Reverts.Note(revert.Event{
		Cause: "primary_went_back", What: "the primary's history lacked what this standby has copied, so copying has stopped",
		Loss: "the primary's messages and definitions after its snapshot; the standby keeps those that it has copied",
	})
}

// advancesHistory reports whether a round can bring messages or definitions that the stored history does not cover. The meta group of the
// primary advances in every round, because it stores the standby's progress.
func advancesHistory(known *pair.Progress, h *round.Header, definitions string) bool {
	for group, point := range h.History {
		if point != known.History[group] && (group != 0 || h.Definitions != definitions) {
			return true
		}
	}
	return false
}

// encodeHistory returns a queue.Mirroring.History. Each group has: ID uv, term uv, time zigzag uv, index uv.
func encodeHistory(history map[uint64]lineage.Point) string {
	var encoded []byte
	for _, group := range slices.Sorted(maps.Keys(history)) {
		p := history[group]
		encoded = binary.AppendUvarint(binary.AppendVarint(varint.AppendUvarints(encoded, group, p.Term), p.Began), p.Index)
	}
	return string(encoded)
}

// recoverHistory advances the stored history to the histories that the queue groups have stored with their data. Those are later only if
// the meta group has gone back in time. The primary could then have gone back to a moment in between, and would still pass checkHistory.
func (c *copier) recoverHistory(ctx context.Context) error {
	later := make(map[uint64]lineage.Point)
	for _, own := range slices.Sorted(maps.Keys(c.queues.histories)) {
		metaIsLater := false // group 0 comes first
		for r := varint.NewReader([]byte(c.queues.histories[own])); r.Len() > 0; {
			group, p := r.Uvarint(), lineage.Point{Term: r.Uvarint(), Began: r.Varint(), Index: r.Uvarint()}
			if r.Failed() {
				return stopError{ownLoss{errors.New("a queue group of the standby has an invalid record of the primary's history")}}
			}
			if _, listed := c.progress.History[group]; !listed && !metaIsLater && group != 0 { // the primary has removed that group since
				continue
			}
			if known := cmp.Or(later[group], c.progress.History[group]); p.Term > known.Term || (p.Term == known.Term && p.Index > known.Index) {
				later[group], metaIsLater = p, metaIsLater || group == 0
			}
		}
	}
	if len(later) == 0 {
		return nil
	}
	next := c.progress
	next.History = make(map[uint64]lineage.Point)
	maps.Copy(next.History, c.progress.History)
	maps.Copy(next.History, later)
	c.noteOwnRevert()
	return c.store(ctx, next)
}

// markCopies stores the history in each group in use that has none, such as an idle one of a former primary. A thaw clears it, so it proves
// that the group has served no client since this round.
func (c *copier) markCopies(ctx context.Context) error {
	uses := c.cfg.Uses()
	groups := slices.DeleteFunc(slices.Sorted(maps.Keys(c.queues.histories)), func(group uint64) bool {
		return c.queues.histories[group] != "" || uses[group] == round.Unused
	})
	return each(groups, func(i int) error {
		_, err := c.cfg.Groups.Propose(ctx, groups[i], queue.EncodeCommands(queue.Mirroring{Epoch: c.pair.Epoch, History: c.history}))
		return err
	})
}

// noteRetained records the retained messages of a complete round, with an entry that shows whether the standby's group still has them.
// The last round of a switchover needs no record, and does not wait for one.
func (c *copier) noteRetained(ctx context.Context, p *pair.Progress, h *round.Header) error {
	if h.Final != 0 || h.RetainedIndex == 0 || (h.RetainedIndex == p.RetainedIndex && c.since != nil) {
		return nil
	}
	last, lost, err := c.cfg.LostRetained(ctx, p.RetainedEntry)
	if err != nil {
		return fmt.Errorf("read the state of the standby's retained MQTT messages: %w", err)
	}
	if p.RetainedIndex, p.RetainedEntry = h.RetainedIndex, last; lost {
		p.RetainedIndex = round.NoRetained // the group may have gone back during this round
	}
	return nil
}

func (c *copier) noteOwnRevert() {
	c.cfg.Reverts.Note(revert.Event{
		Cause: "standby_went_back", What: "this standby's meta group was older than one of its queue groups, so all queues are compared again",
		Loss: "nothing that the primary still has",
	})
}

// groupAhead means that a queue group of the standby is in a later epoch than the follower, or has thawed in the same one.
type groupAhead queue.FreezeState

func (groupAhead) Error() string { return pair.ErrChanged.Error() }
func (groupAhead) Unwrap() error { return pair.ErrChanged }

// overtake raises the pair's epoch to that of a group, unless another follower or a promotion has raised it. The meta group has then gone
// back in time, and the group would ignore every follower and every promotion.
func (c *copier) overtake(ctx context.Context, group groupAhead) {
	_, err := standby.Update(ctx, c.cfg.Store, func(s *pair.State) error {
		if s.Role != pair.Standby || s.Epoch != c.pair.Epoch {
			return errNotStandby
		}
		s.Epoch = group.Epoch
		return nil
	})
	if err != nil {
		c.cfg.Logger.Debug("the standby's epoch was not raised", "error", err) // the next follower finds the group again if it must
		return
	}
	c.noteOwnRevert()
	if c.pair.Epoch = group.Epoch; !group.Frozen {
		c.fail(ctx, stopError{errors.New("the standby's meta group has gone back to before a promotion, and its queues may have messages of clients")})
	}
}
