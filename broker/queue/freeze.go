package queue

import (
	"encoding/binary"
	"slices"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/varint"
)

// Freeze stops or resumes all changes to a group's messages, except those that follow a Mirroring command. The groups of a standby and of
// a fenced cluster are frozen. The command has no effect unless its epoch is above the group's.
type Freeze struct {
	Epoch  uint64 // the cluster's pair epoch
	Frozen bool
	// ForcedEpoch is the epoch of the cluster's latest forced promotion. A frozen group that had not reached it moves its queues to a new
	// recovery epoch, and marks all their messages as possibly delivered.
	ForcedEpoch uint64
	// CopyEpoch is the epoch in which the cluster last began a new copy. A group that had not reached it clears FreezeState.Damaged.
	CopyEpoch uint64
}

// FreezeState is the result of a group's Freeze commands.
type FreezeState struct {
	Epoch   uint64
	Frozen  bool
	Damaged bool // the group has lost messages while frozen, through corruption or a forced recovery; a thaw clears it
	// History is the latest Mirroring.History that was not empty. A thaw or a new copy clears it.
	History string
}

// Mirroring, as the first command of an entry, lets the other commands of that entry change a frozen group. Unless the group is frozen in
// the given epoch, every command of the entry returns Stale and has no effect.
type Mirroring struct {
	Epoch uint64
	// History, from level 7, identifies the primary's history that the entry's data comes from. The group only stores it, so that it cannot
	// go back in time without that data.
	History string
}

func (Freeze) command()    {}
func (Mirroring) command() {}

// Level returns the lowest level that supports the command.
func (Freeze) Level() uint64 { return level.Fifth }

// Level returns the lowest level that supports the command.
func (c Mirroring) Level() uint64 {
	if c.History != "" {
		return level.Seventh
	}
	return level.Fifth
}

// FreezeState reports whether the group is frozen.
func (s *State) FreezeState() FreezeState { return s.freeze }

func (c Freeze) append(dst []byte) []byte {
	dst = varint.AppendBool(appendTag(dst, tagFreeze, ID(c.Epoch)), c.Frozen)
	return binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(dst, c.ForcedEpoch), c.CopyEpoch)
}

func (c Mirroring) append(dst []byte) []byte {
	if c.History == "" {
		return appendTag(dst, tagMirroring, ID(c.Epoch))
	}
	return varint.AppendString(appendTag(dst, tagMirroringHistory, ID(c.Epoch)), c.History)
}

func (r *reader) mirroringHistory(epoch uint64) Mirroring {
	c := Mirroring{Epoch: epoch, History: string(r.Bytes())}
	if c.History == "" {
		r.Fail()
	}
	return c
}

func (s *State) applyFreeze(c Freeze) Result {
	s.level = max(s.level, c.Level())
	before := s.freeze
	if c.Epoch <= before.Epoch {
		return Result{Status: Stale}
	}
	for id, r := range s.relocations { // a copy from the other cluster can put other messages under the numbers in the notes
		r.Notes = ""
		s.relocations[id] = r
	}
	s.windowLimit = 0 // no leader updates it while the group is frozen
	newCopy := c.CopyEpoch > before.Epoch
	s.freeze = FreezeState{Epoch: c.Epoch, Frozen: c.Frozen, Damaged: before.Damaged && c.Frozen && !newCopy}
	if newCopy {
		s.clearPromoted()
	} else if c.Frozen {
		s.freeze.History = before.History
	}
	// A group that was not frozen holds no copies, although its queues can have the IDs of the old primary's. A later copy replaces the
	// queues that a missed promotion concerned.
	if before.Frozen && c.ForcedEpoch > max(before.Epoch, c.CopyEpoch) {
		s.promote(before.Damaged)
	}
	if !c.Frozen && s.level >= level.Sixth { // also if the group has missed the freeze
		s.noteExcess()
	}
	if c.Frozen { // no deletion can begin or fail from here on, and a seal would keep the copy out
		for _, id := range slices.Sorted(slices.Values(s.Unfinished())) {
			s.on(id, s.unseal)
		}
	}
	return Result{Status: Applied}
}

// beginMirroring reports whether an entry begins with Mirroring, and whether the group is frozen in that command's epoch.
func (s *State) beginMirroring(commands []Command) (mirrored, current bool) {
	if len(commands) == 0 {
		return false, false
	}
	c, mirrored := commands[0].(Mirroring)
	if !mirrored || !s.freeze.Frozen || c.Epoch != s.freeze.Epoch {
		return mirrored, false
	}
	s.clearPromoted()
	if c.History != "" {
		s.level, s.freeze.History = max(s.level, c.Level()), c.History
	}
	return true, true
}

// applyFrozen applies a command that does not follow Mirroring to a frozen group. A command that is not listed here is refused.
func (s *State) applyFrozen(m moment, c Command) Result {
	switch c := c.(type) {
	case Publish:
		c.Refuse = true
		return s.publish(m, c)
	case Freeze, Level, Configure, Revise, Relocate, Forget, Unseal, CloseSegment, CommitSegment, ReturnSegment, OffloadSegment, RecallSegment:
		return s.apply(m, c)
	case StartJobs: // the jobs are delivered whatever the result
		return s.apply(m, c)
	case Tx: // a prepared part must follow its decision, and beginPart refuses new ones
		_, loses := c.Step.lossCounter()
		s.freeze.Damaged = s.freeze.Damaged || (loses && s.txs.prepared[c.ID] != nil)
		return s.apply(m, c)
	case Renew:
		s.freeze.Damaged = true
		return s.apply(m, c)
	}
	if _, retained := c.(LoseRetained); !retained && lossIn(c) == 0 {
		return Result{Status: ReadOnly}
	}
	result := s.applyRecordingLosses(m, c)
	s.freeze.Damaged = s.freeze.Damaged || result.Count > 0
	return result
}

// hasFreeze is set in a snapshot's level if the group has applied a Freeze. The encoding is:
//
//	epoch uv, frozen u8, damaged u8, [from level 7: length of the history uv, history], promoted positions (see appendPromoted)
const hasFreeze = 1 << 34

func (s *State) appendFreeze(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, s.freeze.Epoch)
	dst = varint.AppendBool(varint.AppendBool(dst, s.freeze.Frozen), s.freeze.Damaged)
	if s.level >= level.Seventh {
		dst = varint.AppendString(dst, s.freeze.History)
	}
	return s.appendPromoted(dst)
}

func (s *State) restoreFreeze(r *reader) {
	s.freeze = FreezeState{Epoch: r.Uvarint(), Frozen: r.Bool(), Damaged: r.Bool()}
	if s.level >= level.Seventh {
		s.freeze.History = string(r.Bytes())
	}
	if s.freeze.Epoch == 0 || (s.freeze.Damaged && !s.freeze.Frozen) {
		r.Fail()
	}
	r.readPromoted()
}
