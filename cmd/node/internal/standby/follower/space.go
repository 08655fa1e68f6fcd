package follower

import (
	"time"

	"github.com/warrenmq/warren/internal/standby/round"
)

const (
	// freeingTime is how long a standby waits for removed messages to leave its disks, before it removes more.
	freeingTime = 20 * time.Second
	// minFreedBytes is the least that is worth a recovery point.
	minFreedBytes = 1 << 20
)

// spacePlan decides when a standby with a disk alarm applies removals before additions. That gives up its recovery point, so it removes as
// little as it can: nothing if the primary's data would not fit anyway, and otherwise first what retention has removed from streams.
type spacePlan struct {
	blocked  bool   // the last round has ended at a disk alarm
	lacking  uint64 // the size of that round's additions
	freeable uint64 // the size of the standby's messages that the primary has removed

	// These fields describe the last round that trimmed the streams. They are zero once additions have resumed.
	trimmedAt     time.Time
	before, after uint64 // the size of the standby's messages
}

// observe takes the header of a round, and the size of the standby's messages when it was requested.
func (s *spacePlan) observe(h round.Header, stored uint64) {
	s.lacking, s.freeable = h.Bytes, 0
	if h.Stored != nil {
		s.freeable = stored + h.Bytes - min(*h.Stored, stored+h.Bytes)
	}
	if h.Early == round.EarlyRetention {
		s.trimmedAt, s.before, s.after = time.Now(), stored, stored
	}
}

// next chooses the next round. shortage is how far the free disk space is below its limit.
func (s *spacePlan) next(stored, shortage uint64) round.Early {
	blocked := s.blocked
	s.blocked, s.after = false, min(s.after, stored)
	if stored > s.after+minFreedBytes {
		s.trimmedAt = time.Time{}
	}
	switch {
	case !blocked, s.freeable < minFreedBytes, s.freeable+s.freeable/4 < s.lacking+shortage: // the sizes are only estimates
		return round.NotEarly
	case s.trimmedAt.IsZero():
		return round.EarlyRetention
	case s.after+minFreedBytes <= s.before && time.Since(s.trimmedAt) < freeingTime:
		return round.NotEarly
	}
	s.trimmedAt = time.Time{}
	return round.EarlyAll
}
