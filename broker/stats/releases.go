package stats

import "sync/atomic"

// Releases counts scheduled messages as they become due. It covers the queues led by this node.
type Releases struct {
	Released atomic.Uint64
	Late     atomic.Uint64 // messages released over a second after their due time
	Lateness atomic.Uint64 // total delay from due time to release, in milliseconds
}

// Count records the release of messages with the given due times. All times are in Unix milliseconds. r may be nil.
func (r *Releases) Count(dues []int64, now int64) {
	if r == nil {
		return
	}
	var late, lateness uint64
	for _, due := range dues {
		lateness += uint64(max(now-due, 0))
		if now-due > 1000 {
			late++
		}
	}
	r.Released.Add(uint64(len(dues)))
	r.Late.Add(late)
	r.Lateness.Add(lateness)
}
