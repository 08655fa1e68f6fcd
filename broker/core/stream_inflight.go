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
)

// AwaitStreamEntries waits until the entries that have reached this node for a publisher reference have their outcomes. That includes
// entries that are still unread, for example behind an alarm or a quota, because their client may have gone.
func (b *Broker) AwaitStreamEntries(ctx context.Context, stream queue.ID, reference string) error {
	name := publisherName{stream, reference}
	if err := b.namedPublishers.awaitInput(ctx, name); err != nil {
		return err
	}
	return b.namedPublishers.await(ctx, name)
}

// inputState lets other goroutines see whether a connection is behind with its input.
type inputState struct {
	reading  atomic.Bool // the connection's goroutine is in a socket read
	querying atomic.Bool // it is querying a publishing ID, so it has handled all earlier frames and cannot read on
}

// A connection has no unread input once it has been found in idleSamples socket reads, because a read of waiting data takes microseconds.
// The samples need not be consecutive, so a busy publisher passes too. They span enough time for the client's kernel to send the data that
// a full receive window has held back.
const (
	idleSamples        = 10
	idleSampleInterval = 5 * time.Millisecond
)

// awaitInput waits until the connection of a reference's latest publisher has handled its waiting input, or the publisher is closed.
// Earlier publishers are fenced.
func (ps *namedPublishers) awaitInput(ctx context.Context, name publisherName) error {
	var latest *entriesInFlight
	ps.mu.Lock()
	for _, e := range ps.byName[name] {
		if !e.fenced {
			latest = e
		}
	}
	ps.mu.Unlock()
	for idle := 0; latest != nil && idle < idleSamples && !latest.isClosed() && !latest.input.querying.Load(); {
		if !wait.Sleep(ctx, idleSampleInterval) {
			return fmt.Errorf("the connection of publisher '%s' has unread input: %w", name.reference, ctx.Err())
		}
		if latest.input.reading.Load() {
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
	input      *inputState // of the publisher's connection
	sent       atomic.Uint64

	// Guarded by owner.mu.
	done    uint64
	closed  bool
	fenced  bool          // this node has declared a later generation
	changed chan struct{} // closed when done changes; nil if nothing waits
}

func (ps *namedPublishers) add(name publisherName, generation uint64, input *inputState) *entriesInFlight {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.byName == nil {
		ps.byName = make(map[publisherName][]*entriesInFlight)
	}
	e := &entriesInFlight{owner: ps, name: name, generation: generation, input: input}
	for _, other := range ps.byName[name] {
		other.fenced, e.fenced = other.fenced || other.generation < generation, e.fenced || generation < other.generation
	}
	ps.byName[name] = append(ps.byName[name], e)
	return e
}

// await waits until the entries that were sent under a name have their outcomes.
func (ps *namedPublishers) await(ctx context.Context, name publisherName) error {
	ps.mu.Lock()
	publishers := slices.Clone(ps.byName[name])
	ps.mu.Unlock()
	for _, e := range publishers {
		sent := e.sent.Load()
		for changed := e.pending(sent); changed != nil; changed = e.pending(sent) {
			select {
			case <-changed:
			case <-ctx.Done():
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
