package log

// Live reports which of a group's released entries are still needed.
type Live interface {
	// LiveEntries calls yield, in ascending order, for each entry in [first, last] that has a live message. ordinals
	// lists the live messages in ascending order, and nil means all. yield must not retain the slice, and returns false
	// to stop.
	//
	// A dead message must never become live again, in this state or in any that has applied as many entries. The log
	// calls LiveEntries from one goroutine, for one group at a time. It must not block for long or call the log.
	LiveEntries(first, last uint64, yield func(index uint64, ordinals []uint32) bool)
}

// SetLive sets the group's source of liveness. The group's data is not compacted until then. Call it after the newest
// snapshot has been restored.
//
// A restored state considers messages live that later entries settle, and their bodies may already be compacted. All
// its live messages are readable only once it has reapplied every entry that it had applied before.
func (g *Group) SetLive(live Live) {
	g.mu.Lock()
	g.live = live
	g.mu.Unlock()
	g.log.wakeCompactor()
}
