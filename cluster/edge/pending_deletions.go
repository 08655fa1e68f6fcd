package edge

import (
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/queue"
)

const (
	// deletionTimeout is how long a publisher waits for the end of a deletion. The
	// reconciler opens a queue again that is still defined after about as long.
	deletionTimeout = 15 * time.Second
	// maxDeferredConfirms bounds the messages that wait so: what is beyond it is refused.
	maxDeferredConfirms = 1 << 16
)

// pendingDeletions are the messages whose queue was being deleted when they came. A queue
// that is sealed took none of them; as in RabbitMQ they are confirmed when it is
// gone. Should it stay, they are refused: nothing is confirmed that is nowhere.
type pendingDeletions struct {
	mu     sync.Mutex
	queues map[queue.ID][]*deferredConfirms
	count  int // of receipts
}

// deferredConfirms are messages that wait for the end of the same queues.
type deferredConfirms struct {
	receipts []confirm.Receipt
	since    time.Time
	left     int // queues that are not gone yet; 0: the receipts were told
}

// put lets b wait for the ends of queues; false when too many wait already.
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

// gone ends the waits for a queue that is not defined any more.
func (d *pendingDeletions) gone(id queue.ID) {
	d.mu.Lock()
	var over []*deferredConfirms
	for _, b := range d.queues[id] {
		if b.left == 0 {
			continue // refused for another queue's sake
		}
		if b.left--; b.left == 0 {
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

// stayed refuses what waits for a queue since before that time.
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

func (d *pendingDeletions) list() (ids []queue.ID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for id := range d.queues {
		ids = append(ids, id)
	}
	return ids
}

// checkDeletions looks whether queues that were being deleted are gone, or stay.
func (e *Edge) checkDeletions() {
	for _, id := range e.deletions.list() {
		if _, defined := e.cfg.Locate(id); !defined {
			e.deletions.gone(id)
			continue
		}
		e.deletions.stayed(id, time.Now().Add(-deletionTimeout))
	}
}

// awaitDeletion takes the receipts of a batch's messages out of it that sealed queues did
// not take, to be told when those are gone. refused are arrival numbers, ascending.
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
			if _, refused := slices.BinarySearch(refused, arrival); refused || f.receipts[arrival].Confirms == nil {
				continue
			}
			b.receipts = append(b.receipts, f.receipts[arrival])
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
	for _, id := range queues { // Forget may have come before
		if _, defined := e.cfg.Locate(id); !defined {
			e.deletions.gone(id)
		}
	}
}
