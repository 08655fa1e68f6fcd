package socket

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/wait"
)

// Encoder turns a front end's queued items into bytes. Its methods run on the writing goroutine, without the
// Writer's lock, and may call Send.
type Encoder[T any] interface {
	// Encode appends an item to out. It runs right before the write.
	Encode(out *Output, item *T)
	// Written is called after the items have been written. It must not retain the slice.
	Written(items []T)
	// Failed reports that the socket is broken. It is called at most once, and nothing is written afterward.
	Failed(err error)
}

// MaxPending limits a client's unread responses, in bytes. Above the limit, the server stops reading from the connection.
// The server stops earlier if the unread responses of all connections have used up their pool; see budget.Share.
const MaxPending = 1 << 20

// Writer writes items to a client in order. Any goroutine may call its methods, and only AwaitRoom blocks.
type Writer[T any] struct {
	conn    net.Conn
	client  *core.Client
	encoder Encoder[T]
	timeout time.Duration
	queues  *Pool[T]

	mu      sync.Mutex
	queue   *[]T          // nil while empty
	queued  int           // response bytes in queue
	pending int           // total size of the responses that are queued or being written
	share   *budget.Share // the memory of the pending responses; nil before Init
	wroteAt time.Time     // when the last batch with any bytes was written
	running bool
	closed  bool
	room    chan struct{} // non-nil while AwaitRoom is blocked
	done    chan struct{} // made by Close
}

// Pool recycles the slices in which a front end's Writers queue their output. The zero value is ready to use.
type Pool[T any] struct{ pool sync.Pool }

// maxPooledItems is the maximum capacity of a recycled item queue.
const maxPooledItems = 4096

func (p *Pool[T]) get() *[]T {
	if queue, ok := p.pool.Get().(*[]T); ok {
		return queue
	}
	return new([]T)
}

func (p *Pool[T]) put(queue *[]T) {
	if cap(*queue) <= maxPooledItems {
		clear(*queue)
		*queue = (*queue)[:0]
		p.pool.Put(queue)
	}
}

// Init prepares a Writer. Written bytes count toward the client's traffic statistics. The timeout applies to each socket write.
func (w *Writer[T]) Init(conn net.Conn, client *core.Client, encoder Encoder[T], timeout time.Duration, queues *Pool[T]) {
	w.conn, w.client, w.encoder, w.timeout, w.queues = conn, client, encoder, timeout, queues
	w.share = new(client.NewResponseShare())
}

// Send queues an item and reports whether the Writer accepted it. For a response, responseBytes is the item's approximate memory use. For a
// delivery, pass 0, because credit already limits deliveries.
func (w *Writer[T]) Send(item T, responseBytes int) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed {
		return false
	}
	if w.queue == nil {
		w.queue = w.queues.get()
	}
	*w.queue = append(*w.queue, item)
	w.queued += responseBytes
	w.pending += responseBytes
	if !w.running {
		w.running = true
		go w.run()
	}
	return true
}

// AwaitRoom blocks until the unwritten responses are within the limits described at MaxPending, or until ctx is done.
// The reader goroutine calls it.
func (w *Writer[T]) AwaitRoom(ctx context.Context) {
	w.mu.Lock()
	fits := w.resizeShare()
	if fits || w.closed {
		w.mu.Unlock()
		return
	}
	room := make(chan struct{})
	w.room = room
	w.mu.Unlock()
	wait.On(ctx, room)
}

// Status implements core.Conn.Status.
func (w *Writer[T]) Status() core.Status {
	w.mu.Lock()
	defer w.mu.Unlock()
	return core.Status{Closing: w.closed, Pending: w.pending, Stalled: w.room != nil}
}

// Close queues the final items and makes the Writer reject any further items. Repeated calls queue nothing. The returned channel is closed
// when everything is written or the socket has failed. Close does not close the socket.
func (w *Writer[T]) Close(last ...T) <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.done != nil {
		return w.done
	}
	if len(last) > 0 && !w.closed {
		if w.queue == nil {
			w.queue = w.queues.get()
		}
		*w.queue = append(*w.queue, last...)
	}
	w.closed, w.done = true, make(chan struct{})
	w.wakeReader()
	if !w.running {
		w.running = true
		go w.run()
	}
	return w.done
}

// resizeShare adjusts w.share to the pending responses, and reports whether they are within both limits.
func (w *Writer[T]) resizeShare() (fits bool) {
	return w.pending <= MaxPending && (w.share == nil || w.share.Resize(w.pending))
}

// wakeReader releases the memory of the written responses, and ends AwaitRoom if it has no reason to wait anymore.
func (w *Writer[T]) wakeReader() {
	fits := w.resizeShare()
	if w.room != nil && (fits || w.closed) {
		close(w.room)
		w.room = nil
	}
}

// run writes until the queue is empty.
func (w *Writer[T]) run() {
	out := newOutput(w.conn, w.client, w.timeout)
	defer out.free()
	for queue, bytes := w.take(out, 0); queue != nil; queue, bytes = w.take(out, bytes) {
		if err := w.write(out, *queue); err != nil {
			w.mu.Lock()
			w.closed, w.queue, w.queued, w.pending, bytes = true, nil, 0, 0, 0
			w.mu.Unlock()
			w.encoder.Failed(err)
		}
		w.queues.put(queue)
	}
}

// take subtracts the response bytes just written from w.pending. It returns the next items to write and the size of the responses among
// them. If there are none, it marks the writer goroutine as stopped and returns nil, so run must exit.
func (w *Writer[T]) take(out *Output, written int) (queue *[]T, bytes int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if out.wrote {
		w.wroteAt = out.Now
	}
	w.pending -= written
	w.wakeReader()
	queue, bytes, w.queue, w.queued = w.queue, w.queued, nil, 0
	w.running = queue != nil
	if !w.running && w.done != nil {
		close(w.done)
	}
	return queue, bytes
}

func (w *Writer[T]) write(out *Output, items []T) error {
	first := 0
	for i := range items {
		w.encoder.Encode(out, &items[i])
		if len(out.B) < flushBytes && i < len(items)-1 && out.err == nil {
			continue
		}
		out.Flush()
		if out.err != nil {
			return out.err
		}
		w.encoder.Written(items[first : i+1])
		clear(items[first : i+1]) // do not keep the bodies in memory while later items wait for the socket
		first = i + 1
	}
	return nil
}
