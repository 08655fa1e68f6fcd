package peer

import "time"

// A forced election (fast failover or leadership transfer) asks voters to ignore their current leader,
// so the winner can be elected while that leader's lease is still valid. The winner commits entries at
// once, but its own lease starts only when the previous one is certainly over:
//
//   - one lease length after the election. Voters stop acknowledging the old term when they vote, so
//     every request that the old lease counts was sent before the election ended; or
//   - as soon as the leader of the previous term reports that it has stepped down and was not itself
//     still waiting. This is the usual case for a transfer, which therefore costs no time.
//
// An ordinary election needs no wait, because voteDelay holds back its votes.

// leaseWait holds the state that delays a new lease after a forced election. It is guarded by lease.mu.
type leaseWait struct {
	forced   uint64    // the latest term in which this node ran a forced election
	released uint64    // the latest term that needs no wait, because the previous leader gave up its lease
	ends     time.Time // when the wait ends: one lease length after the term's first acknowledged request
}

// waiting reports whether an older lease may still be valid. l.mu is held.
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

// releases reports whether this node led the previous term and knows that all leases are over. Raft must already be in the given term.
func (l *lease) releases(term uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.acked != nil && l.term+1 == term && !l.waiting()
}

// delayVotes delays votes in ordinary elections for one lease length. Raft normally refuses votes while it knows a leader, which protects
// that leader's lease. But a forced election makes Raft forget the leader, even if the candidate loses.
func (t *Transport) delayVotes() {
	t.voteDelay.extendIf(t.all.cfg.Lease, func() bool { return true })
}
