package queue

import (
	"crypto/sha256"
	"slices"
)

// claimsPerProducer limits the distance between a claim's stamp number and the stamp's floor. At the limit, new claims get a new producer
// ID. Otherwise a slow claim would pin the floor, and the receiving queue would eventually forget that claim's number.
const claimsPerProducer = MaxStampsPerProducer / 4

// claims holds the open claims of each shared subscription's queue. A queue's entry is deleted with the queue.
type claims map[ID]*queueClaims

type queueClaims struct {
	epoch    uint64     // the recovery epoch in which producer was chosen
	producer ProducerID // producer ID for the stamps of new claims
	issued   uint64     // the stamp number of the last claim
	open     []Claim    // oldest first
}

func (t claims) claim(q *Queue, c *FlowChange, epoch uint64) FlowResult {
	if q == nil {
		return FlowResult{Status: FlowLost}
	}
	if q.hasRemoved(c.Seq) { // its earlier claim may be gone, and a new stamp would let a second copy through
		return FlowResult{Status: FlowApplied}
	}
	if t[q.id] == nil {
		t[q.id] = new(queueClaims)
	}
	qc := t[q.id]
	qc.dropSettled(q)
	i := qc.find(c.Seq)
	if i < 0 {
		i = len(qc.open)
		qc.open = append(qc.open, Claim{Seq: c.Seq, ClientID: c.Session.ClientID, Session: c.Session.Producer, Stamp: qc.nextStamp(c, epoch)})
	}
	return FlowResult{Status: FlowApplied, Claim: new(qc.open[i])}
}

func (t claims) unclaim(c *FlowChange) FlowResult {
	if qc := t[c.Queue]; qc != nil {
		if i := qc.find(c.Seq); i >= 0 && qc.open[i].Stamp.Number == c.Number {
			qc.open = slices.Delete(qc.open, i, i+1)
		}
	}
	return FlowResult{Status: FlowApplied}
}

func (qc *queueClaims) find(seq uint64) int {
	for i := range qc.open {
		if qc.open[i].Seq == seq {
			return i
		}
	}
	return -1
}

// dropSettled removes claims on messages that have left the queue, starting with the oldest claim. A claim leaks if a node fails between
// the acknowledgement and FlowUnclaim.
func (qc *queueClaims) dropSettled(q *Queue) {
	for len(qc.open) > 0 && q.hasRemoved(qc.open[0].Seq) {
		qc.open = qc.open[1:]
	}
}

// hasRemoved reports whether a message has left the queue.
func (q *Queue) hasRemoved(seq uint64) bool {
	_, stored := q.Lookup(seq)
	return !stored && seq < q.next
}

// nextStamp returns the deduplication stamp for a new claim. The stamp's floor is the number of the producer's oldest open claim. The
// producer ID changes after a forced recovery, because queues may remember numbers from the lost part of the log.
func (qc *queueClaims) nextStamp(c *FlowChange, epoch uint64) Stamp {
	qc.issued++
	floor := qc.issued
	if i := slices.IndexFunc(qc.open, func(open Claim) bool { return open.Stamp.Producer == qc.producer }); i >= 0 {
		floor = qc.open[i].Stamp.Number
	}
	if qc.issued == 1 || qc.epoch != epoch || qc.issued-floor >= claimsPerProducer {
		sum := sha256.Sum256(appendUvarints(c.Session.Producer[:], c.Session.Generation, uint64(c.Queue), epoch, qc.issued))
		qc.producer, qc.epoch, floor = ProducerID(sum[:]), epoch, qc.issued
	}
	return Stamp{Producer: qc.producer, Number: qc.issued, Floor: floor}
}
