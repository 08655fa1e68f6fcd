package leader

import (
	"maps"
	"slices"
)

// The highest number that a consumer may have seen belongs to a settled or an unacknowledged message.
// The highest settled number (seen) only rises. The highest unacknowledged number falls when messages
// that no client has seen become ready again. The unacknowledged numbers above seen are therefore kept
// in order (above) and removed lazily, so a lookup is cheap however many messages are unacknowledged.

// highestSeen returns the highest number that a consumer may have seen. It returns 0 when the number is not
// needed: in a priority queue, and while no requeued message is ready.
func (q *queueRuntime) highestSeen() uint64 {
	if len(q.back) == 0 || q.prioritized() {
		return 0
	}
	for n := len(q.above); n > 0 && q.above[n-1] > q.seen; n = len(q.above) {
		if last := q.above[n-1]; q.isUnacked(last) {
			return last
		}
		q.above = q.above[:n-1]
	}
	return q.seen
}

// rise records that seq is unacknowledged.
func (q *queueRuntime) rise(seq uint64) {
	if seq <= q.seen || seq <= q.overtaken || q.prioritized() {
		return
	}
	if len(q.above) >= 2*len(q.unacked)+64 { // most of them are settled
		q.above = slices.DeleteFunc(q.above, func(seq uint64) bool { return seq <= q.seen || !q.isUnacked(seq) })
		if cap(q.above) > aboveKept && cap(q.above) > 4*len(q.above) { // it was large once
			q.above = slices.Clone(q.above)
		}
	}
	if n := len(q.above); n == 0 || q.above[n-1] < seq {
		q.above = append(q.above, seq)
		return
	}
	if at, known := slices.BinarySearch(q.above, seq); !known {
		q.above = slices.Insert(q.above, at, seq)
	}
}

// aboveKept is the capacity of above that is kept for reuse.
const aboveKept = 1024

// sink clears above once no message is unacknowledged.
func (q *queueRuntime) sink() {
	if len(q.unacked) > 0 {
		return
	}
	q.above = q.above[:0]
	if cap(q.above) > aboveKept {
		q.above = nil
	}
}

// gatherAbove rebuilds above from the unacknowledged messages.
func (q *queueRuntime) gatherAbove() { q.above = slices.Sorted(maps.Keys(q.unacked)) }
