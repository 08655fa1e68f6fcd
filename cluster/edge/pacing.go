package edge

import "time"

const (
	// leaderPatience is how long after a leader's last response a session admits only what it can soon send. After that, the leader may be
	// waiting for acknowledgements that follow the blocked publishes on their connections.
	leaderPatience = time.Second
	// grantPatience is how long an idle session waits for the messages that it has admitted. Their publishers may have given up.
	grantPatience = 10 * time.Millisecond
)

// pacing keeps a session's backlog among its waiters, where queues take turns, because closed batches cannot be reordered.
type pacing struct {
	full    bool        // a closed batch waits for a free flight
	granted int         // the bytes of the waiters that were admitted since a batch was last closed or confirmed
	until   time.Time   // see leaderPatience
	timer   *time.Timer // admits the waiters at that time
}

func (p *pacing) holds() bool {
	return (p.full || p.granted >= batchBytes) && time.Now().Before(p.until)
}

// pace tells the limit that the session has closed a batch, has got a response or has lost its link. The caller holds mu.
func (s *session) pace(responded bool) {
	batches := len(s.flights) + len(s.sealed)
	full := s.link != nil && s.link != idleLink && batches > batchFlights
	b := &s.unconfirmed
	b.mu.Lock()
	defer b.mu.Unlock()
	if full != b.pacing.full || (full && responded) {
		b.pacing.until = time.Now().Add(leaderPatience)
	} else if batches == 0 {
		b.pacing.until = time.Now().Add(grantPatience)
	}
	b.pacing.full, b.pacing.granted = full, 0
	b.admit()
}
