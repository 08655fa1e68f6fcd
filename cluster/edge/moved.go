package edge

import (
	"slices"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/queue"
)

// movedMessage combines the outcomes when a moved or dead-lettered message has several destination queues. If all destinations were
// deleted, the publish is rejected, because a confirm would make the source queue drop the only copy. If only some destinations were
// deleted, the publish is confirmed, because a retry would create duplicates in the remaining queues.
type movedMessage struct {
	receipt   confirm.Receipt
	deletions *pendingDeletions
	queues    uint64
	deleted   atomic.Uint64 // number of destination queues deleted before they could store the message
}

// Confirmed completes the original receipt once all destinations have an outcome. If all were deleted, the publish is rejected.
func (m *movedMessage) Confirmed(_ []uint64, err error) {
	switch deleted := m.deleted.Load(); {
	case err != nil:
	case deleted == m.queues:
		err = ErrRefused
	default:
		m.deletions.unstored.Add(deleted)
	}
	m.receipt.Notify(err)
}

// movedPart tracks the outcome of a movedMessage at one Target.
type movedPart struct {
	confirm.Listener
	message *movedMessage
	queues  []queue.ID
}

// countUnstored records that n of a message's destination queues were deleted. Call it before completing r.
func (d *pendingDeletions) countUnstored(r confirm.Receipt, n int) {
	switch h := r.Confirms.(type) {
	case *movedPart:
		h.message.deleted.Add(uint64(n))
	case *movedMessage:
		h.deleted.Add(uint64(n))
	default:
		d.unstored.Add(uint64(n))
	}
}

// completeDeletedParts handles moved messages that a group refused because their destination queues there were deleted. Passing the refusal
// on would fail the whole move, even if another group stored the message. The queues are counted as deleted instead, so the move fails only
// if no queue stored the message. The handled receipts are removed from the batch.
func (e *Edge) completeDeletedParts(f *flight, refused []int) {
	defined := func(id queue.ID) bool { _, ok := e.cfg.Locate(id); return ok }
	for _, i := range refused {
		if part, ok := f.receipts[i].Confirms.(*movedPart); ok && !slices.ContainsFunc(part.queues, defined) {
			e.deletions.completeUnstored(f.receipts[i])
			f.receipts[i].Confirms = nil
		}
	}
}
