package stomp

import (
	"context"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/protocol/socket"
	"github.com/warrenmq/warren/broker/protocol/stomp/frame"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// receiptBytes is the approximate memory used by a receipt, excluding its ID.
	receiptBytes = 256
	// maxWaitingReceiptBytes limits the total size of the receipts waiting for a commit. Above the limit, the server stops reading from the
	// connection.
	maxWaitingReceiptBytes = 4 << 20
	// idChunkSize is the allocation size for the buffer that stores receipt IDs.
	idChunkSize = 1 << 10
)

// receipts passes RECEIPT frames to the writer in request order. It implements confirm.Listener and is safe for concurrent use.
type receipts struct {
	writer  *socket.Writer[output]
	refused func(*protocolError) // called when the oldest unsent receipt belongs to a SEND that the broker refused

	mu      sync.Mutex
	waiting []receipt // unsent receipts; waiting[first] blocks the rest until its SEND has an outcome
	first   int
	bytes   int
	sent    uint64        // number of receipts sent; waiting[first] has the tag sent+1
	ids     []byte        // preallocated space for copies of receipt IDs
	changed chan struct{} // non-nil while receipts.await is blocked
}

type receipt struct {
	id    []byte
	frame []byte // if not nil, an encoded ERROR to send instead of a RECEIPT
	ready bool
	err   error // why the SEND was refused
}

// add queues a receipt. If ready is false, the receipt is held until the returned tag is confirmed.
func (r *receipts) add(id []byte, ready bool) (tag uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if cap(r.ids) <= len(id) {
		r.ids = make([]byte, 0, len(id)+idChunkSize)
	}
	id = append(r.ids, id...)
	r.ids = id[len(id):]
	r.waiting = append(r.waiting, receipt{id: id, ready: ready})
	r.bytes += receiptBytes + len(id)
	tag = r.sent + uint64(len(r.waiting)-r.first)
	r.advance()
	return tag
}

// addError queues an ERROR that leaves the connection open, so that it follows the receipts of earlier frames.
func (r *receipts) addError(encoded []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.waiting = append(r.waiting, receipt{frame: encoded, ready: true})
	r.bytes += receiptBytes + len(encoded)
	r.advance()
}

// Confirmed records the outcomes of published SEND frames, which allows their receipts to be sent.
func (r *receipts) Confirmed(tags []uint64, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, tag := range tags {
		if tag > r.sent {
			e := &r.waiting[r.first+int(tag-r.sent-1)]
			e.ready, e.err = err == nil, err
		}
	}
	r.advance()
}

func (r *receipts) advance() {
	for ; r.first < len(r.waiting) && r.waiting[r.first].ready; r.first++ {
		e := &r.waiting[r.first]
		size := receiptBytes + len(e.id) + len(e.frame)
		r.writer.Send(output{receiptID: e.id, encoded: e.frame}, size)
		r.bytes -= size
		r.sent++
	}
	if 2*r.first >= len(r.waiting) {
		n := copy(r.waiting, r.waiting[r.first:])
		clear(r.waiting[n:])
		r.waiting, r.first = r.waiting[:n], 0
	}
	if e := r.refusal(); e != nil {
		r.refused(e)
	}
	if r.changed != nil {
		close(r.changed)
		r.changed = nil
	}
}

// refusal returns the ERROR to send in place of the oldest unsent receipt if the broker refused its SEND, and nil otherwise.
func (r *receipts) refusal() *protocolError {
	if r.first == len(r.waiting) || r.waiting[r.first].err == nil {
		return nil
	}
	e := refusedPublish(r.waiting[r.first].err)
	e.receiptID = r.waiting[r.first].id
	return e
}

// await blocks until the total size of the unsent receipts is within the limit. It fails if ctx is done or the next receipt belongs to a
// refused SEND.
func (r *receipts) await(ctx context.Context, limit int) error {
	for {
		r.mu.Lock()
		refusal, done := r.refusal(), r.bytes <= limit
		if refusal == nil && !done {
			r.changed = make(chan struct{})
		}
		changed := r.changed
		r.mu.Unlock()
		switch {
		case refusal != nil:
			return refusal
		case done:
			return nil
		}
		if !wait.On(ctx, changed) {
			return ctx.Err()
		}
	}
}

// drain waits for a closing connection's outstanding receipts. If a SEND was refused, drain returns that error, which takes
// precedence over any later error.
func (r *receipts) drain(timeout time.Duration) *protocolError {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	refusal, _ := r.await(ctx, 0).(*protocolError) // ignore a timeout; the remaining receipts are then not sent
	return refusal
}

// sendReceipt sends a RECEIPT for f, if f requests one.
func (c *conn) sendReceipt(f *frame.Frame) {
	if id, ok := f.Header("receipt"); ok {
		c.client.Flush() // forward buffered ACKs first: once the client has the RECEIPT, it may expect other connections to see their effect
		c.receipts.add(id, true)
	}
}
