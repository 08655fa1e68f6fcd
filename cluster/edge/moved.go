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

// Confirmed receives the combined outcome of all parts.
func (m *movedMessage) Confirmed(_ []uint64, err error) {
	switch deleted := m.deleted.Load(); {
	case err != nil:
	case deleted == m.queues:
		err = ErrRefused
	default:
		m.deletions.unstored.Add(deleted)
	}
	m.receipt.Tell(err)
}

// movedPart tracks the outcome of a movedMessage at one Target.
type movedPart struct {
	confirm.Hearer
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

// completeDeletedParts handles moved messages that this group refused because their destination queues were deleted. A refusal would fail
// the whole move, even if a queue in another group stored the message. It therefore reports them as merely not stored, which lets
// movedMessage decide, and removes their receipts from the batch.
func (e *Edge) completeDeletedParts(f *flight, refused []int) {
	defined := func(id queue.ID) bool { _, ok := e.cfg.Locate(id); return ok }
	for _, i := range refused {
		if part, ok := f.receipts[i].Confirms.(*movedPart); ok && !slices.ContainsFunc(part.queues, defined) {
			e.deletions.completeUnstored(f.receipts[i])
			f.receipts[i].Confirms = nil
		}
	}
}
