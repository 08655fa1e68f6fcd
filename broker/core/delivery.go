package core

import (
	"time"

	"github.com/warrenmq/warren/broker/leader"
)

var errDeliveriesStalled = &Error{Kind: ResourceError,
	Text: "the client accepted no deliveries within the write timeout while other consumers waited for their memory"}

// Delivery is a message for a Consumer. Its slices are immutable.
type Delivery struct {
	leader.Delivery
	Consumer *Consumer
	Tag      uint64 // unique and increasing in the session

	cost int64 // byte credit that the delivery uses
}

// MayBeDuplicate reports whether the message must be flagged as redelivered. Even a first delivery needs the flag once its lease has
// expired, because another consumer may have received the message by then. Call it right before writing to the socket.
func (d *Delivery) MayBeDuplicate(now time.Time) bool {
	return d.Redelivered || (d.Lease != nil && d.Lease.Expired(now))
}

// Discard refunds the byte credit of an unsent delivery. It does not settle the message. Any goroutine may call it.
func (d *Delivery) Discard() { d.Consumer.returnBytes(d.cost) }

// Abandon frees the memory of an unsent delivery whose consumer is about to be closed. Unlike Discard, it returns no credit.
// Any goroutine may call it. It does nothing for the zero Delivery.
func (d *Delivery) Abandon() {
	if d.Consumer != nil {
		d.Consumer.Memory.Release(d.cost)
	}
}

// returnBytes frees the memory of deliveries, and returns their byte credit to the leader. It accumulates small amounts of
// credit, so that it sends few credit updates.
func (k *Consumer) returnBytes(bytes int64) {
	k.Memory.Release(bytes)
	k.mu.Lock()
	k.written += bytes
	bytes = 0
	if k.written >= k.Window/4 && !k.ended {
		bytes, k.written = k.written, 0
	}
	k.mu.Unlock()
	if bytes > 0 {
		k.sub.Credit(0, bytes)
	}
}

// Written counts the deliveries written to the socket and refunds their byte credit. The zero value is ready to use. For each write, a
// single goroutine calls Add once per delivery and then calls Flush.
type Written struct {
	consumer               *Consumer
	delivered, redelivered int
	bytes                  int64
}

// Add records a delivery.
func (w *Written) Add(d *Delivery) {
	if w.consumer != d.Consumer {
		w.Flush()
		w.consumer = d.Consumer
	}
	w.delivered++
	w.bytes += d.cost
	if d.Redelivered {
		w.redelivered++
	}
}

// Flush adds the recorded deliveries to the statistics and refunds their byte credit.
func (w *Written) Flush() {
	if k := w.consumer; k != nil {
		k.CountDeliveries(w.delivered, w.redelivered)
		k.returnBytes(w.bytes)
		*w = Written{}
	}
}
