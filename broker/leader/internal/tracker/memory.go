package tracker

import "github.com/warrenmq/warren/internal/budget"

const (
	// recordBytes is charged for each unacknowledged message. The record takes 32 bytes. The rest covers a later requeue in advance,
	// because a requeue must never wait for memory.
	recordBytes = 96
	// groupKeyBytes is added to recordBytes in a queue with message groups, where each message may have its own key.
	groupKeyBytes = 224
)

// Full reports whether h is at its limit of unacknowledged messages. It stays full until it settles messages or is granted memory.
func (h *Holder) Full() bool { return h.count >= h.allowance.Limit() }

// setCount changes the number of messages that h holds, and charges their records to the memory budget.
func (q *Queue) setCount(h *Holder, count int) {
	wasFull := h.Full()
	h.count = count
	h.allowance.Update(count, allowanceOwner{q})
	if wasFull && !h.Full() {
		q.host.Schedule()
	}
}

// ReleaseMemory returns the memory of all records to the budget. It is called when the engine stops serving the queue.
func (q *Queue) ReleaseMemory() {
	for _, m := range q.unacked.All() {
		m.holder.allowance.Update(0, allowanceOwner{q})
	}
}

// allowanceOwner implements budget.AllowanceOwner for the holders of one queue.
type allowanceOwner struct{ q *Queue }

func (o allowanceOwner) OpenRecordAccount() (*budget.Account, int64) {
	account := o.q.env.Memory.Account(budget.Unacked, o.q.settings.VHost)
	if o.q.settings.GroupKey.Valid() {
		return account, recordBytes + groupKeyBytes
	}
	return account, recordBytes
}

func (o allowanceOwner) RecordsGranted(apply func()) {
	o.q.env.Loop.Post(func() { // if the engine has stopped, ReleaseMemory returns the granted memory
		apply()
		o.q.host.Schedule()
	})
}
