package quota

const (
	// recentIntervals is the number of intervals, including the current one, for which a node counts the bytes it admitted against the
	// quota. It covers the delay until those bytes are committed and appear in the queue leader's report.
	recentIntervals = 4
	// warmupTicks is the number of ticks for which a new storage quota blocks publishes. Usage is unknown until all nodes have reported.
	warmupTicks = 2
)

// storage is a node's view of a tenant's stored bytes.
type storage struct {
	reported uint64 // bytes reported by all leaders
	nodes    uint64 // number of nodes that may be admitting messages
	recent   [recentIntervals]uint64
	ticks    int // ticks since the quota was set, capped at warmupTicks
}

func (s *storage) tick() {
	copy(s.recent[1:], s.recent[:])
	s.recent[0] = 0
	s.ticks = min(s.ticks+1, warmupTicks)
}

func (s *storage) full(limit int64) bool { return limit >= 0 && s.reported >= uint64(limit) }

// hasRoom reports whether this node has recently admitted less than its share of the remaining space. The check ignores the size of the
// next message, so each node can exceed its share by one message.
func (s *storage) hasRoom(limit int64) bool {
	if limit < 0 {
		return true
	}
	if s.full(limit) || s.ticks < warmupTicks {
		return false
	}
	var recent uint64
	for _, bytes := range s.recent {
		recent += bytes
	}
	return recent <= (uint64(limit)-s.reported-1)/s.nodes
}

// refund takes back bytes that were just admitted.
func (s *storage) refund(bytes uint64) {
	for i := range s.recent {
		n := min(bytes, s.recent[i])
		s.recent[i], bytes = s.recent[i]-n, bytes-n
	}
}
