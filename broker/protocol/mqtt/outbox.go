package mqtt

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
)

// outbox decides which messages to send to a client, and when. Messages come from the session's queue, shared subscription queues, the
// retained store, and the feed, which serves the QoS 0 subscriptions that have no queue of their own.
type outbox struct {
	conn *conn

	mu sync.Mutex
	// Only the connection's goroutine writes subs and queue, so it may read them without locking.
	subs    subscriptions
	queue   *sessionQueue // nil until a subscription needs it
	sources []*source     // consumers of the session's queue and of shared queues
	turn    int           // index of the source to serve next, for round-robin
	running bool          // whether messages may be sent; false before CONNACK and while subscriptions change
	closed  bool
	counted int // the number of this client's subscriptions that the metrics include

	subsMemory core.TableMemory // the charge for subs; used only by the connection's goroutine

	flights     map[uint16]flight // by packet ID
	lastLocalID uint16
	backlog     backlog
	replay      *replay    // nil until a subscription asks for retained messages
	sys         *sysSender // nil without a $SYS subscription
}

// start begins deliveries after CONNACK.
func (b *outbox) start() {
	b.mu.Lock()
	b.resendPubrels()
	b.mu.Unlock()
	b.chargeSubscriptions()
	b.resume()
}

// chargeSubscriptions makes the memory budget reflect the current subscriptions.
func (b *outbox) chargeSubscriptions() { b.subsMemory.Set(b.conn.client, b.subs.bytes) }

// pause holds back deliveries until resume.
func (b *outbox) pause() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.running = false
}

// resume continues deliveries.
func (b *outbox) resume() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.running = true
	b.replay.start()
	b.startSys(nil)
	b.pump()
}

func (b *outbox) put(s *subscription) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.subs.put(s)
	if s.source != nil {
		s.source.share = s
	}
	b.countSubscriber()
}

func (b *outbox) remove(s *subscription) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.subs.remove(s)
	b.countSubscriber()
}

// countSubscriber keeps the metrics up to date after a change of the subscriptions. The caller holds b.mu.
func (b *outbox) countSubscriber() {
	c, n := b.conn, b.subs.len()
	if b.closed {
		n = 0
	}
	if n == b.counted {
		return
	}
	c.counts.Subscriptions.Add(int64(n - b.counted))
	c.server.node.Stats.ForProtocol(c.client.Info.ProtocolLabel).Subscribers.Add(int64(min(n, 1) - min(b.counted, 1)))
	b.counted = n
}

// flush forwards the client's acknowledgements to the queues, then sends as many messages as the client's in-flight limit allows.
func (b *outbox) flush() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.pump()
}

func (b *outbox) hasRoom() bool { return len(b.flights) < b.conn.settings.window }

// pump sends as many messages as the limits allow. Retained messages come first, and the queues take turns. The caller
// holds b.mu.
func (b *outbox) pump() {
	if b.closed {
		return
	}
	for _, s := range b.sources {
		s.restoreCredit()
	}
	if b.running {
		b.replay.sendOlder()
		b.backlog.sendHeldUpdates(b)
		b.replay.sendPage()
		b.backlog.sendHeld(b)
		for idle := 0; idle < len(b.sources) && b.hasRoom() && !b.replay.holdsQueues(); idle++ {
			b.turn = (b.turn + 1) % len(b.sources)
			if b.sources[b.turn].sendNext() {
				idle = -1
			}
		}
	}
	b.sources = slices.DeleteFunc(b.sources, func(s *source) bool {
		s.flush()
		return s.finishLeaving()
	})
}

// close ends all deliveries.
func (b *outbox) close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed, b.running = true, false
	b.backlog.memory.close()
	b.countSubscriber()
}

// release requeues the unacknowledged messages. Call it after close, once the connection's tasks have ended.
func (b *outbox) release(ctx context.Context, requeue leader.Outcome) (err error) {
	b.mu.Lock()
	for _, f := range b.flights {
		if f.from != nil && f.held {
			f.from.settle(f.seq, f.outcomeAtClose(requeue))
		}
	}
	var released []core.Subscription
	for _, s := range b.sources {
		s.release()
		if s.sub != nil {
			released = append(released, s.sub)
		}
	}
	b.mu.Unlock()
	for _, sub := range released {
		err = errors.Join(err, sub.Released(ctx), sub.Settled(ctx))
	}
	if q := b.queue; q != nil && err == nil {
		err = unlessFenced(q.sweep(ctx))
	}
	if errors.Is(err, leader.ErrNoQueue) {
		err = nil
	}
	if b.replay != nil {
		err = errors.Join(err, unlessFenced(b.replay.journal.commit(ctx)))
	}
	return err
}

func (b *outbox) counts() (unacknowledged, subscriptions int, dropped uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.flights), b.subs.len(), b.backlog.dropped
}

// expired reports whether an unsent message's expiry time has passed by more than a small margin. The margin allows for clock skew. It also
// gives a message with a Message Expiry Interval of 0 time to reach the connected subscribers.
func (b *outbox) expired(at time.Time) bool {
	const margin = 500 * time.Millisecond
	return !at.IsZero() && b.conn.server.node.Clock.Now().Sub(at) > margin
}
