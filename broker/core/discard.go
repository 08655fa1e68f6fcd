package core

import (
	"github.com/warrenmq/warren/broker/core/unacked"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

// discardUnselected acknowledges the deliveries that the consumer's filter does not select, returns their credit, and
// returns the others. See ConsumeOptions.DiscardUnselected. The caller holds k.events.
func (k *Consumer) discardUnselected(ds []leader.Delivery) (selected []leader.Delivery) {
	var discarded []queue.Range
	var bytes int64
	for i := range ds {
		if ok, _ := k.localFilter.Match(&ds[i].Message); ok {
			selected = append(selected, ds[i])
			continue
		}
		discarded = unacked.AppendSeq(discarded, ds[i].Seq)
		bytes += ds[i].Cost()
	}
	skipped := len(ds) - len(selected)
	counters := &k.session.c.cfg.Stats.Filters.Queues
	counters.Evaluated.Add(uint64(len(ds)))
	counters.Skipped.Add(uint64(skipped))
	switch {
	case skipped == 0:
	case k.NoAck && k.ExplicitCredit:
		k.sub.Credit(skipped, bytes)
	case k.NoAck:
		k.sub.Credit(0, bytes)
	default:
		k.sub.Settle(leader.Ack, unacked.Normalize(discarded))
		k.sub.Credit(skipped, bytes)
	}
	return selected
}
