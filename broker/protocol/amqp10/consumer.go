package amqp10

import (
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/format10"
	"github.com/warrenmq/warren/broker/internal/origin"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire10"
)

// consumer is a link that delivers a queue's messages to the client. It implements sender and core.Sink.
//
// It always consumes from the queue with acknowledgements, so that messages it has not sent yet can be requeued unchanged. On a pre-settled
// link, it acknowledges each message itself after sending it. Only direct replies are consumed without acknowledgements.
type consumer struct {
	endpointDefaults
	l    *link
	core *core.Consumer
	plan sourcePlan
	jms  bool // the link belongs to a JMS client
	// replies is set only for a direct reply-to link. The link needs its own core session, because a core session has only one reply
	// address.
	replies *core.Session

	progress          progress
	warnedOfExtension bool // a refused extension was logged; used only by the connection's goroutine

	// Guarded by the session's mutex.
	creditState
	queued  []uint64 // tags of the deliveries that were added to the session's send queue
	sent    int      // number of queued deliveries that are fully encoded
	failure error    // if set, no more deliveries are encoded
	closed  bool
}

// openConsumer resolves the link's source to a queue and subscribes to that queue.
func openConsumer(ctx context.Context, l *link) (sender, error) {
	presettled := l.attach.SenderSettleMode == wire10.SenderSettled
	k := &consumer{l: l, jms: isJMSAttach(l.attach), plan: sourcePlan{link: l, answer: l.reply.Source, options: core.ConsumeOptions{
		Tag: l.name, Arguments: make(map[string]any), ExplicitCredit: true, Presettled: presettled, AMQP10: true,
	}}}
	p := &k.plan
	err := p.resolve(ctx)
	if err == nil {
		err = k.subscribe(ctx)
	}
	if err != nil {
		k.release(ctx, false)
		return nil, err
	}
	if p.answer.Dynamic {
		p.answer.Address = wire10.Some(queueAddress(k.core.Queue.Name))
	}
	if k.core.Type == stats.Stream && p.answer.DistributionMode != "" {
		p.answer.DistributionMode = wire10.DistributionCopy
	}
	l.reply.Source = p.answer
	if !presettled {
		l.reply.SenderSettleMode = wire10.SenderUnsettled
	}
	if k.core.Origin != "" {
		l.reply.Properties = append(l.reply.Properties, wire10.Entry{Key: wire10.Symbol(origin.Property), Value: k.core.Origin})
	}
	l.reply.OfferedCapabilities = append(l.reply.OfferedCapabilities, filterCapabilities...)
	return k, nil
}

func (k *consumer) subscribe(ctx context.Context) (err error) {
	session := k.l.s.core
	if k.plan.queue == topology.ReplyTo {
		if k.replies, err = k.l.s.c.client.NewSession(ctx, core.SessionOptions{}); err != nil {
			return err
		}
		session = k.replies
	}
	if k.plan.setUp != nil {
		k.core, err = session.Join(ctx, k.plan.setUp, k.plan.options, k)
		k.plan.setUp = nil // it refers to the context of the attach
	} else {
		k.core, err = session.Consume(ctx, k.plan.queue, k.plan.options, k)
	}
	return renameArgument(err)
}

func (k *consumer) start(context.Context) {
	if k.core.SingleActive {
		k.core.WatchActive(k.activeChanged)
	}
	k.core.WatchTimeout(k.timedOut)
	k.core.Start()
	k.core.Memory.OnReclaim(k.reclaim)
}

// Deliver sends as many messages as the link's credit allows, and holds the rest.
func (k *consumer) Deliver(ds []core.Delivery) {
	l := k.l
	l.s.mu.Lock()
	defer l.s.mu.Unlock()
	k.granted -= len(ds)
	for i := range ds {
		if k.usableCreditLocked() > 0 && !k.closed && !l.detached {
			k.sendLocked(&ds[i])
		} else {
			k.holdLocked(&ds[i])
		}
	}
	if k.closed {
		k.returnHeldLocked()
	}
	k.advanceLocked()
}

// sendLocked adds d to the session's send queue, which uses one link credit.
func (k *consumer) sendLocked(d *core.Delivery) {
	k.l.credit--
	k.l.deliveryCount++
	k.queued = append(k.queued, d.Tag)
	k.l.sendLocked(outgoing{delivery: *d, tag: d.Tag, settled: k.core.Presettled})
}

// maxSentBatch is the batch size for acknowledging pre-settled deliveries while more deliveries are waiting to be sent.
const maxSentBatch = 256

// encode encodes a delivery immediately before the write. If the delivery lease has expired while the delivery waited, another consumer may
// have received the message, so encode clears the first-acquirer flag.
func (k *consumer) encode(dst []byte, o *outgoing, now time.Time) (head []byte, rest [3][]byte, err error) {
	d := &o.delivery
	redelivered, failed := d.MayBeDuplicate(now), d.Failed
	// In two cases, a redelivery must report a delivery count of at least 1 although the queue counted no failure. First, Qpid JMS derives
	// JMSRedelivered only from that count. Second, a link whose default outcome is a failure expects every lost delivery to be counted, but
	// the queue does not count one that was lost in a failover (d.Returned == 0).
	if redelivered && !k.core.Browse && (k.jms || (d.Returned == 0 && k.answerFor(nil) == leader.Fail)) {
		failed = max(failed, 1)
	}
	about := format10.Delivery{Redelivered: redelivered, Failed: failed, Stream: k.core.Type == stats.Stream, Offset: d.Seq - 1}
	if k.core.Type == stats.Quorum {
		about.Requeued = d.Returned
	}
	head, rest[0], rest[1] = format10.AppendDelivery(dst, &d.Message, about)
	// Check the size here, so that an oversized message does not count as sent.
	size := len(head) - len(dst) + len(rest[0]) + len(rest[1])
	if limit := k.l.attach.MaxMessageSize; limit > 0 && uint64(size) > limit && k.failure == nil {
		k.failure = asRefusal(sessionErrorf(wire10.MessageSizeExceeded, "message size (%d bytes) > maximum message size (%d bytes)", size, limit))
	}
	if k.failure != nil {
		return dst, [3][]byte{}, k.failure
	}
	return head, rest, nil
}

// encoded is called before d is written. A pre-settled unique job is acknowledged at once, because the client may publish it again.
func (k *consumer) encoded(d *core.Delivery) {
	k.sent++
	if d.UniqueJob || k.sent == len(k.queued) || k.sent == maxSentBatch {
		k.flushSentLocked()
	}
}

// flushSentLocked removes the encoded deliveries from k.queued, and acknowledges them if they were pre-settled.
func (k *consumer) flushSentLocked() {
	sent := k.queued[:k.sent]
	if k.core.Presettled && k.replies == nil {
		k.core.SettleNow(leader.Ack, sent...)
	}
	k.queued, k.sent = k.queued[:copy(k.queued, k.queued[k.sent:])], 0
}

// Cancelled ends the link. If a permission was revoked, it ends the whole session.
func (k *consumer) Cancelled(_ *core.Consumer, reason error) {
	if q := k.core.Queue; errors.Is(reason, leader.ErrNoQueue) || errors.Is(reason, leader.ErrDeleting) {
		reason = queueDeleted(q.VHost, q.Name)
	}
	k.l.failLater(reason)
}

// close requeues the link's unsettled messages. Messages that never reached the client are not marked as redelivered.
func (k *consumer) close(ctx context.Context, why ending) {
	s, client := k.l.s, k.l.s.c.client
	client.Flush()
	s.mu.Lock()
	k.closed = true
	if k.replies == nil {
		k.core.AddCredit(-k.granted) // revoke the credit first, or the requeued messages would come back to this link
	}
	k.flushSentLocked()
	k.core.SettleNow(leader.Unseen, k.queued...)
	k.returnHeldLocked()
	s.mu.Unlock()

	if k.core.Queue.AutoDelete && ctx.Err() == nil {
		k.core.MarkClosing()
		k.core.Cancel(ctx)
	}
	released := []core.Subscription{k.core.Close(k.answerAtEnd(why))}
	switch {
	case why.scope != linkScope:
		s.awaitRelease(released[0])
	case why.byClient:
		client.AwaitReleased(ctx, released)
		_ = client.AwaitClosed(ctx, released) // ignore a timeout: AwaitClosed logs it, and the node keeps retrying in the background
	}
	k.release(ctx, why.closed)
}

func (k *consumer) release(ctx context.Context, closed bool) {
	if k.replies != nil {
		k.replies.Close()
	}
	if k.plan.release != nil {
		k.plan.release(ctx, closed)
	}
}

func (k *consumer) describe(i *core.LinkInfo) {
	i.Queue = k.core.Queue.Name
}
