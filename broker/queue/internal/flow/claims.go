package flow

import (
	"crypto/sha256"
	"slices"

	"github.com/warrenmq/warren/broker/queue/internal/ident"
	"github.com/warrenmq/warren/internal/varint"
	"github.com/warrenmq/warren/internal/xmaps"
)

// claimsPerProducer limits the distance between a claim's stamp number and the stamp's floor. At the limit, new claims get a new producer
// ID. Otherwise a slow claim would pin the floor, and the receiving queue would eventually forget that claim's number.
const claimsPerProducer = ident.MaxStampsPerProducer / 4

// Claims holds the open claims of each shared subscription's queue. A queue's entry is deleted with the queue.
type Claims map[ident.ID]*queueClaims

type queueClaims struct {
	epoch    uint64           // the recovery epoch in which producer was chosen; from level 7, the term
	producer ident.ProducerID // producer ID for the stamps of new claims
	issued   uint64           // the stamp number of the last claim
	open     []Claim          // oldest first
}

// Claim applies ClaimMessage for an existing queue. The removed function reports whether a message has left that queue.
func (t Claims) Claim(c *Change, epoch uint64, removed func(seq uint64) bool) Result {
	if removed(c.Seq) { // its earlier claim may be gone, and a new stamp would let a second copy through
		return Result{Status: Applied}
	}
	qc := xmaps.GetOrNew(&t, c.Queue)
	qc.dropSettled(removed)
	i := qc.find(c.Seq)
	if i < 0 {
		i = len(qc.open)
		qc.open = append(qc.open, Claim{Seq: c.Seq, ClientID: c.Session.ClientID, Session: c.Session.Producer, Stamp: qc.nextStamp(c, epoch)})
	}
	return Result{Status: Applied, Claim: new(qc.open[i])}
}

// Unclaim applies UnclaimMessage.
func (t Claims) Unclaim(c *Change) Result {
	if qc := t[c.Queue]; qc != nil {
		if i := qc.find(c.Seq); i >= 0 && qc.open[i].Stamp.Number == c.Number {
			qc.open = slices.Delete(qc.open, i, i+1)
		}
	}
	return Result{Status: Applied}
}

func (qc *queueClaims) find(seq uint64) int {
	return slices.IndexFunc(qc.open, func(c Claim) bool { return c.Seq == seq })
}

// dropSettled removes claims on messages that have left the queue, starting with the oldest claim. A claim leaks if a node fails between
// the acknowledgement and UnclaimMessage.
func (qc *queueClaims) dropSettled(removed func(seq uint64) bool) {
	for len(qc.open) > 0 && removed(qc.open[0].Seq) {
		qc.open = qc.open[1:]
	}
}

// nextStamp returns the deduplication stamp for a new claim. The stamp's floor is the number of the producer's oldest open claim. The
// producer ID changes with the epoch, because queues may remember numbers from a lost part of the log.
func (qc *queueClaims) nextStamp(c *Change, epoch uint64) ident.Stamp {
	qc.issued++
	floor := qc.issued
	if i := slices.IndexFunc(qc.open, func(open Claim) bool { return open.Stamp.Producer == qc.producer }); i >= 0 {
		floor = qc.open[i].Stamp.Number
	}
	if qc.issued == 1 || qc.epoch != epoch || qc.issued-floor >= claimsPerProducer {
		sum := sha256.Sum256(varint.AppendUvarints(c.Session.Producer[:], c.Session.Generation, uint64(c.Queue), epoch, qc.issued))
		qc.producer, qc.epoch, floor = ident.ProducerID(sum[:]), epoch, qc.issued
	}
	return ident.Stamp{Producer: qc.producer, Number: qc.issued, Floor: floor}
}
