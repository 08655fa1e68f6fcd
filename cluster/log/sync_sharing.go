package log

import (
	"slices"
	"time"
)

// sharingYields is the number of times that the writer yields before a sync. Another group's request reaches the writer through gRPC's
// goroutines and Raft's, some of which yield too, so one yield is rarely enough.
const sharingYields = 3

// syncSharing lets the appends of several groups share a sync. A message for queues in several groups causes an append in each of them at
// almost the same time, and the first would otherwise start a sync that the others just miss.
//
// The writer only yields to goroutines that are ready to run, and never waits for a timer. A node with one active group does not yield.
type syncSharing struct {
	last     *Group        // the group of the previous batch's last request
	syncTime time.Duration // the duration of the previous write and sync
}

// await calls yield if other groups are likely to append too. On a busy node one yield can take long, so await stops once it has taken half
// as long as a sync. It reports whether it has yielded.
func (s *syncSharing) await(batch []*request, yield func()) bool {
	if !slices.ContainsFunc(batch, func(r *request) bool { return r.group != s.last }) {
		return false
	}
	began := time.Now()
	for range sharingYields {
		if yield(); time.Since(began) > s.syncTime/2 {
			break
		}
	}
	return true
}
