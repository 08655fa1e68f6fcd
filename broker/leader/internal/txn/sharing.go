package txn

import "github.com/warrenmq/warren/broker/queue"

const (
	// maxEagerCommits is the number of transactions in flight at which further ones wait. A few clients therefore never wait for each other.
	maxEagerCommits = 4
	// maxSharedBytes is the size at which a transaction's bytes cost more than its sync, so that waiting gains nothing.
	maxSharedBytes = 64 << 10
)

// sharing lets the small single-part transactions of many clients share a sync. Raft syncs whatever has been proposed, so transactions that
// arrive one by one cause many small syncs in a row. sharing holds them until those in flight are applied, and then proposes them together.
//
// A held transaction has not been checked and pins nothing, so the wait has the same effects as a delay in the network.
type sharing struct {
	inFlight int      // proposed transactions for which canShare is true
	held     []func() // each proposes one transaction; empty if inFlight is 0
}

func canShare(r Request) bool {
	return r.Command.Step == queue.TxCommit && len(r.Command.Peers) == 0 && len(r.Messages) < maxSharedBytes
}

// holds reports whether r must wait.
func (s *sharing) holds(r Request) bool {
	return canShare(r) && (s.inFlight >= maxEagerCommits || len(s.held) > 0)
}

// proposed records a proposal, and reports whether it counts as in flight.
func (s *sharing) proposed(r Request) (counted bool) {
	counted = canShare(r)
	if counted {
		s.inFlight++
	}
	return counted
}

// applied takes the result of proposed. It proposes the held transactions if the applied one was the last in flight.
func (s *sharing) applied(counted bool) {
	if !counted {
		return
	}
	s.inFlight--
	if s.inFlight > 0 {
		return
	}
	held := s.held
	s.held = nil
	for _, propose := range held {
		propose()
	}
}
