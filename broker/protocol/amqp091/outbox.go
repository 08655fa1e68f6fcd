package amqp091

import (
	"context"
	"sync"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/wait"
)

// outbox holds a connection's pending output: responses, deliveries and confirms. Each kind is bounded. Deliveries are limited by consumer
// credit, and confirms by the limit on unconfirmed bytes. The reader goroutine blocks while the responses exceed maxResponseBytes,
// or the memory that the node can spare for them.
type outbox struct {
	wake chan struct{} // wakes the writer goroutine when there is output
	room chan struct{} // wakes the reader goroutine when there is space for responses

	mu            sync.Mutex
	items         []item
	confirms      []confirms // ordered by position
	responseBytes int        // total size of the response frames that are queued or being written
	idle          bool       // the writer waits
	full          bool       // the reader waits
	ended         bool       // no more output is accepted

	queued, writing int          // number of responses in items, and in the writer's batch
	share           budget.Share // the memory of the responses
}

// item is one unit of output: either encoded frames or a delivery.
type item struct {
	frames   []byte
	to       *consumer
	tag      uint64
	delivery leader.Delivery
	get      *getContent // set if frames is basic.get-ok
}

// maxResponseBytes limits the total size of a client's unread responses.
const maxResponseBytes = 1 << 20

// itemBytes is the approximate memory of a queued response, without its frames.
const itemBytes = 256

func newOutbox() outbox {
	return outbox{wake: make(chan struct{}, 1), room: make(chan struct{}, 1)}
}

// send queues complete frames.
func (o *outbox) send(frames []byte) {
	o.mu.Lock()
	o.put(frames)
	o.unlockAndWake()
}

// end queues the connection's last frames, if any.
func (o *outbox) end(frames []byte) {
	o.mu.Lock()
	o.put(frames)
	o.ended = true
	o.unlockAndWake()
}

// abandon discards all pending output when the socket can no longer be written to.
func (o *outbox) abandon() {
	o.mu.Lock()
	o.ended = true
	o.items, o.confirms, o.responseBytes = nil, nil, 0
	o.share.Close()
	o.mu.Unlock()
	wait.Signal(o.room)
}

// put queues encoded frames for the writer goroutine. The caller must hold the mutex.
func (o *outbox) put(frames []byte) {
	if o.ended || len(frames) == 0 {
		return
	}
	o.items = append(o.items, item{frames: frames})
	o.queued++
	o.responseBytes += len(frames)
}

// resizeShare adjusts o.share to the unread responses, and reports whether they are within both limits. The caller must hold the mutex.
func (o *outbox) resizeShare() (fits bool) {
	return o.responseBytes <= maxResponseBytes && o.share.Resize(o.responseBytes+(o.queued+o.writing)*itemBytes)
}

// needsWake reports whether the writer must be woken. The mutex is held.
func (o *outbox) needsWake() bool {
	wake := o.idle
	o.idle = false
	return wake
}

func (o *outbox) wakeWriter(wake bool) {
	if wake {
		wait.Signal(o.wake)
	}
}

// unlockAndWake unlocks the mutex and wakes the writer goroutine if necessary.
func (o *outbox) unlockAndWake() {
	wake := o.needsWake()
	o.mu.Unlock()
	o.wakeWriter(wake)
}

// awaitRoom blocks the reader goroutine while the client has too many unread responses.
func (o *outbox) awaitRoom(ctx context.Context) {
	for {
		o.mu.Lock()
		o.full = !o.ended && !o.resizeShare()
		full := o.full
		o.mu.Unlock()
		if !full || !wait.On(ctx, o.room) {
			return
		}
	}
}

// batch is the output returned by one call to outbox.take.
type batch struct {
	items    []item
	confirms []confirms
	ended    bool
}

// take moves the pending output into b, reusing b's memory. The "written" argument is the number of response bytes that the writer has sent
// since the last call.
func (o *outbox) take(b *batch, written int) (some bool) {
	clear(b.items)
	clear(b.confirms)

	o.mu.Lock()
	o.responseBytes -= written
	o.queued, o.writing = 0, o.queued
	room := o.resizeShare() && o.full
	if room {
		o.full = false
	}
	b.items, o.items = o.items, b.items[:0]
	b.confirms, o.confirms = o.confirms, b.confirms[:0]
	for i := range b.confirms {
		b.confirms[i].ch.sealConfirms()
	}
	b.ended = o.ended
	some = len(b.items) > 0 || len(b.confirms) > 0
	o.idle = !some && !o.ended
	o.mu.Unlock()
	if room {
		wait.Signal(o.room)
	}
	return some
}

// trim frees slices that grew large during a burst.
func (o *outbox) trim(b *batch) {
	*b = batch{}
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.items) == 0 {
		o.items = nil
	}
	if len(o.confirms) == 0 {
		o.confirms = nil
	}
}
