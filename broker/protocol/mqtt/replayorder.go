package mqtt

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xslices"
)

// A retained message reaches a subscriber in two ways: live through a queue, and from the store in a page. Two rules keep an old value from
// following a new one.
//
// First, older live messages precede the page. After reading a page, the replay waits until all nodes have routed the earlier values of the
// page's topics. It then sends the messages that are in the feed and in the session's queue at that moment.
//
// Second, an entry is not sent after a different live value of its topic. The topic is read again instead (replaylive.go).
//
// Both rules depend only on the current page, so they also hold when another node continues the replay.

const (
	// maxRoutedPause is the longest pause before a replay checks again whether older values have been routed.
	maxRoutedPause = 3 * time.Second
	// firstHoldLimit is how long a page initially keeps its memory while it waits for publishers.
	firstHoldLimit = 2 * time.Second
	// recountEvery is how often a replay recounts the queued messages that precede its page, because some may expire or be dropped.
	recountEvery = time.Second
)

// checkOrder records whether p must wait for older live messages. No wait is needed if an earlier page has waited and the messages in
// result were already stored by then.
func (p *replayPage) checkOrder(s *search, result *mqttstate.RetainedPage) {
	covered := result.Newest != 0 && result.Newest <= s.ordered
	p.unordered = p.unordered || (len(result.Messages) > 0 && !covered)
	routed := result.Newest != 0 && result.Newest <= s.routed
	p.unrouted = p.unrouted || (len(result.Messages) > 0 && !routed)
}

// readInOrder reads a page, and waits until the live messages that must precede it are sent.
//
// A page that was released during a long wait is read again. If it then has newer values, it needs another wait. The hold limit grows
// with each release, so that the page eventually outlasts the delay of a publisher that is always behind.
func (r *replay) readInOrder(ctx context.Context, memory *budget.Account) (*replayPage, error) {
	for holdLimit := firstHoldLimit; ; holdLimit *= 4 {
		p, err := r.readPage(ctx, memory, replayReading)
		if err != nil {
			return nil, err
		}
		r.install(p)
		if !p.unordered {
			return p, nil
		}
		released, err := r.awaitPublishers(ctx, p, memory, holdLimit)
		if err != nil {
			return nil, err
		}
		if released {
			continue
		}
		if err := r.awaitFeed(ctx); err != nil {
			return nil, err
		}
		return p, r.awaitQueue(ctx, p)
	}
}

// awaitPublishers waits until all nodes have routed the values that the page's messages have replaced. The wait has no time limit.
//
// If the first check fails, deliveries from the connection's queues resume, because a publisher may be blocked until those queues drain.
// After holdLimit, it releases the page's messages and memory, so that other replays can run. The caller must then read the page again.
func (r *replay) awaitPublishers(ctx context.Context, p *replayPage, memory *budget.Account, holdLimit time.Duration) (released bool, err error) {
	if !p.unrouted { // This includes a page of resends, which have waited before they were first sent.
		return false, nil
	}
	c, others := r.box.conn, r.box.conn.server.cluster.AwaitRouted
	filters := xslices.Map(p.searches, func(progress searchProgress) string { return progress.search.query().Filter })
	// Only updates that began before the read can be older than the page. If the replay also waited for later updates, a busy publisher
	// could delay it forever. The age is reduced by 1%, because another node's clock may run slower.
	readAt := time.Now()
	minAge := func() time.Duration { return time.Since(readAt) / 100 * 99 }
	for localDone, othersDone := false, others == nil; ctx.Err() == nil; {
		localDone = localDone || c.server.AwaitRouted(ctx, c.key.VHost, filters, minAge())
		othersDone = othersDone || others(ctx, c.key.VHost, filters, minAge())
		if localDone && othersDone {
			break
		}
		canceled, due := false, false
		r.update(func() { r.phase, canceled, due = replayWaiting, p.hasEndedSearch(), p.due })
		if canceled {
			return released, errSearchEnded
		}
		if due && !released {
			r.update(func() { r.phase = replayOrdering })
			return false, nil
		}
		if !released && time.Since(readAt) >= holdLimit {
			r.update(func() { r.page, p.entries = nil, nil })
			memory.Set(0)
			released = true
		}
		c.server.replayLog.Log(c.client.Logger(), "retained MQTT messages are delayed until earlier updates of their topics reach their queues",
			"client_id", c.key.ClientID)
		wait.Sleep(ctx, min(time.Since(readAt)/4, maxRoutedPause))
	}
	if ctx.Err() != nil {
		return released, ctx.Err()
	}
	r.update(func() {
		r.phase = replayOrdering
		for _, progress := range p.searches {
			progress.search.routed = progress.version
		}
	})
	return released, nil
}

// errSearchEnded makes the replay read its page again, so that it does not keep waiting for the topics of a subscription that has ended.
var errSearchEnded = errors.New("a subscription has ended while its retained messages were delayed")

func (p *replayPage) hasEndedSearch() bool {
	return slices.ContainsFunc(p.searches, func(progress searchProgress) bool { return progress.search.ended })
}

func (r *replay) awaitFeed(ctx context.Context) error {
	b := r.box
	var f *feed
	b.mu.Lock()
	if i := slices.IndexFunc(b.subs.plain, func(s *subscription) bool { return s.entry != nil }); i >= 0 {
		f = b.subs.plain[i].entry.feed
	}
	b.mu.Unlock()
	if f == nil {
		return nil
	}
	ctx, cancel := b.conn.client.CallContext(ctx)
	defer cancel()
	return f.catchUp(ctx)
}

// awaitQueue counts the queued messages that must precede the page, and waits until sendOlder has sent them.
func (r *replay) awaitQueue(ctx context.Context, p *replayPage) error {
	var q *sessionQueue
	r.await(ctx, func() bool {
		q = r.box.queue
		return q == nil || q.sub != nil
	})
	for first, done := true, q == nil; !done && ctx.Err() == nil; first = false {
		counted := false
		q.countReady(func(ready uint64) {
			r.update(func() {
				if first && !p.due {
					p.older = math.MaxUint64
				}
				p.older, counted = min(p.older, q.countOlder(ready)), true
			})
		})
		r.await(ctx, func() bool { return counted })
		round, cancel := context.WithTimeout(ctx, recountEvery)
		done = r.await(round, func() bool { return p.older == 0 })
		cancel()
	}
	return ctx.Err()
}

// countReady calls report with the number of messages that the queue has not delivered yet. The call follows all deliveries made before the
// count. Below cluster level 3 the leader does not support this query, and the count is 0.
func (q *sessionQueue) countReady(report func(uint64)) {
	if !q.box.conn.server.leadersDrain() {
		report(0)
		return
	}
	q.box.mu.Lock()
	q.reclaiming.counts++
	q.box.mu.Unlock()
	q.sub.Drain(true, func(d leader.Drained) {
		report(d.Ready)
		q.box.mu.Lock()
		defer q.box.mu.Unlock()
		q.reclaiming.counts--
	})
}

// leadersDrain reports whether all queue leaders support core.Subscription.Drain.
func (s *Server) leadersDrain() (supported bool) {
	s.node.Definitions.View(func(t *topology.Topology) { supported = t.Level() >= level.Third })
	return supported
}

// countOlder returns the number of unsent messages that must precede the page: everything through the last retained update or redelivery.
// Ready messages are still on the leader and cannot be inspected, so if there are any, all messages count.
func (q *sessionQueue) countOlder(ready uint64) uint64 {
	n := q.pending.Len()
	for ; ready == 0 && n > 0; n-- {
		if d := q.pending.At(n - 1); d.Redelivered || q.decoder.Decode(&d.Message).Retain {
			break
		}
	}
	return uint64(n) + ready
}

// sendOlder sends the queued messages that must precede the page. Resends wait only for messages that originally preceded them.
func (r *replay) sendOlder() {
	if r == nil || r.page == nil || r.page.older == 0 {
		return
	}
	p, q := r.page, r.box.queue
	for p.older > 0 && q.pending.Len() > 0 && r.box.hasRoom() {
		d := q.pending.At(0)
		if len(p.resends) > 0 && d.Seq > p.resends[0].after {
			p.older = 0
			break
		}
		// After a leader change, the queue can deliver a waiting message twice. p.older includes it only once, so a repeat must not count.
		_, _, inFlight := q.findFlight(d)
		repeated := inFlight || q.finished.Has(d.Seq)
		sent := q.sendNext()
		if !sent {
			break
		}
		if !repeated && !p.due {
			p.older--
		}
	}
	if p.older == 0 {
		r.notify()
	}
}
