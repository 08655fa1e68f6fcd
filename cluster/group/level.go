package group

import (
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
)

// raiseFor proposes the level that a batch needs, unless the group has reached it. A publisher may learn of a new
// cluster level before the group's leader does. The Level entry then precedes the batch in the log, so a replica that
// runs an older binary stops there and never reads the batch.
func (g *Group) raiseFor(commands []queue.Command) {
	needed := queue.LevelFor(commands)
	if needed <= max(g.level.Load(), level.First) {
		return
	}
	g.fsm.locked(func(s *queue.State) { g.level.Store(s.Level()) })
	if needed > g.level.Load() {
		// Ignore the result. If this proposal fails, the following batch either fails too or raises the level itself.
		g.Propose(queue.EncodeCommands(queue.Level{Level: needed}), func([]queue.Answer, error) {})
	}
}
