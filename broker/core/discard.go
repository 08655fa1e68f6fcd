package core

import (
	"github.com/warrenmq/warren/broker/core/unacked"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

// discardUnselected returns the deliveries that match the consumer's filter. It settles the others as skipped and refunds their credit (see
// ConsumeOptions.DiscardUnselected). The caller holds k.events.
//
// The queue can count skipped messages only if they are settled explicitly, so it treats even a NoAck consumer as one that acknowledges.
// Such a client sends no acks, so discardUnselected acknowledges the matching messages on its behalf.
func (k *Consumer) discardUnselected(ds []leader.Delivery) (selected []leader.Delivery) {
	var discarded, acknowledged []queue.Range
	var bytes int64
	for i := range ds {
		if ok, _ := k.localFilter.Match(&ds[i].Message); ok {
			selected = append(selected, ds[i])
			if k.NoAck {
				acknowledged = unacked.AppendSeq(acknowledged, ds[i].Seq)
			}
			continue
		}
		discarded = unacked.AppendSeq(discarded, ds[i].Seq)
		bytes += ds[i].Cost()
	}
	skipped := len(ds) - len(selected)
	counters := &k.session.c.cfg.Stats.Filters.Queues
	counters.Evaluated.Add(uint64(len(ds)))
	counters.Skipped.Add(uint64(skipped))
	if len(acknowledged) > 0 {
		k.sub.Settle(leader.Ack, unacked.Normalize(acknowledged))
	}
	if skipped == 0 {
		return selected
	}
	for i := range selected { // copy these out of the shared buffer, or they would keep the skipped messages in memory
		selected[i].Message.Detach(nil)
	}
	k.Memory.Release(bytes)
	k.sub.Settle(leader.Skip, unacked.Normalize(discarded))
	if k.NoAck && !k.ExplicitCredit { // message credit is unlimited, so refund only the bytes
		k.sub.Credit(0, bytes)
	} else {
		k.sub.Credit(skipped, bytes)
	}
	return selected
}
