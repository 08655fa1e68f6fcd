package log

// Live reports which of a group's released entries are still needed.
type Live interface {
	// LiveEntries calls yield, in ascending order, for each entry in [first, last] that has a live message. ordinals lists
	// the live messages in ascending order, and nil means all. yield must not retain the slice, and returns false to stop.
	//
	// A dead message must never become live again in any state that has applied at least as many entries. LiveEntries is
	// called from one goroutine, for one group at a time, and must not block for long or call into the log.
	LiveEntries(first, last uint64, yield func(index uint64, ordinals []uint32) bool)
}

// SetLive sets the group's source of liveness. The group's data is not compacted until then. Call it after the newest
// snapshot has been restored.
//
// A restored snapshot may list messages that were settled later, whose bodies may already be compacted. All live messages are
// readable only once the state machine has reapplied every entry that it had applied before.
func (g *Group) SetLive(live Live) {
	g.mu.Lock()
	g.live = live
	g.mu.Unlock()
	g.log.wakeCompactor()
}
