package log

// Live tells compaction which entries still hold needed messages after Raft has released them.
type Live interface {
	// LiveEntries calls yield, in ascending order, for each entry in [first, last] with a live message. The ordinals identify the entry's
	// live messages, in ascending order. A nil slice means that all messages are live. The yield function must not retain the slice, and
	// returns false to stop the iteration.
	//
	// Once a message is dead at some applied index, it must stay dead at that index and all later indexes. LiveEntries is called from one
	// goroutine, for one group at a time. It must not block for long or call into the log.
	LiveEntries(first, last uint64, yield func(index uint64, ordinals []uint32) bool)
}

// LiveAhead is a Live that can also describe the bodies of a snapshot that is not restored yet.
type LiveAhead interface {
	Live
	// Ahead reports whether compaction should ask about those bodies, instead of keeping their segments. It must not block or call
	// into the log. Whatever Ahead returns, LiveEntries must report an entry as live if it knows nothing about it.
	Ahead() bool
}

// SetLive tells the log where to ask which entries are live, and so enables compaction. Call it after restoring the newest snapshot.
//
// The restored state may list messages that were settled and compacted after the snapshot. Those messages cannot be read. They disappear
// from the state once the log is replayed up to the previously applied index.
func (g *Group) SetLive(live Live) {
	g.mu.Lock()
	g.live = live
	g.mu.Unlock()
	g.log.wakeCompactor()
}
