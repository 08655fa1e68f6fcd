package stats

import "sync/atomic"

// Releases counts the scheduled messages that became due in the queues that this node leads.
type Releases struct {
	Released atomic.Uint64
	Late     atomic.Uint64 // released more than a second after their due time
	Lateness atomic.Uint64 // total delay from due time to release, in milliseconds
}

// Count records that messages with the given due times were released. All times are in Unix milliseconds. The
// receiver may be nil.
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
