package amqp091

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/unacked"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/errcode"
)

// consume runs basic.consume.
func (ch *channel) consume(ctx context.Context, m *wire.BasicConsume) error {
	if err := ch.session.CheckReplyConsumer(m.Queue, m.NoAck); err != nil {
		return err
	}
	if err := ch.checkNewConsumer(m.ConsumerTag); err != nil {
		return err
	}
	ch.releaseCancelled()
	name, err := ch.queueName(m.Queue)
	if err != nil {
		return err
	}
	s, err := ch.session.NewSubscriber(ctx, name, core.ConsumeOptions{
		Tag: m.ConsumerTag, NoAck: m.NoAck, Exclusive: m.Exclusive, Prefetch: ch.mode.prefetch, Arguments: m.Arguments,
	})
	if err != nil {
		return err
	}
	if s.Type == stats.Stream && ch.shared.limit > 0 {
		return protocolError(wire.NotImplemented, "%v does not support global qos", errcode.Queue(s.Queue.VHost, s.Queue.Name))
	}
	if s.Browse && !s.NoAck && ch.shared.limit > 0 {
		return protocolError(wire.NotImplemented, "a browser of %v does not support global qos; set a prefetch per consumer",
			errcode.Queue(s.Queue.VHost, s.Queue.Name))
	}
	k := &consumer{Subscriber: s, subscription: ch.newSubscription(&s.Source), gated: s.NoAck && s.Type != stats.Quorum && !s.Replies}
	k.subscription.consumer = k
	messages, bytes := ch.addConsumer(k)
	sub, err := s.Subscribe(ctx, messages, bytes, k)
	if err != nil {
		ch.out.mu.Lock()
		k.end()
		ch.out.mu.Unlock()
		ch.grant()
		return err
	}
	ch.c.timedOut.replace(k)
	ch.start(k, sub, m.NoWait)
	return nil
}

// checkNewConsumer fails if the tag is in use or the consumer limit is reached.
func (ch *channel) checkNewConsumer(tag string) error {
	ch.out.mu.Lock()
	defer ch.out.mu.Unlock()
	if ch.consumers[tag] != nil {
		return protocolError(wire.NotAllowed, "attempt to reuse consumer tag '%s'", tag)
	}
	return ch.session.CheckConsumerCount(len(ch.consumers))
}

// addConsumer adds k to the channel and returns its initial credit.
func (ch *channel) addConsumer(k *consumer) (messages int, bytes int64) {
	ch.out.mu.Lock()
	defer ch.out.mu.Unlock()
	ch.consumers[k.Tag] = k
	k.stopped = k.mustStop()
	if !k.stopped {
		bytes = k.Window
	}
	if k.NoAck {
		return -1, bytes
	}
	if k.Type != stats.Stream && !k.Browse {
		ch.shared.add(k)
	}
	if k.pool == nil || ch.shared.limit == 0 || k.pool.idle() {
		k.granted = max(k.target(), 0)
	}
	return k.granted, bytes
}

// start sends consume-ok, followed by any messages already buffered for k.
func (ch *channel) start(k *consumer, sub core.Subscription, noWait bool) {
	o := ch.out
	o.mu.Lock()
	k.sub = sub
	ch.subscriptions[&k.subscription] = struct{}{}
	if !noWait {
		ch.put(wire.AppendMethodFrame(nil, ch.id, &wire.BasicConsumeOk{ConsumerTag: k.Tag}))
	}
	k.started = true
	unseen, bytes := k.sendWaiting()
	cancelled := k.cancelled
	if cancelled {
		k.end()
		k.notifyCancelled()
	}
	o.unlockAndWake()
	ch.returnUnseen(k, unseen, bytes)
	if cancelled {
		ch.grant()
	}
	ch.releaseIfDone(&k.subscription)
}

// returnUnseen requeues messages that reached this node but cannot be sent to the client.
func (ch *channel) returnUnseen(k *consumer, unseen []queue.Range, bytes int64) {
	if unseen != nil {
		k.sub.Settle(leader.Unseen, unseen)
	}
	ch.out.mu.Lock()
	if unseen != nil {
		k.returning--
	}
	more := k.topUp()
	bytes += k.windowChange()
	gates := ch.updateGates()
	ch.out.mu.Unlock()
	k.credit(more, bytes)
	give(gates)
}

func (ch *channel) listConsumers() []*consumer {
	ch.out.mu.Lock()
	defer ch.out.mu.Unlock()
	return slices.Collect(maps.Values(ch.consumers))
}

// cancel runs basic.cancel. An unknown tag is not an error, and unacknowledged messages stay unacknowledged.
func (ch *channel) cancel(ctx context.Context, m *wire.BasicCancel) error {
	ch.out.mu.Lock()
	k := ch.consumers[m.ConsumerTag]
	ch.out.mu.Unlock()
	if k != nil {
		ch.stop(ctx, k, false)
		ch.grant()
		k.DeleteQueueIfUnused(ctx)
	} else {
		ch.c.timedOut.removeFirst(func(t timedOutConsumer) bool { return t.ch == ch && t.tag == m.ConsumerTag })
	}
	return ch.respond(nil, m.NoWait, &wire.BasicCancelOk{ConsumerTag: m.ConsumerTag})
}

// concurrentDeletions is the maximum number of auto-delete queues that a closing channel deletes concurrently.
const concurrentDeletions = 8

// deleteUnusedQueues cancels the channel's consumers on auto-delete queues. It then deletes each of these queues unless another consumer
// remains. It runs before the client learns that the channel is closed.
func (ch *channel) deleteUnusedQueues(ctx context.Context) {
	var deleting sync.WaitGroup
	slots := make(chan struct{}, concurrentDeletions)
	for _, k := range ch.listConsumers() {
		if !k.Queue.AutoDelete {
			continue
		}
		slots <- struct{}{}
		deleting.Go(func() {
			defer func() { <-slots }()
			k.MarkClosing()
			if err := k.sub.Cancel(ctx); err == nil {
				k.DeleteQueueIfUnused(ctx)
			}
		})
	}
	deleting.Wait()
}

// checkConsumers cancels each consumer that has lost read permission on its queue. If the client does not support basic.cancel, the channel
// is closed instead.
func (c *conn) checkConsumers(ctx context.Context) {
	for _, ch := range c.channels {
		for _, k := range ch.listConsumers() {
			err := k.CheckAccess()
			if err == nil {
				continue
			}
			if !c.cancelNotify {
				c.fail(ctx, ch.id, err)
				break
			}
			ch.session.Logger().Warn("consumer cancelled: read permission for its queue was revoked", "consumer", k.Tag, "error", err)
			ch.stop(ctx, k, true)
			ch.grant()
		}
	}
}

// stop cancels a consumer from the broker's side. If notify is set, it sends basic.cancel to the client.
func (ch *channel) stop(ctx context.Context, k *consumer, notify bool) {
	k.Cancel(ctx)
	ch.out.mu.Lock()
	var unseen []queue.Range
	if !k.ended { // the broker may have canceled the consumer concurrently
		now := ch.c.clock()
		for i := range k.waiting {
			switch {
			case !k.NoAck:
				unseen = unacked.AppendSeq(unseen, k.waiting[i].Seq)
			case !ch.out.ended: // no-ack messages cannot be requeued, so send them to the client
				k.put(&k.waiting[i], now)
			}
		}
		if k.NoAck {
			k.waiting = nil // the writer releases their memory
		}
		k.end()
		if notify {
			k.notifyCancelled()
		}
	}
	ch.out.unlockAndWake()
	if unseen != nil {
		k.sub.Settle(leader.Unseen, unseen)
	}
	ch.releaseIfDone(&k.subscription)
}

// releaseCancelled releases the subscriptions canceled by the broker. If a subscription has unacknowledged messages, its release is
// deferred until all of them are acknowledged.
func (ch *channel) releaseCancelled() {
	ch.out.mu.Lock()
	cancelled := ch.cancelled
	ch.cancelled = nil
	ch.out.mu.Unlock()
	for _, s := range cancelled {
		ch.releaseIfDone(s)
	}
}

// releaseIfDone releases a subscription that has ended and has no unacknowledged messages.
func (ch *channel) releaseIfDone(s *subscription) {
	ch.out.mu.Lock()
	_, known := ch.subscriptions[s]
	done := known && s.ended && s.unacked == 0 && len(s.ranges) == 0
	if done {
		delete(ch.subscriptions, s)
	}
	ch.out.mu.Unlock()
	if !done {
		return
	}
	s.sub.Release(leader.Interrupt)
	if s.consumer == nil {
		ch.heldGets.Remove()
	}
}
