package group

import (
	"sync"
	"time"
)

// elections counts the elections of the last hour, in one bucket per minute.
type elections struct {
	mu      sync.Mutex
	term    uint64 // term of the last known leader; 0 if none was seen yet
	minutes [60]struct {
		number int64 // minutes since the Unix epoch
		held   uint64
	}
}

// recordLeader records that a term has a leader. The first observed leader does not count as an election, because that leader may have been
// elected long ago.
func (e *elections) recordLeader(term uint64, now time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.term != 0 && term > e.term {
		number := now.Unix() / 60
		m := &e.minutes[number%int64(len(e.minutes))]
		if m.number != number {
			m.number, m.held = number, 0
		}
		m.held++
	}
	e.term = max(e.term, term)
}

// lastHour returns the number of elections in the last hour.
func (e *elections) lastHour(now time.Time) (n uint64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	before := now.Unix()/60 - int64(len(e.minutes))
	for i := range e.minutes {
		if e.minutes[i].number > before {
			n += e.minutes[i].held
		}
	}
	return n
}
