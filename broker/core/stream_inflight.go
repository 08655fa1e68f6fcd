package core

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

var errPublisherRetired = fmt.Errorf("%w: the stream has fenced this node's named publishers", leader.ErrUnavailable)

// AwaitStreamEntries waits until the entries that this node has accepted for a publisher reference have their outcomes.
func (b *Broker) AwaitStreamEntries(ctx context.Context, stream queue.ID, reference string) error {
	return b.namedPublishers.await(ctx, publisherName{stream, reference})
}

// namedPublishers lists the node's named stream publishers. A closed publisher stays until its entries have their outcomes, because the
// stream may still store them. The zero value is empty.
type namedPublishers struct {
	mu        sync.Mutex
	byName    map[publisherName][]*entriesInFlight
	declaring map[queue.ID]chan struct{} // closed when the stream's current declaration ends
}

type publisherName struct {
	stream    queue.ID
	reference string
}

// entriesInFlight counts the entries of one named publisher. Its methods do nothing for nil, which stands for an unnamed publisher.
type entriesInFlight struct {
	owner   *namedPublishers
	name    publisherName
	sent    atomic.Uint64
	retired atomic.Bool // the publisher may send nothing more

	// Guarded by owner.mu.
	done    uint64
	closed  bool
	changed chan struct{} // closed when done changes; nil if nothing waits
}

// declare adds a publisher once the stream has admitted this node.
func (ps *namedPublishers) declare(ctx context.Context, tracking StreamTracking, name publisherName) (*entriesInFlight, error) {
	for busy := ps.beginDeclaration(name.stream); busy != nil; busy = ps.beginDeclaration(name.stream) {
		select {
		case <-busy:
		case <-ctx.Done():
			return nil, fmt.Errorf("%w: %w", leader.ErrUnavailable, ctx.Err())
		}
	}
	defer ps.endDeclaration(name.stream)
	err := tracking.AdmitPublishers(ctx, name.stream, func(ctx context.Context) error { return ps.retire(ctx, name.stream) })
	if err != nil {
		return nil, err
	}
	return ps.add(name), nil
}

// beginDeclaration returns nil if it succeeds. Otherwise, the channel is closed when the stream's current declaration ends.
func (ps *namedPublishers) beginDeclaration(stream queue.ID) <-chan struct{} {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if busy := ps.declaring[stream]; busy != nil {
		return busy
	}
	if ps.declaring == nil {
		ps.declaring = make(map[queue.ID]chan struct{})
	}
	ps.declaring[stream] = make(chan struct{})
	return nil
}

func (ps *namedPublishers) endDeclaration(stream queue.ID) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	close(ps.declaring[stream])
	delete(ps.declaring, stream)
}

// retire makes all later entries of a stream's publishers fail, and waits for the earlier ones.
func (ps *namedPublishers) retire(ctx context.Context, stream queue.ID) error {
	var retired []*entriesInFlight
	ps.mu.Lock()
	for name, publishers := range ps.byName {
		if name.stream == stream {
			retired = append(retired, publishers...)
		}
	}
	ps.mu.Unlock()
	for _, e := range retired {
		e.retired.Store(true)
	}
	return awaitEntries(ctx, retired)
}

func (ps *namedPublishers) add(name publisherName) *entriesInFlight {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.byName == nil {
		ps.byName = make(map[publisherName][]*entriesInFlight)
	}
	e := &entriesInFlight{owner: ps, name: name}
	ps.byName[name] = append(ps.byName[name], e)
	return e
}

// await waits until the entries that were sent under a name have their outcomes.
func (ps *namedPublishers) await(ctx context.Context, name publisherName) error {
	ps.mu.Lock()
	publishers := slices.Clone(ps.byName[name])
	ps.mu.Unlock()
	return awaitEntries(ctx, publishers)
}

func awaitEntries(ctx context.Context, publishers []*entriesInFlight) error {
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

// send counts an entry, and reports whether it may be sent. It counts first, so that retire either sees the entry or stops it.
func (e *entriesInFlight) send() bool {
	if e == nil {
		return true
	}
	e.sent.Add(1)
	return !e.retired.Load()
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
