package txn

import (
	"testing"

	"github.com/warrenmq/warren/broker/queue"
)

func TestSharingProposesHeldTransactionsTogether(t *testing.T) {
	var s sharing
	small := Request{Command: queue.Tx{Step: queue.TxCommit}}
	submit := func() {
		if s.holds(small) {
			s.held = append(s.held, func() { s.proposed(small) })
			return
		}
		s.proposed(small)
	}
	want := func(inFlight, held int) {
		t.Helper()
		if s.inFlight != inFlight || len(s.held) != held {
			t.Fatalf("%d transactions are in flight and %d are held, want %d and %d", s.inFlight, len(s.held), inFlight, held)
		}
	}

	for range maxEagerCommits + 10 {
		submit()
	}
	want(maxEagerCommits, 10)

	for name, r := range map[string]Request{
		"prepare":  {Command: queue.Tx{Step: queue.TxPrepare}},
		"finish":   {Command: queue.Tx{Step: queue.TxFinish}},
		"abort":    {Command: queue.Tx{Step: queue.TxAbort}},
		"decision": {Command: queue.Tx{Step: queue.TxCommit, Peers: []queue.TxTarget{{Group: 2}}}},
		"large":    {Command: queue.Tx{Step: queue.TxCommit}, Messages: make([]byte, maxSharedBytes)},
	} {
		if s.holds(r) {
			t.Errorf("the step %q is held", name)
		}
		s.applied(s.proposed(r))
		want(maxEagerCommits, 10)
	}

	// A new transaction does not overtake the held ones, which could otherwise wait forever.
	for range maxEagerCommits - 1 {
		s.applied(true)
	}
	submit()
	want(1, 11)

	s.applied(true)
	want(11, 0)
	for range 11 {
		s.applied(true)
	}
	submit()
	want(1, 0)
}
