package flow

import "testing"

func TestAbandonedClaimDoesNotStallTheDeduplicationLowWaterMark(t *testing.T) {
	table, next := make(Claims), uint64(1)
	removed := func(seq uint64) bool { return seq < next }
	table.Claim(&Change{Queue: 1, Seq: 1}, 0, removed)
	for range claimsPerProducer + 1 {
		stamp := table.Claim(&Change{Queue: 1, Seq: 2}, 0, removed).Claim.Stamp
		if stamp.Number-stamp.Floor >= claimsPerProducer {
			t.Fatalf("the stamp is %+v", stamp)
		}
		table.Unclaim(&Change{Queue: 1, Seq: 2, Number: stamp.Number})
	}
	next = 2 // message 1 has left the queue
	table.Claim(&Change{Queue: 1, Seq: 2}, 0, removed)
	if open := table[1].open; len(open) != 1 {
		t.Errorf("the open claims are %+v", open)
	}
}

// After a partition, a member can hold a second delivery of a message that has just been moved and acknowledged. A new claim would give
// that message a new stamp, and the session would receive it twice.
func TestAMessageThatHasLeftItsQueueCannotBeClaimedAgain(t *testing.T) {
	table, next := make(Claims), uint64(1)
	removed := func(seq uint64) bool { return seq < next }
	first := table.Claim(&Change{Queue: 1, Seq: 1}, 0, removed).Claim
	next = 2 // message 1 has left the queue
	table.Unclaim(&Change{Queue: 1, Seq: 1, Number: first.Stamp.Number})
	if r := table.Claim(&Change{Queue: 1, Seq: 1}, 0, removed); r.Status != Applied || r.Claim != nil {
		t.Errorf("the second claim has status %v and the stamp of %+v, want no claim", r.Status, r.Claim)
	}
}
