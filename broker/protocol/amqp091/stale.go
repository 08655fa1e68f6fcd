package amqp091

import (
	"time"

	"github.com/warrenmq/warren/broker/leader"
)

// Offsets of the redelivered flag in a method frame. The flag follows the frame header, the class and method IDs, and the delivery tag. For
// basic.deliver, add the length of the consumer tag.
const (
	getOkFlagOffset   = 7 + 4 + 8
	deliverFlagOffset = getOkFlagOffset + 1
)

// freshDelivery is a buffered first delivery. Its redelivered flag must be set if the leader's lease expires before the write.
type freshDelivery struct {
	flag  int // position of the redelivered flag in the writer's buffer
	lease *leader.Lease
}

// noteFresh records the position of d's redelivered flag, so that flagStale can set it. Call it just before appending d's method frame.
func (w *writer) noteFresh(d *leader.Delivery, flagOffset int) {
	if d.Lease != nil && !d.Redelivered {
		w.fresh = append(w.fresh, freshDelivery{len(w.buf) + flagOffset, d.Lease})
	}
}

// flagStale marks a buffered delivery as redelivered if its leader's lease has expired, because another consumer may have received the same
// message. A lease can expire while the delivery is buffered, so flagStale runs immediately before the write.
func (w *writer) flagStale() {
	if len(w.fresh) == 0 {
		return
	}
	now := time.Now()
	var lease *leader.Lease
	expired := false
	for _, d := range w.fresh {
		if d.lease != lease {
			lease, expired = d.lease, d.lease.Expired(now)
		}
		if expired {
			w.buf[d.flag] |= 1
		}
	}
	clear(w.fresh)
	w.fresh = w.fresh[:0]
}
