package queue

import "github.com/warrenmq/warren/broker/level"

// Freeze stops or resumes all changes to a group's messages, except those that follow a Mirroring command. The groups of a standby and of
// a fenced cluster are frozen. The command has no effect unless its epoch is above the group's.
type Freeze struct {
	Epoch  uint64 // the cluster's pair epoch
	Frozen bool
	// ForcedEpoch is the epoch of the cluster's latest forced promotion. A group that had not reached it moves its queues to a new
	// recovery epoch, and marks all their messages as possibly delivered.
	ForcedEpoch uint64
	// CopyEpoch is the epoch in which the cluster last began a new copy. A group that had not reached it clears FreezeState.Damaged.
	CopyEpoch uint64
}

// FreezeState is the result of a group's Freeze commands.
type FreezeState struct {
	Epoch   uint64
	Frozen  bool
	Damaged bool // the group has lost messages while frozen, through corruption or a forced recovery
}

// Mirroring, as the first command of an entry, lets the other commands of that entry change a frozen group. Unless the group is frozen in
// the given epoch, every command of the entry returns Stale and has no effect.
type Mirroring struct{ Epoch uint64 }

func (Freeze) command()    {}
func (Mirroring) command() {}

// Level returns the lowest level that supports the command.
func (Freeze) Level() uint64 { return level.Fifth }

// Level returns the lowest level that supports the command.
func (Mirroring) Level() uint64 { return level.Fifth }

// FreezeState reports whether the group is frozen.
func (s *State) FreezeState() FreezeState { return s.freeze }
