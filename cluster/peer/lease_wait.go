package peer

import "time"

// A forced election (fast failover or leadership transfer) asks voters to ignore their current leader. The old leader's lease may therefore
// still be valid after the election. The winner commits entries immediately, but delays its own lease until one of the following is true:
//
//   - One lease length has passed since the election. Voters stop acknowledging the old term when they vote, so
//     the old lease is based only on requests sent before the election ended.
//   - The leader of the previous term reports that it has stepped down and was not waiting for an even older
//     lease. This is the usual case in a transfer, so a transfer causes no delay.
//
// An ordinary election needs no wait, because voters delay their votes until the old lease has expired (voteDelay).

// leaseWait holds the state that delays a new lease after a forced election. It is guarded by lease.mu.
type leaseWait struct {
	forced   uint64    // the latest term in which this node ran a forced election
	released uint64    // the latest term in which this node need not wait, because the previous leader reported its lease as ended
	ends     time.Time // end of the wait: one lease length after the term's first acknowledged request
}

// waiting reports whether this leader must not use its lease yet, because an earlier leader's may still be valid. The caller holds l.mu.
func (l *lease) waiting() bool {
	return l.wait.forced >= l.term && l.wait.released < l.term && time.Until(l.wait.ends) > 0
}

// noteForced records that this node is the candidate of a forced election for term.
func (l *lease) noteForced(term uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.wait.forced = max(l.wait.forced, term)
}

// noteReleased records that all leases from terms before the given term have ended.
func (l *lease) noteReleased(term uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.wait.released = max(l.wait.released, term)
}

// releases reports whether this node can assure a candidate in the given term that all earlier leases have ended. It can if it led the
// previous term and is not itself waiting for an older lease to expire. The local Raft instance must already be in the given term.
func (l *lease) releases(term uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.acked != nil && l.term+1 == term && !l.waiting()
}

// delayVotes protects the leader's lease by delaying votes in ordinary elections for one lease length. Raft refuses votes only while it
// knows a leader, and a forced election makes it forget the leader, even if the candidate loses.
func (t *Transport) delayVotes() {
	t.voteDelay.extendIf(t.all.cfg.Lease, func() bool { return true })
}
