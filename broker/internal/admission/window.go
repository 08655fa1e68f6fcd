// Package admission paces the work that clients cause in the meta group.
//
// Every step of such work has a deadline. If a node started all requests at once, they would share the CPU, miss their deadlines together
// and be retried, so that none would complete. A Window therefore lets only a few requests run at a time. The others wait without a
// deadline and without using CPU, and each starts when an earlier one has finished. Requests that run together share log entries.
package admission

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/stats"
)

const (
	// MinSlots and MaxSlots bound the size of a Window. Slow requests shrink the window, even if the cause is a slow disk rather than load.
	// The minimum ensures that many requests can still share each log entry.
	MinSlots = 32
	MaxSlots = 256
	// targetLatency is how long an admitted request should take. It is far below the deadlines, the metadata lease and Raft's timeouts.
	targetLatency = 250 * time.Millisecond
	// maxHold is how long a request with one slot may keep it; more slots may be kept proportionally longer. A slower request is most likely
	// waiting for something other than CPU, such as a queue group without a leader. It continues without its slots, so that others can start.
	maxHold = time.Second
	// dropAfter is how long a request must have waited before it can be dropped. A client that closes its socket right after a request
	// is thus still served by a node that is not overloaded.
	dropAfter = 250 * time.Millisecond
)

// ErrGone means that a request was dropped because its client had disconnected.
var ErrGone = errors.New("the client disconnected while its request waited for admission")

// Window limits how many requests run at a time. It grows while requests finish quickly, and shrinks when they do not.
// Any goroutine may call its methods.
type Window struct {
	current func(context.Context) error
	stats   *stats.Admission

	mu      sync.Mutex
	slots   int
	used    int
	running int              // the number of virtual hosts that hold slots
	lines   map[string]*line // by virtual host; only those with running or waiting requests
	waiting []*line          // the lines with waiting requests, least recently served first
}

// NewWindow returns a Window. The function current must return nil once this node has caught up with the meta group, and an error if
// that takes too long. A request that had to wait starts only after current has succeeded.
func NewWindow(current func(context.Context) error, s *stats.Admission) *Window {
	return &Window{current: current, stats: s, slots: 2 * MinSlots, lines: make(map[string]*line)}
}

// Enter waits until a request may start. An ordinary request takes one slot. On success, the caller must call Leave on the Ticket.
// Enter fails if ctx ends, if the client has gone (see DropIf), or if the node cannot reach a majority.
func (w *Window) Enter(ctx context.Context, vhost string, slots int) (*Ticket, error) {
	t := &Ticket{window: w, slots: min(slots, MaxSlots)}
	admitted := w.join(vhost, t)
	if !admitted {
		if err := w.await(ctx, t); err != nil {
			return nil, err
		}
	}
	t.started = time.Now()
	t.expiry = time.AfterFunc(time.Duration(t.slots)*maxHold, func() { w.finish(t) })
	w.stats.Admitted.Add(1)
	return t, nil
}

// join gives t its slots and returns true, or puts t in line.
func (w *Window) join(vhost string, t *Ticket) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	l := w.lines[vhost]
	if l == nil {
		l = &line{vhost: vhost}
		w.lines[vhost] = l
	}
	t.line = l
	if l.tickets.Len() == 0 {
		if w.hasRoomFor(l) {
			w.grant(t)
			return true
		}
		w.waiting = append(w.waiting, l)
	}
	t.decided, t.position = make(chan error, 1), l.tickets.PushBack(t)
	return false
}

// hasRoomFor reports whether a request of l may start. A virtual host with no running request may exceed the window, so that it does
// not have to wait for the slow requests of another virtual host.
func (w *Window) hasRoomFor(l *line) bool {
	return w.used < w.slots || (l.used == 0 && w.running < MinSlots)
}

func (w *Window) grant(t *Ticket) {
	if t.line.used == 0 {
		w.running++
	}
	t.held = true
	t.line.used += t.slots
	w.used += t.slots
}

// await waits until t has its slots and may start. After an error, t is out of the line and holds no slots.
func (w *Window) await(ctx context.Context, t *Ticket) error {
	w.stats.Waiting.Add(1)
	defer w.stats.Waiting.Add(-1)
	joined := time.Now()
	stop := startWhileWaiting(ctx)
	select {
	case err := <-t.decided:
		stop()
		if err != nil {
			return err
		}
	case <-ctx.Done():
		stop()
		w.drop(t)
		return ctx.Err()
	}
	if time.Since(joined) >= dropAfter && isGone(ctx) {
		w.drop(t)
		return ErrGone
	}
	err := w.current(ctx)
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		w.drop(t)
		return ctx.Err()
	}
	err = fmt.Errorf("wait for admission: %w", err)
	w.failAll(t, err)
	return err
}

// drop removes a request whose client no longer waits for it.
func (w *Window) drop(t *Ticket) {
	w.stats.Dropped.Add(1)
	w.mu.Lock()
	defer w.mu.Unlock()
	t.line.clientGaveUp(t.held)
	w.remove(t)
	w.admitWaiting()
}

// failAll removes t and fails all waiting requests when no majority is reachable. If the requests stayed in line, they would be admitted a
// few at a time, and each batch would wait for its own timeout.
func (w *Window) failAll(t *Ticket, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.remove(t)
	for len(w.waiting) > 0 {
		next := w.waiting[0].next()
		w.remove(next)
		next.decided <- err
	}
}

// finish frees the slots of a request that has run, and adjusts the size of the window.
func (w *Window) finish(t *Ticket) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !t.held {
		return
	}
	if time.Since(t.started) > targetLatency {
		w.slots = max(w.slots-t.slots, MinSlots)
	} else if len(w.waiting) > 0 {
		w.slots = min(w.slots+1, MaxSlots)
	}
	w.remove(t)
	w.admitWaiting()
}

// remove takes t out of its line, or frees its slots. It does nothing if t has already been removed.
func (w *Window) remove(t *Ticket) {
	l := t.line
	switch {
	case t.position != nil:
		w.dequeue(t)
	case t.held:
		t.held = false
		l.used -= t.slots
		w.used -= t.slots
		if l.used == 0 {
			w.running--
		}
	default:
		return
	}
	if l.used == 0 && l.tickets.Len() == 0 {
		delete(w.lines, l.vhost)
	}
}

// dequeue takes t out of its line, and moves that line behind the other waiting lines.
func (w *Window) dequeue(t *Ticket) {
	l := t.line
	l.tickets.Remove(t.position)
	t.position = nil
	w.waiting = slices.DeleteFunc(w.waiting, func(other *line) bool { return other == l })
	if l.tickets.Len() > 0 {
		w.waiting = append(w.waiting, l)
	}
}

// admitWaiting gives each free slot to the waiting virtual host that holds the fewest slots.
func (w *Window) admitWaiting() {
	for len(w.waiting) > 0 {
		l := slices.MinFunc(w.waiting, func(a, b *line) int { return a.used - b.used })
		if !w.hasRoomFor(l) {
			return
		}
		t := l.next()
		w.dequeue(t)
		w.grant(t)
		t.decided <- nil
	}
}
