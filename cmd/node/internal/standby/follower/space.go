package follower

import (
	"errors"
	"time"

	"github.com/warrenmq/warren/internal/broker/standby/round"
)

const (
	// freeingTime is how long a standby waits for removed messages to leave its disks, before it removes more.
	freeingTime = 20 * time.Second
	// minFreedBytes is the least that is worth a recovery point.
	minFreedBytes = 1 << 20
)

// storedSize is the size of the standby's messages; see round.GroupStatus.
type storedSize struct{ all, tiered, offloaded uint64 }

func (s *storedSize) add(g *round.GroupStatus) {
	s.all, s.tiered, s.offloaded = s.all+g.Bytes, s.tiered+g.Tiered, s.offloaded+g.Offloaded
}

// spacePlan decides when a standby with a disk or memory alarm applies removals before additions. That gives up its recovery point, so it
// removes as little as it can: nothing if the primary's data would not fit anyway, and otherwise first what retention has removed from
// streams.
type spacePlan struct {
	failure  error  // why the last round could not be applied, if so
	lacking  uint64 // the size of that round's additions on a disk
	indexed  uint64 // the same with a message counted once per queue, which stands for the memory of the indexes
	freeable uint64 // the size of the standby's local messages that the primary has removed

	// These fields describe the last round that trimmed the streams. They are zero once additions have resumed.
	trimmedAt     time.Time
	before, after uint64 // the size of the standby's messages
}

// observe takes the header of a round, and the size of the standby's messages when it was requested.
func (s *spacePlan) observe(h round.Header, stored storedSize) {
	s.lacking, s.indexed, s.freeable = h.Bytes, h.Bytes+h.Shared, 0
	if h.Stored != nil {
		removed, removedTiered := excess(stored.all+s.indexed, *h.Stored), excess(stored.tiered, h.TieredCopied)
		s.freeable = excess(removed, min(removedTiered, stored.offloaded)) // retention and offloading both take the oldest segments
	}
	if h.Early == round.EarlyRetention {
		s.trimmedAt, s.before, s.after = time.Now(), stored.all, stored.all
	}
}

func excess(a, over uint64) uint64 { return a - min(a, over) }

// next chooses the next round. shortage is how far the free disk space is below its limit.
func (s *spacePlan) next(stored, shortage uint64) round.Early {
	blocked, needed := errors.Is(s.failure, round.ErrNoSpace), s.lacking+shortage
	if errors.Is(s.failure, round.ErrNoMemory) {
		blocked, needed = true, s.indexed
	}
	s.failure, s.after = nil, min(s.after, stored)
	if stored > s.after+minFreedBytes {
		s.trimmedAt = time.Time{}
	}
	switch {
	case !blocked, s.freeable < minFreedBytes, s.freeable+s.freeable/4 < needed: // the sizes are only estimates
		return round.NotEarly
	case s.trimmedAt.IsZero():
		return round.EarlyRetention
	case s.after+minFreedBytes <= s.before && time.Since(s.trimmedAt) < freeingTime:
		return round.NotEarly
	}
	s.trimmedAt = time.Time{}
	return round.EarlyAll
}
