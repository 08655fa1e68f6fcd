package leader

import "github.com/warrenmq/warren/broker/queue"

// losses holds each queue's counts of lost messages at the previous call of Engine.Changed. It omits queues that never lost one.
type losses map[queue.ID]queue.LossCounts

// update records a queue's counts, and returns their increase.
func (l losses) update(sq *queue.Queue) map[queue.Counter]uint64 {
	now, earlier := sq.LossCounts(), l[sq.ID()]
	if now == earlier {
		return nil
	}
	l[sq.ID()] = now
	return now.Since(&earlier)
}
