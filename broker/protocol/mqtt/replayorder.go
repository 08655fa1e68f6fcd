package mqtt

import (
	"bytes"
	"context"
	"math"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/internal/budget"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/topology"
)

// A retained message reaches a subscriber in two ways: live through a queue, and from the store in a page. Two rules keep an
// old value from following a new one:
//
//   - Older live messages precede the page. After reading a page, the replay waits until all nodes have routed the values
//     that the page replaces. It then sends the messages that are in the feed and in the session's queue at that moment.
//   - Newer live messages update the page. If a live update is sent while its topic waits in the page, the page takes its value.
//
// Both rules depend only on the current page, so they also hold when another node continues the replay.

const (
	// routingTimeout limits the wait for publishers. One that is stuck on an unrelated queue must not stop a replay.
	routingTimeout = 10 * time.Second
	// routedAfter is the age of a stored message beyond which a replay does not wait for the values that it replaced.
	routedAfter = time.Minute
	// recountEvery is how often the older messages are counted again, because some may expire or be dropped from the queue.
	recountEvery = time.Second
)

// checkOrder notes which waits the result of a search needs. It needs none if its messages were already stored when an earlier
// page waited. Because later pages rely on this, a page that is not the last always waits for the publishers.
func (p *replayPage) checkOrder(s *search, result *mqttstate.RetainedPage, now time.Time) {
	covered := result.Newest != 0 && result.Newest <= s.ordered
	recent := slices.ContainsFunc(result.Messages, func(m *mqttstate.Retained) bool { return now.Sub(m.Stored) < routedAfter })
	p.unordered = p.unordered || (len(result.Messages) > 0 && !covered)
	p.unrouted = p.unrouted || recent || result.Next != ""
}

// readInOrder reads a page, and waits until the live messages that must precede it are sent.
//
// A queue's backlog can end with an outdated value, for example if the queue was full and refused the latest one. If live
// messages have changed the page, it is therefore read once more, now that the backlog is gone.
func (r *replay) readInOrder(ctx context.Context, memory *budget.Account) (*replayPage, error) {
	for again := false; ; again = true {
		p, err := r.readPage(ctx, memory, replayReading)
		if err != nil {
			return nil, err
		}
		r.install(p)
		if !p.unordered {
			return p, nil
		}
		if p.unrouted && !r.skipsPublishers {
			r.awaitPublishers(ctx, p)
		}
		if err := r.awaitFeed(ctx); err != nil {
			return nil, err
		}
		if err := r.awaitQueue(ctx, p); err != nil {
			return nil, err
		}
		r.box.mu.Lock()
		final := again || !p.overtaken || r.box.queue == nil
		r.box.mu.Unlock()
		if final {
			return p, nil
		}
	}
}

func (r *replay) awaitPublishers(ctx context.Context, p *replayPage) {
	c, others := r.box.conn, r.box.conn.server.cluster.AwaitRouted
	var filters []string
	for _, progress := range p.searches {
		filters = append(filters, progress.search.query().Filter)
	}
	localDone, othersDone := false, others == nil
	for began := time.Now(); !(localDone && othersDone) && ctx.Err() == nil; {
		if time.Since(began) >= routingTimeout {
			r.skipsPublishers = true
			c.server.replayLog.Log(c.client.Logger(), "sending retained MQTT messages before their publisher's earlier updates are routed", "client_id", c.key.ClientID)
			return
		}
		localDone = localDone || c.server.AwaitRouted(ctx, c.key.VHost, filters)
		othersDone = othersDone || others(ctx, c.key.VHost, filters)
	}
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

// awaitQueue counts the messages of the session's queue that precede the page, and waits until sendOlder has sent them.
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
				if first {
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

// countReady reports how many messages the queue has not delivered yet. The report is ordered with the deliveries. Below
// cluster level 3 the leader cannot be asked, and the count is 0.
func (q *sessionQueue) countReady(report func(uint64)) {
	supported := false
	q.box.conn.server.node.Definitions.View(func(t *topology.Topology) { supported = t.Level() >= level.Third })
	if !supported {
		report(0)
		return
	}
	q.sub.Drain(true, func(d leader.Drained) { report(d.Ready) })
}

// countOlder returns the number of unsent messages up to the last one that may be a retained update or a redelivery.
func (q *sessionQueue) countOlder(ready uint64) uint64 {
	n := q.pending.len()
	for ; ready == 0 && n > 0; n-- {
		if d := q.pending.at(n - 1); d.Redelivered || q.decoder.Decode(&d.Message).Retain {
			break
		}
	}
	return uint64(n) + ready
}

// sendOlder sends the messages of the session's queue that precede the page. A page of resends keeps its original position.
func (r *replay) sendOlder() {
	if r == nil || r.page == nil || r.page.older == 0 {
		return
	}
	p, q := r.page, r.box.queue
	for p.older > 0 && q.pending.len() > 0 && r.box.hasRoom() {
		d := q.pending.at(0)
		if len(p.resends) > 0 && d.Seq > p.resends[0].after {
			p.older = 0
			break
		}
		// After a leader change, the queue can deliver a waiting message twice. The second copy was not counted.
		_, _, inFlight := q.findFlight(d)
		repeated := inFlight || q.finished.has(d.Seq)
		sent := q.sendNext()
		if !sent {
			break
		}
		if !repeated {
			p.older--
		}
	}
	if p.older == 0 {
		r.notify()
	}
}

// observe updates the page for a live message that is about to be sent. An entry is removed if the update clears its topic or
// does not fit in its memory. The client then has the topic's value from the live message alone.
func (r *replay) observe(live *item) {
	if r == nil || r.page == nil || !live.update {
		return
	}
	r.dropEntries(func(e *pageEntry) bool {
		if e.search == nil || e.Topic != live.topic || (bytes.Equal(e.Payload, live.payload) && bytes.Equal(e.Properties, live.properties)) {
			return false
		}
		r.page.overtaken = true
		if len(live.payload) == 0 || len(live.payload)+len(live.properties) > e.maxBytes {
			return true
		}
		e.Payload, e.Properties = bytes.Clone(live.payload), bytes.Clone(live.properties)
		e.QoS, e.ExpiresAt = min(live.qos, e.search.options.QoS()), time.Time{}
		if live.expires {
			e.ExpiresAt = r.box.conn.server.node.Clock.Now().Add(time.Duration(live.expiry) * time.Second)
		}
		return false
	})
}
