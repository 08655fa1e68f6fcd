package edge

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/queue"
)

const (
	// deletionTimeout limits how long a confirm waits for its queue's deletion to finish. After about this long, the reconciler treats the
	// deletion as abandoned and unseals the queue.
	deletionTimeout = 15 * time.Second
	// maxDeferredConfirms limits the number of confirms waiting for queue deletions. Further messages are rejected.
	maxDeferredConfirms = 1 << 16
)

// pendingDeletions defers the confirms for messages published to a sealed queue, which is being deleted and stores nothing new. If the
// deletion completes, the messages are confirmed, as in RabbitMQ. If the deletion is abandoned, they are rejected, because the queue lives
// on without them.
type pendingDeletions struct {
	mu     sync.Mutex
	queues map[queue.ID][]*deferredConfirms
	count  int // number of receipts

	unstored atomic.Uint64 // number of messages whose destination queue was deleted after routing
}

// deferredConfirms holds receipts that all wait for the same set of queues to be deleted.
type deferredConfirms struct {
	receipts []confirm.Receipt
	since    time.Time
	left     int // number of queues not yet deleted; 0 once the receipts are completed
}

// completeUnstored confirms a publish whose queue was deleted after routing, or rejects it if r.MustStore is set.
func (d *pendingDeletions) completeUnstored(r confirm.Receipt) {
	if r.MustStore {
		r.Notify(ErrRefused)
		return
	}
	queues := 1
	if part, ok := r.Confirms.(*movedPart); ok {
		queues = len(part.queues)
	}
	d.countUnstored(r, queues)
	r.Notify(nil)
}

// put defers the confirms in b until the given queues are deleted. It returns false if too many confirms are already deferred.
func (d *pendingDeletions) put(b *deferredConfirms, queues []queue.ID) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.count+len(b.receipts) > maxDeferredConfirms {
		return false
	}
	if d.queues == nil {
		d.queues = make(map[queue.ID][]*deferredConfirms)
	}
	b.since, b.left = time.Now(), len(queues)
	d.count += len(b.receipts)
	for _, id := range queues {
		d.queues[id] = append(d.queues[id], b)
	}
	return true
}

// gone records the deletion of a queue. It confirms the messages that were waiting only for this deletion.
func (d *pendingDeletions) gone(id queue.ID) {
	d.mu.Lock()
	var over []*deferredConfirms
	for _, b := range d.queues[id] {
		if b.left == 0 {
			continue // already rejected, because the deletion of another destination queue timed out
		}
		for _, r := range b.receipts {
			d.countUnstored(r, 1)
		}
		b.left--
		if b.left == 0 {
			d.count -= len(b.receipts)
			over = append(over, b)
		}
	}
	delete(d.queues, id)
	d.mu.Unlock()
	for _, b := range over {
		complete(b.receipts, nil, nil)
	}
}

// stayed times out the wait for a queue's deletion. It rejects the messages that began waiting before the given time.
func (d *pendingDeletions) stayed(id queue.ID, before time.Time) {
	d.mu.Lock()
	var over []*deferredConfirms
	d.queues[id] = slices.DeleteFunc(d.queues[id], func(b *deferredConfirms) bool {
		if b.left > 0 && b.since.Before(before) {
			b.left = 0
			d.count -= len(b.receipts)
			over = append(over, b)
		}
		return b.left == 0
	})
	if len(d.queues[id]) == 0 {
		delete(d.queues, id)
	}
	d.mu.Unlock()
	for _, b := range over {
		complete(b.receipts, nil, ErrRefused)
	}
}

func (d *pendingDeletions) list() []queue.ID {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Collect(maps.Keys(d.queues))
}

// PublishedToDeletedQueues returns the number of messages dropped because the destination queue was deleted after routing.
func (e *Edge) PublishedToDeletedQueues() uint64 { return e.deletions.unstored.Load() }

// checkDeletions completes the deferred confirms for each deletion that has finished or timed out.
func (e *Edge) checkDeletions() {
	for _, id := range e.deletions.list() {
		if _, defined := e.cfg.Locate(id); !defined {
			e.deletions.gone(id)
			continue
		}
		e.deletions.stayed(id, time.Now().Add(-deletionTimeout))
	}
}

// awaitDeletion handles messages refused by sealed queues. It removes their receipts from the batch, and defers the confirms until the
// queues are deleted. The argument "refused" holds ascending indexes into f.receipts.
func (e *Edge) awaitDeletion(f *flight, sealed []queue.ID, refused []int) {
	commands, err := queue.Decode(f.batch)
	if err != nil {
		panic("edge: an applied batch cannot be read: " + err.Error())
	}
	for _, s := range commands[0].(queue.Publish).Sections {
		to := slices.DeleteFunc(slices.Clone(s.Queues), func(id queue.ID) bool { return !slices.Contains(sealed, id) })
		if len(to) == 0 {
			continue
		}
		b := &deferredConfirms{}
		for ordinal := s.First; ordinal < s.First+s.Count; ordinal++ {
			arrival := f.arrived(ordinal)
			if ordinal > s.First && f.arrived(ordinal-1) == arrival {
				continue // a further record of a sub-batch
			}
			if _, refused := slices.BinarySearch(refused, arrival); refused {
				continue
			}
			if f.receipts[arrival].Confirms == nil {
				e.deletions.unstored.Add(uint64(len(to)))
				continue
			}
			if r := f.receipts[arrival]; r.MustStore {
				r.Notify(ErrRefused)
			} else {
				b.receipts = append(b.receipts, r)
			}
			f.receipts[arrival].Confirms = nil
		}
		e.deferConfirms(b, to)
	}
}

func (e *Edge) deferConfirms(b *deferredConfirms, queues []queue.ID) {
	if len(b.receipts) == 0 {
		return
	}
	if !e.deletions.put(b, queues) {
		complete(b.receipts, nil, ErrRefused)
		return
	}
	for _, id := range queues { // catch deletions that finished before b was registered
		if _, defined := e.cfg.Locate(id); !defined {
			e.deletions.gone(id)
		}
	}
}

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
