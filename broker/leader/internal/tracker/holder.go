package tracker

import (
	"github.com/warrenmq/warren/broker/leader/internal/seqs"
	"github.com/warrenmq/warren/internal/budget"
)

// Edge mirrors leader.EdgeID.
type Edge struct {
	Node  string
	Epoch uint64
}

// Holder is an owner of unacknowledged messages, usually a subscription. Holders are compared by pointer.
type Holder struct {
	Tag  string // the consumer tag
	Edge Edge
	// Waker is called when the holder is no longer Full. It may be nil.
	Waker interface{ Wake() }

	queue     *Queue   // set with the first message
	held      seqs.Set // lets SettleAll find the messages without scanning those of other holders
	allowance budget.Allowance
}

// Unacked returns the number of messages that h holds.
func (h *Holder) Unacked() int { return h.held.Len() }

const (
	// recordBytes is charged for each unacknowledged message. The record takes 32 bytes. The rest covers Holder.held, and a later requeue
	// in advance, because a requeue must never wait for memory.
	recordBytes = 96
	// groupKeyBytes is added to recordBytes in a queue with message groups or a fair key, where each message may have its own key.
	groupKeyBytes = 224
)

// Full reports whether h is at its limit of unacknowledged messages. It stays full until it settles messages or is granted memory.
func (h *Holder) Full() bool { return h.Unacked() >= h.allowance.Limit() }

// hold adds message seq to h, and charges its record to the memory budget.
func (q *Queue) hold(h *Holder, seq uint64) {
	wasFull := h.Full()
	h.queue = q
	h.held.Add(seq)
	h.recount(wasFull)
}

// drop undoes Queue.hold.
func (h *Holder) drop(seq uint64) {
	wasFull := h.Full()
	h.held.Remove(seq)
	h.recount(wasFull)
}

func (h *Holder) recount(wasFull bool) {
	h.allowance.Update(h.Unacked(), allowanceOwner{h})
	if wasFull && !h.Full() {
		h.wake()
	}
}

func (h *Holder) wake() {
	if h.Waker != nil {
		h.Waker.Wake()
	}
	h.queue.host.Schedule()
}

// ReleaseMemory returns the memory of all records and indexes to the budget. It is called when the engine stops serving the queue.
func (q *Queue) ReleaseMemory() {
	q.ChargeIndex(0)
	for _, m := range q.unacked.All() {
		m.holder.allowance.Update(0, allowanceOwner{m.holder})
	}
}

// allowanceOwner implements budget.AllowanceOwner for a holder.
type allowanceOwner struct{ h *Holder }

func (o allowanceOwner) OpenRecordAccount() (*budget.Account, int64) {
	q := o.h.queue
	account := q.env.Memory.Account(budget.Unacked, q.settings.VHost)
	if q.settings.GroupKey.Valid() || q.settings.FairKey != "" {
		return account, recordBytes + groupKeyBytes
	}
	return account, recordBytes
}

func (o allowanceOwner) RecordsGranted(apply func()) {
	o.h.queue.env.Loop.Post(func() { // if the engine has stopped, ReleaseMemory returns the granted memory
		apply()
		o.h.wake()
	})
}
