package group

import (
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
)

// raiseFor proposes a Level entry if a batch needs a cluster level above the group's current level. This can happen when the publishing
// node learns of a new level before the group's leader does. The Level entry precedes the batch in the log, so a replica on an older
// release halts before reading the batch.
func (g *Group) raiseFor(commands []queue.Command) {
	needed := queue.LevelFor(commands)
	if needed <= max(g.level.Load(), level.First) {
		return
	}
	g.fsm.locked(func(s *queue.State) { g.level.Store(s.Level()) })
	if needed > g.level.Load() {
		// Ignore the result: if this entry fails but the batch commits, applying the batch raises the level anyway.
		g.Propose(queue.EncodeCommands(queue.Level{Level: needed}), func([]queue.Answer, error) {})
	}
}
