package mqtt

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// firstPageTimeout limits how long SUBACK waits for the first page of retained messages.
	firstPageTimeout = time.Second
	// replayRetry is the pause between the attempts to read from an unavailable store.
	replayRetry = time.Second
)

// replay sends retained messages to a connection's new subscriptions, at the client's pace. The messages come straight from
// the store, so no queue limit applies to them. One task repeats these steps:
//
//  1. It reserves memory and reads a page (replaypage.go).
//  2. It lets the live messages that may be older than the page go first (replayorder.go).
//  3. For a durable session, it records its progress (replayjournal.go).
//  4. It waits until outbox.pump has sent the page, and the page has been written to the socket.
//
// A replay is guarded by outbox.mu. The methods with a context take that lock themselves. The methods that the outbox calls for
// every delivery accept a nil replay.
type replay struct {
	box     *outbox
	journal journal

	resends  []*replayNote // messages that an earlier connection may have sent; they precede the searches
	searches []*search

	phase     replayPhase
	page      *replayPage   // nil between pages
	pages     int           // the number of pages that have reached replaySending
	unwritten int           // number of messages passed to the writer but not yet written to the socket
	changed   chan struct{} // closed at the next change; nil if no goroutine waits
}

type replayPhase uint8

const (
	replayIdle    replayPhase = iota // no task runs
	replayWaiting                    // for memory, an unavailable store or a slow publisher
	replayReading
	replayOrdering
	replaySending
)

// search finds the retained messages of one subscription.
type search struct {
	replayNote
	journaled bool // the search continues after a disconnect
	ended     bool
	// enqueuedBelow is the topic at which enqueueRetained stopped. The search skips QoS 1 and 2 messages whose topics sort before it.
	enqueuedBelow string
	// ordered is the store version of the last page that waited for older live messages. Values up to that version need no new wait.
	ordered uint64
	// routed is the store version of the last page that waited for publishers. Values up to that version need no new wait for publishers.
	routed uint64
	// lastLive is the digest of the last live update that was sent for a lookup's topic, or 0 if none is known.
	lastLive uint64
	// overtaken counts the earlier reads of a lookup's topic that a live update has overtaken.
	overtaken int
}

func (b *outbox) ensureReplay() *replay {
	if b.replay == nil {
		b.replay = &replay{box: b, journal: journal{box: b, turn: make(chan struct{}, 1)}}
	}
	return b.replay
}

// addSearches starts searches, which replace the unfinished ones with the same filters.
func (b *outbox) addSearches(searches []*search) (*replay, error) {
	filters := make(map[string]bool, len(searches))
	for _, s := range searches {
		filters[s.filter] = true
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	r := b.ensureReplay()
	if limit := 2 * maxSubscriptions; len(r.searches)+len(searches) > limit {
		return nil, packet.Errorf(packet.QuotaExceeded, "more than %d filters wait for their retained messages; subscribe to each filter once", limit)
	}
	r.cancel(filters)
	for _, s := range searches {
		r.add(s)
	}
	r.start()
	return r, nil
}

// cancelSearches drops the unsent retained messages of subscriptions that have ended.
func (b *outbox) cancelSearches(filters map[string]bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.replay != nil {
		b.replay.cancel(filters)
	}
}

func (r *replay) add(s *search) {
	r.searches = append(r.searches, s)
	if s.journaled {
		r.journal.put(&s.replayNote)
	}
}

func (r *replay) cancel(filters map[string]bool) {
	r.endSearches(func(s *search) bool { return filters[s.filter] })
	if r.page != nil {
		r.dropEntries(func(e *pageEntry) bool { return e.search != nil && filters[e.search.filter] })
	}
}

func (r *replay) endSearches(selected func(*search) bool) {
	r.searches = slices.DeleteFunc(r.searches, func(s *search) bool {
		s.ended = selected(s)
		if s.ended {
			r.journal.remove(&s.replayNote)
		}
		return s.ended
	})
}

func (r *replay) hasUnread() bool { return len(r.resends)+len(r.searches) > 0 }

// holdsQueues reports whether deliveries from the connection's queues must wait for the replay.
func (r *replay) holdsQueues() bool {
	switch {
	case r == nil:
		return false
	case r.phase == replayWaiting:
		return len(r.resends) > 0 || (r.page != nil && r.page.due)
	}
	return r.hasUnread() || (r.page != nil && len(r.page.entries) > 0)
}

// noteOf returns the journal's note for a packet ID, or nil.
func (r *replay) noteOf(id uint16) *replayNote {
	if r == nil {
		return nil
	}
	return r.journal.byPacketID[id]
}

// start starts the task if there is work for it.
func (r *replay) start() {
	if r != nil && r.phase == replayIdle && r.hasUnread() {
		r.phase = replayReading
		r.box.conn.spawn(r.run)
	}
}

func (r *replay) run(ctx context.Context) {
	c := r.box.conn
	memory := c.server.node.Memory.Account(budget.Replaying, c.key.VHost)
	defer memory.Close()
	for more := true; more; {
		err := r.sendNextPage(ctx, memory)
		memory.Set(0)
		switch {
		case ctx.Err() != nil || c.stopReason() != nil:
			return
		case err == nil, errors.Is(err, errSearchEnded):
		case reasonOf(err) == packet.ServerUnavailable:
			r.awaitStore(ctx, memory, err)
		default:
			c.stop(fmt.Errorf("send retained messages: %w", err))
			return
		}
		r.update(func() {
			more, r.page = r.hasUnread(), nil
			if !more {
				r.phase, r.searches, r.resends = replayIdle, nil, nil
			}
		})
	}
}

// awaitStore retries reading the next page until the store is available. It discards the page, because live messages are delivered during
// the read and may be newer.
func (r *replay) awaitStore(ctx context.Context, memory *budget.Account, err error) {
	c := r.box.conn
	r.update(func() { r.phase, r.page = replayWaiting, nil })
	for err != nil && ctx.Err() == nil && reasonOf(err) == packet.ServerUnavailable {
		c.server.replayLog.Log(c.client.Logger(), "retained MQTT messages are delayed; retrying", "client_id", c.key.ClientID, "error", err)
		wait.Sleep(ctx, replayRetry)
		_, err = r.readPage(ctx, memory, replayWaiting)
		memory.Set(0)
	}
}

func (r *replay) sendNextPage(ctx context.Context, memory *budget.Account) error {
	p, err := r.readInOrder(ctx, memory)
	if err != nil {
		return err
	}
	noted := false
	r.update(func() { noted = r.advance(p) })
	if noted {
		if err := r.journal.commit(ctx); err != nil {
			r.box.conn.stop(err) // no retry: the in-memory searches are past this page, so only a new connection can reread it
			return err
		}
	}
	r.update(func() { r.phase, r.pages = replaySending, r.pages+1 })
	r.await(ctx, func() bool { return len(p.entries) == 0 && r.unwritten == 0 })
	return ctx.Err()
}

// awaitFirstPage delays SUBACK until a page is ready, so that the page precedes all messages published after SUBACK. It returns early if
// the replay is waiting for the client or for memory. Those waits may need acknowledgements, which are not read during this call.
func (r *replay) awaitFirstPage(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, firstPageTimeout)
	defer cancel()
	r.box.mu.Lock()
	pages := r.pages
	r.box.mu.Unlock()
	r.await(ctx, func() bool {
		p := r.page
		needsClient := p != nil && (p.older > 0 || (r.phase == replaySending && len(p.entries) > 0))
		return needsClient || r.pages > pages || r.phase == replayIdle || r.phase == replayWaiting
	})
}

// written counts messages that have been written to the socket. The caller must not hold the lock.
func (r *replay) written(messages int) {
	r.box.mu.Lock()
	defer r.box.mu.Unlock()
	r.unwritten -= messages
	if r.unwritten == 0 {
		r.notify()
	}
}

// update takes the lock, makes a change, and sends the messages that the change has unblocked.
func (r *replay) update(change func()) {
	r.box.mu.Lock()
	defer r.box.mu.Unlock()
	change()
	r.box.pump()
	r.notify()
}

// await waits until a condition holds, and returns false if ctx ends first. It checks the condition with the lock held.
func (r *replay) await(ctx context.Context, condition func() bool) bool {
	r.box.mu.Lock()
	for !condition() {
		if r.changed == nil {
			r.changed = make(chan struct{})
		}
		changed := r.changed
		r.box.mu.Unlock()
		if !wait.On(ctx, changed) {
			return false
		}
		r.box.mu.Lock()
	}
	r.box.mu.Unlock()
	return true
}

// notify wakes the goroutines in await.
func (r *replay) notify() {
	if r != nil && r.changed != nil {
		close(r.changed)
		r.changed = nil
	}
}
