package edge

import (
	"slices"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/queue"
)

// movedMessage combines the outcomes of a moved or dead-lettered message that is routed to several queues. A confirm makes
// the source queue drop the message, so the publish is rejected if all destinations were deleted. If only some were deleted,
// the publish is confirmed, because a retry would create duplicates in the remaining queues.
type movedMessage struct {
	receipt   confirm.Receipt
	deletions *pendingDeletions
	queues    uint64
	deleted   atomic.Uint64 // how many of the queues stored nothing because they were deleted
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

// movedPart is the publish of a movedMessage to one target.
type movedPart struct {
	confirm.Hearer
	message *movedMessage
	queues  []queue.ID
}

// countUnstored records that n deleted queues did not store a message. It must be called before r is completed.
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

// completeDeletedParts handles moved messages that a group refused because their destination queues were deleted. It completes their
// receipts as not stored and removes them from the batch, so that the move still succeeds if another group stored the message.
func (e *Edge) completeDeletedParts(f *flight, refused []int) {
	defined := func(id queue.ID) bool { _, ok := e.cfg.Locate(id); return ok }
	for _, i := range refused {
		if part, ok := f.receipts[i].Confirms.(*movedPart); ok && !slices.ContainsFunc(part.queues, defined) {
			e.deletions.completeUnstored(f.receipts[i])
			f.receipts[i].Confirms = nil
		}
	}
}
