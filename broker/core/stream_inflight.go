package core

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xmaps"
)

// AwaitStreamEntries waits until the entries that this node has accepted for a publisher reference have their outcomes.
func (b *Broker) AwaitStreamEntries(ctx context.Context, stream queue.ID, reference string) error {
	return b.namedPublishers.await(ctx, publisherName{stream, reference})
}

// A connection has no unread input once it has been found in idleSamples socket reads, because a read of waiting data takes microseconds.
// The samples need not be consecutive, so a busy publisher passes too. They span enough time for the client's kernel to send the data that
// a full receive window has held back.
const (
	idleSamples        = 10
	idleSampleInterval = 5 * time.Millisecond
)

// AwaitStreamInput waits until the connection of one generation of a named publisher has handled its waiting input, or the publisher is
// closed. Entries can wait there behind an alarm, a quota or a request, even after their client has gone.
//
// A connection's own query must not wait for this. Two connections that query each other's publishers at the same time wait for each other
// until one query fails with a temporary error.
func (b *Broker) AwaitStreamInput(ctx context.Context, stream queue.ID, reference string, generation uint64) error {
	e := b.namedPublishers.findOpen(publisherName{stream, reference}, func(e *entriesInFlight) bool { return e.generation == generation })
	for idle := 0; e != nil && idle < idleSamples && !e.isClosed(); {
		if !wait.Sleep(ctx, idleSampleInterval) {
			return fmt.Errorf("the connection of publisher '%s' has unread input: %w", reference, ctx.Err())
		}
		if e.client.reading.Load() {
			idle++
		}
	}
	return nil
}

// namedPublishers lists the node's named stream publishers. A closed publisher stays until its entries have their outcomes, because the
// stream may still store them. The zero value is empty.
type namedPublishers struct {
	mu     sync.Mutex
	byName map[publisherName][]*entriesInFlight
}

type publisherName struct {
	stream    queue.ID
	reference string
}

// entriesInFlight counts the entries of one named publisher. Its methods do nothing for nil, which stands for an unnamed publisher.
type entriesInFlight struct {
	owner      *namedPublishers
	name       publisherName
	generation uint64
	client     *Client
	sent       atomic.Uint64

	// Guarded by owner.mu.
	done    uint64
	closed  bool
	changed chan struct{} // closed when done changes; nil if nothing waits
}

func (ps *namedPublishers) add(name publisherName, generation uint64, client *Client) *entriesInFlight {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	e := &entriesInFlight{owner: ps, name: name, generation: generation, client: client}
	xmaps.Put(&ps.byName, name, append(ps.byName[name], e))
	return e
}

// findOpen returns the latest matching publisher that is not closed, or nil.
func (ps *namedPublishers) findOpen(name publisherName, matches func(*entriesInFlight) bool) *entriesInFlight {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for _, e := range slices.Backward(ps.byName[name]) {
		if !e.closed && matches(e) {
			return e
		}
	}
	return nil
}

// await waits until the entries that were sent under a name have their outcomes.
func (ps *namedPublishers) await(ctx context.Context, name publisherName) error {
	ps.mu.Lock()
	publishers := slices.Clone(ps.byName[name])
	ps.mu.Unlock()
	for _, e := range publishers {
		sent := e.sent.Load()
		for changed := e.pending(sent); changed != nil; changed = e.pending(sent) {
			if !wait.On(ctx, changed) {
				return ctx.Err()
			}
		}
	}
	return nil
}

// pending returns nil if the given number of entries have their outcomes. Otherwise, the channel is closed at the next outcome.
func (e *entriesInFlight) pending(sent uint64) <-chan struct{} {
	e.owner.mu.Lock()
	defer e.owner.mu.Unlock()
	if e.done >= sent {
		return nil
	}
	if e.changed == nil {
		e.changed = make(chan struct{})
	}
	return e.changed
}

func (e *entriesInFlight) isClosed() bool {
	e.owner.mu.Lock()
	defer e.owner.mu.Unlock()
	return e.closed
}

// send counts an entry.
func (e *entriesInFlight) send() {
	if e != nil {
		e.sent.Add(1)
	}
}

// finish counts entries that have their outcome, or will get none.
func (e *entriesInFlight) finish(entries int) {
	if e == nil {
		return
	}
	e.owner.mu.Lock()
	defer e.owner.mu.Unlock()
	e.done += uint64(entries)
	if e.changed != nil {
		close(e.changed)
		e.changed = nil
	}
	e.removeIfFinished()
}

func (e *entriesInFlight) close() {
	if e == nil {
		return
	}
	e.owner.mu.Lock()
	defer e.owner.mu.Unlock()
	e.closed = true
	e.removeIfFinished()
}

// removeIfFinished is called with owner.mu held.
func (e *entriesInFlight) removeIfFinished() {
	if !e.closed || e.done < e.sent.Load() {
		return
	}
	byName := e.owner.byName
	byName[e.name] = without(byName[e.name], e)
	if len(byName[e.name]) == 0 {
		delete(byName, e.name)
	}
}
