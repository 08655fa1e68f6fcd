package group

import "github.com/warrenmq/warren/broker/queue"

// InspectChanges is like Locked, for a caller that wants the changes after the log index since. It passes the index of the last applied
// entry, and the index to use for queue.State.ChangedAfter. That is 0, which stands for all changes, if this replica has not applied
// every entry after since by itself. The error is set if the state machine has halted, but inspect is called even then.
func (g *Group) InspectChanges(since uint64, inspect func(s *queue.State, applied, since uint64)) error {
	f := g.fsm
	f.mu.Lock()
	defer f.mu.Unlock()
	if since < f.restoredAt || (since > f.last && since != ^uint64(0)) { // the highest index asks for no changes
		since = 0
	}
	inspect(f.state, f.last, since)
	return f.halted
}
