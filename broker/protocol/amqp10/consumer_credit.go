package amqp10

import (
	"context"
	"slices"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/wire10"
)

// creditState keeps the consumer's credit on the queue leader equal to the link's credit.
//
// When the client lowers its credit, surplus deliveries may already be in flight or waiting for the session window. The link buffers them,
// and sends them first if it gets more credit. Meanwhile it asks the leader for the queue's ready count. The response arrives after all
// in-flight deliveries, so at that point the link can requeue the remaining surplus in order.
type creditState struct {
	granted int             // credit granted to the leader, minus the deliveries received
	held    []core.Delivery // deliveries waiting for link credit; empty while the link has usable credit

	drainWanted bool // the client's last flow frame requested a drain, which has not started yet
	draining    bool // the leader has not responded to a drain yet
	superseded  bool // a newer flow frame arrived during the drain
	echoWanted  bool
	counting    bool // the leader has not responded with its ready count yet
	recount     bool // the client lowered its credit while a request for the leader's ready count was in flight
	flowed      bool // the client has sent at least one flow frame
	suspended   bool // the link uses none of its credit until the session window opens; see reclaim
}

func (k *consumer) flow(_ context.Context, f *wire10.Flow) error {
	l := k.l
	if id, _ := f.Properties.Get("txn-id"); id != nil {
		return linkErrorf(wire10.NotImplemented, "transactional acquisition is not supported; settle the deliveries in the transaction instead")
	}
	if f.Drain || f.Echo {
		l.s.c.client.Flush() // forward earlier settlements first, so that the flow response reflects them
	}
	l.s.mu.Lock()
	defer l.s.mu.Unlock()
	if f.LinkCredit.Set {
		k.setCreditLocked(f.DeliveryCount.Or(l.reply.InitialDeliveryCount.Value), f.LinkCredit.Value)
	}
	if !k.flowed && k.core.SingleActive {
		k.sendActiveLocked(k.core.Active())
	}
	k.flowed, k.drainWanted, k.superseded = true, f.Drain, k.draining
	k.echoWanted = k.echoWanted || f.Echo
	if k.replies == nil {
		k.advanceLocked()
		return nil
	}
	k.flushEarlyRepliesLocked()
	if f.Drain || f.Echo { // direct reply-to has no buffer, so no message is available
		k.respondLocked(0, f.Drain)
	}
	return nil
}

// setCreditLocked applies the credit from a flow frame. clientCount is the client's delivery count when it sent the frame. Any deliveries
// since then have already used part of the credit. Delivery counts wrap around at 32 bits.
func (k *consumer) setCreditLocked(clientCount, credit uint32) {
	l := k.l
	unseen := uint32(max(int32(l.deliveryCount-clientCount), 0))
	l.credit = credit - min(unseen, credit)
	if unseen > credit {
		k.recallLocked(int(unseen - credit))
	}
}

// recallLocked moves up to n of the link's newest deliveries from the send queue to k.held, and returns their number.
func (k *consumer) recallLocked(n int) uint32 {
	l := k.l
	recalled := l.s.queue.recall(l, n)
	l.deliveryCount -= uint32(len(recalled))
	k.queued = k.queued[:len(k.queued)-len(recalled)]
	k.flushSentLocked() // this normally runs after the last queued delivery is encoded, but that delivery may just have been withdrawn
	later := k.held
	k.held = nil
	for i := range recalled {
		k.holdLocked(&recalled[i])
	}
	k.held = append(k.held, later...)
	return uint32(len(recalled))
}

// recall removes the link's newest deliveries from the send queue, up to n, and returns them in order. It stops at a queued flow frame,
// because that frame's delivery count already includes the deliveries before it.
func (q *sendQueue) recall(l *link, n int) (recalled []core.Delivery) {
	if q.empty() {
		return nil
	}
	items := *q.items
	from := len(items)
	for i := len(items) - 1; i >= q.first && len(recalled) < n; i-- {
		if items[i].link != l {
			continue
		}
		if items[i].flow != nil || (i == q.first && q.started) {
			break
		}
		from, recalled = i, append(recalled, items[i].delivery)
	}
	kept := slices.DeleteFunc(items[from:], func(item queued) bool { return item.link == l })
	*q.items = items[:from+len(kept)]
	q.recycle()
	slices.Reverse(recalled)
	return recalled
}

// advanceLocked runs after every change to creditState. It sends the buffered deliveries that have credit, updates the leader's credit, and
// requests a drain or a ready count if one is needed.
func (k *consumer) advanceLocked() {
	if k.closed || k.l.detached || k.replies != nil {
		return
	}
	if n := int(min(uint64(len(k.held)), uint64(k.usableCreditLocked()))); n > 0 {
		for i := range n {
			k.sendLocked(&k.held[i])
		}
		k.held = slices.Delete(k.held, 0, n)
	}
	k.grantLocked()
	switch {
	case k.draining: // the drain response also serves as the echo response
	case k.drainWanted && !k.suspended:
		k.drainWanted, k.draining = false, true
		k.core.Drain(k.drained)
	case !k.counting && (k.echoWanted || (len(k.held) > 0 && !k.readsOnly())):
		k.counting, k.recount = true, false
		k.core.CountReady(k.counted)
	}
}

// maxGranted limits the credit granted to the leader at one time, so that the value fits in an int on every platform.
const maxGranted = 1 << 30

// grantLocked adjusts the credit granted to the leader. It does not add credit during a drain, because the drain would revoke it.
func (k *consumer) grantLocked() {
	if change := int(min(k.usableCreditLocked(), maxGranted)) - k.granted; change < 0 || (change > 0 && !k.draining) {
		k.granted += change
		k.recount = k.recount || change < 0
		k.core.AddCredit(change)
	}
}

// drained is called after the last delivery of a drain.
func (k *consumer) drained(unused int, ready uint64) {
	k.l.s.mu.Lock()
	defer k.l.s.mu.Unlock()
	k.draining, k.granted = false, k.granted-unused
	ready += uint64(len(k.held))
	if !k.readsOnly() {
		k.returnHeldLocked()
	}
	switch {
	case k.superseded: // a newer flow frame replaced the drain request, so send no drain response
		k.superseded = false
	case unused == 0 && k.l.credit > 0: // the leader has used up its credit, but the link still has some (e.g. deliveries were skipped), so drain again
		k.drainWanted = true
	default:
		k.respondLocked(ready, true)
	}
	k.advanceLocked()
}

// counted receives the leader's ready count. By then, all earlier deliveries from the leader have arrived.
func (k *consumer) counted(ready uint64) {
	k.l.s.mu.Lock()
	defer k.l.s.mu.Unlock()
	k.counting = false
	ready += uint64(len(k.held))
	if !k.draining {
		if !k.recount && !k.readsOnly() {
			k.returnHeldLocked()
		}
		if k.echoWanted {
			k.respondLocked(ready, false)
		}
	}
	k.advanceLocked()
}

// respondLocked queues a flow frame behind the link's pending transfers. If drain is set, it first consumes the remaining credit.
func (k *consumer) respondLocked(available uint64, drain bool) {
	l := k.l
	if drain {
		l.deliveryCount, l.credit = l.deliveryCount+l.credit, 0
	}
	k.echoWanted = false
	l.sendFlowLocked(linkFlow{deliveryCount: l.deliveryCount, credit: l.credit, available: wire10.Some(uint32(min(available, 1<<32-1))), drain: drain})
}

// readsOnly reports whether the link reads a stream or browses a queue. Such a link is offered each message only once, so it must buffer
// the deliveries that exceed its credit instead of requeuing them. Buffering them does not block other consumers.
func (k *consumer) readsOnly() bool { return k.core.Browse || k.core.Type == stats.Stream }

// Direct reply-to normally has no buffer. However, clients grant their initial credit asynchronously, so a fast reply can
// arrive before the credit. A few small replies are therefore buffered until the first flow frame.
const (
	maxEarlyReplies    = 8
	maxEarlyReplyBytes = 16 << 10
)

// flushEarlyRepliesLocked sends the replies buffered before the first flow frame. It drops any replies that exceed the link's credit.
func (k *consumer) flushEarlyRepliesLocked() {
	for i := range k.held {
		if k.l.credit > 0 {
			k.sendLocked(&k.held[i])
		} else {
			k.dropReply(&k.held[i])
		}
	}
	k.held = nil
}

// dropReply drops a direct reply for which the link has no credit.
func (k *consumer) dropReply(d *core.Delivery) {
	k.l.s.c.client.CountUnsent(stats.UnsentNoCredit)
	d.Discard()
}

// holdLocked keeps a delivery for which the link has no credit.
func (k *consumer) holdLocked(d *core.Delivery) {
	if k.replies != nil && (k.flowed || len(k.held) == maxEarlyReplies || len(d.Message.Body) > maxEarlyReplyBytes) {
		k.dropReply(d)
		return
	}
	k.held = append(k.held, *d)
	if k.readsOnly() && k.core.StreamName == "" { // a named consumer's offset needs the client's own outcome
		k.core.SettleNow(leader.Unseen, d.Tag) // settle the delivery in the core, so that it cannot trigger the consumer timeout while held
	}
}

// returnHeldLocked requeues the deliveries that were waiting for link credit, without counting them as delivered.
func (k *consumer) returnHeldLocked() {
	tags := make([]uint64, len(k.held))
	for i := range k.held {
		tags[i] = k.held[i].Tag
	}
	k.core.SettleNow(leader.Unseen, tags...)
	for i := range k.held {
		k.held[i].Discard()
	}
	k.held = nil
}

// activeChanged notifies the client when the link gains or loses the role of single active consumer.
func (k *consumer) activeChanged(active bool) {
	k.l.s.mu.Lock()
	defer k.l.s.mu.Unlock()
	if k.flowed {
		k.sendActiveLocked(active)
	}
}

func (k *consumer) sendActiveLocked(active bool) {
	l := k.l
	l.sendFlowLocked(linkFlow{deliveryCount: l.deliveryCount, credit: l.credit, properties: wire10.Map{{Key: wire10.Symbol("rabbitmq:active"), Value: active}}})
}

// reclaim requeues the deliveries that wait for a closed session window, because other consumers need their memory. The link keeps its
// credit, but is suspended until the window opens. Any goroutine may call reclaim.
//
// Some deliveries cannot be requeued: a partly written one, those that a drain or a queued flow frame has already counted, direct replies,
// and those of a stream or a browser.
func (k *consumer) reclaim() {
	l, s := k.l, k.l.s
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.remoteIncomingWindow > 0 || k.closed || l.detached || k.draining || k.replies != nil || k.readsOnly() {
		return
	}
	l.credit += k.recallLocked(len(k.queued))
	k.suspended, s.hasSuspended = true, true
	k.advanceLocked()
}

// usableCreditLocked returns the number of deliveries that the link may add to the session's send queue now.
func (k *consumer) usableCreditLocked() uint32 {
	if k.suspended {
		return 0
	}
	return k.l.credit
}

// resumeConsumersLocked resumes the links that reclaim has suspended, if the session window is open.
func (s *session) resumeConsumersLocked() {
	if !s.hasSuspended || s.remoteIncomingWindow == 0 {
		return
	}
	s.hasSuspended = false
	for _, l := range s.links {
		if k, ok := l.sender.(*consumer); ok && k.suspended {
			k.suspended = false
			k.advanceLocked()
		}
	}
}
