package amqp091

import (
	"context"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/unacked"
	"github.com/warrenmq/warren/broker/internal/admission"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/wire"
)

// channel is one channel of a connection.
type channel struct {
	c       *conn
	out     *outbox
	id      uint16
	session *core.Session

	// Used only by the reader.
	closing    bool // set after sending channel.close; incoming frames are discarded until close-ok
	blameless  bool // set if the channel closes through no fault of the client, so its requeues do not count as failed deliveries
	content    content
	heldGets   core.HeldGets
	lastQueue  string // the most recently declared queue; an empty queue name refers to it
	confirmTag uint64 // tag of the last publish in confirm mode
	tx         *transaction

	tagAtTimeout uint64 // the last delivery before the latest cancel by a consumer timeout, on any channel of the connection

	// Used only by the writer.
	window confirmWindow

	// Guarded by the outbox.
	mode          mode // written only by the reader goroutine, so that goroutine may read it without locking
	shut          bool // if set, only channel.close or close-ok may be queued
	paused        bool // the client has paused deliveries with channel.flow
	tag           uint64
	unacked       unacked.List[subscription]
	consumers     map[string]*consumer
	shared        sharedPrefetch
	timedOut      subscription // placeholder owner of timed-out deliveries, so that late acknowledgements are accepted
	timedOutCount int
	openConfirms  int                        // 1 + the index in outbox.confirms of the group that new outcomes join; 0 if there is none
	subscriptions map[*subscription]struct{} // not released yet
	cancelled     []*subscription            // subscriptions canceled by the broker since the last basic.consume
	failure       error                      // consumer error from a queue's leader; if set, the channel must be closed

	waitingGet *core.PendingGet // a basic.get that waits for memory or for its turn; used only by the reader
}

func newChannel(ctx context.Context, c *conn, id uint16) (ch *channel, err error) {
	ch = &channel{
		c: c, out: &c.out, id: id, window: confirmWindow{next: 1}, mode: mode{prefetch: c.cfg.Prefetch},
		consumers: make(map[string]*consumer), subscriptions: make(map[*subscription]struct{}),
	}
	ch.session, err = c.client.NewSession(ctx, core.SessionOptions{Channel: id, Confirms: ch, Describe: ch.describe})
	return ch, err
}

func (ch *channel) send(m wire.Method) { ch.sendFrames(wire.AppendMethodFrame(nil, ch.id, m)) }

func (ch *channel) sendFrames(frames []byte) {
	ch.out.mu.Lock()
	ch.put(frames)
	ch.out.unlockAndWake()
}

// put queues a response between the channel's earlier and later confirms. The caller must hold the outbox lock.
func (ch *channel) put(frames []byte) {
	ch.sealConfirms()
	ch.out.put(frames)
}

// respond sends m, unless the operation failed or the client asked for no response. It returns err.
func (ch *channel) respond(err error, noWait bool, m wire.Method) error {
	if err == nil && !noWait {
		ch.send(m)
	}
	return err
}

// frame handles one frame received on the channel. Publishes and acknowledgements have fast paths.
func (ch *channel) frame(ctx context.Context, f wire.Frame) error {
	if ch.closing {
		return ch.closingFrame(f)
	}
	switch f.Type {
	case wire.FrameHeader:
		return ch.header(ctx, f.Payload)
	case wire.FrameBody:
		return ch.body(ctx, f.Payload)
	}
	if ch.content.state != contentNone {
		return ch.content.unexpected()
	}
	switch wire.PeekMethod(f.Payload) {
	case wire.KeyBasicPublish:
		return ch.publishMethod(f.Payload)
	case wire.KeyBasicAck:
		var m wire.BasicAck
		if err := m.Decode(f.Payload); err != nil {
			return err
		}
		if err := ch.settle(m.DeliveryTag, m.Multiple, leader.Ack); err != nil {
			return causedBy(new(wire.BasicAck), err) // passing m would move it to the heap, which would cost an allocation for every ack
		}
		return nil
	}
	m, err := wire.ParseMethod(f.Payload)
	if err != nil {
		return err
	}
	ch.c.Flush() // forward buffered acknowledgements before running this method
	err = ch.finishGetBefore(ctx, m)
	if err != nil {
		return err
	}
	if mayBeDropped(m) {
		ctx = admission.DropIf(ctx, ch.c.gone)
	}
	return causedBy(m, ch.method(ctx, m))
}

// method runs a method that is neither a publish nor an acknowledgement.
func (ch *channel) method(ctx context.Context, m wire.Method) error {
	switch m := m.(type) {
	case *wire.ChannelOpen:
		return protocolError(wire.ChannelError, "second 'channel.open' seen")
	case *wire.ChannelClose:
		ch.close(ctx)
		return nil
	case *wire.ChannelFlow:
		ch.flow(m.Active)
		return nil
	case *wire.ChannelFlowOk, *wire.BasicCancelOk:
		return nil
	case *wire.AccessRequest:
		ch.send(&wire.AccessRequestOk{Ticket: 1})
		return nil
	case *wire.ExchangeDeclare, *wire.ExchangeDelete, *wire.ExchangeBind, *wire.ExchangeUnbind:
		return ch.exchangeMethod(ch.withEarlyAcks(ctx), m)
	case *wire.QueueDeclare, *wire.QueueBind, *wire.QueueUnbind, *wire.QueuePurge, *wire.QueueDelete:
		return ch.queueMethod(ch.withEarlyAcks(ctx), m)
	case *wire.ConfirmSelect:
		return ch.confirmSelect(m)
	case *wire.TxSelect, *wire.TxCommit, *wire.TxRollback:
		return ch.txMethod(ctx, m)
	default:
		return ch.basicMethod(ctx, m)
	}
}

func (ch *channel) basicMethod(ctx context.Context, m wire.Method) error {
	switch m := m.(type) {
	case *wire.BasicQos:
		return ch.qos(m)
	case *wire.BasicConsume:
		ch.c.consumes = true
		return ch.consume(ctx, m)
	case *wire.BasicCancel:
		return ch.cancel(ctx, m)
	case *wire.BasicGet:
		ch.c.consumes = true
		return ch.get(ctx, m)
	case *wire.BasicReject: // a requeue counts against the delivery limit
		return ch.settle(m.DeliveryTag, false, ch.rejectUnless(m.Requeue, leader.Fail))
	case *wire.BasicNack: // a requeue does not count against the delivery limit
		return ch.settle(m.DeliveryTag, m.Multiple, ch.rejectUnless(m.Requeue, leader.Requeue))
	case *wire.BasicRecover:
		ch.send(&wire.BasicRecoverOk{}) // send recover-ok before the redeliveries, as RabbitMQ does
		ch.recover()
		return nil
	case *wire.BasicRecoverAsync:
		ch.recover()
		return nil
	default:
		return protocolError(wire.CommandInvalid, "unimplemented method")
	}
}

// closingFrame handles a frame received after the broker sent channel.close. Most such frames are discarded.
func (ch *channel) closingFrame(f wire.Frame) error {
	if f.Type != wire.FrameMethod {
		return nil
	}
	switch wire.PeekMethod(f.Payload) {
	case wire.KeyChannelCloseOk:
		ch.c.removeChannel(ch)
	case wire.KeyChannelClose:
		ch.send(&wire.ChannelCloseOk{})
	case wire.KeyChannelOpen: // the channel number is still in use
		return causedBy(new(wire.ChannelOpen), protocolError(wire.ChannelError, "second 'channel.open' seen"))
	}
	return nil
}

// shutDown stops the channel's output and releases its subscriptions. Releasing a subscription requeues its unacknowledged messages.
func (ch *channel) shutDown() (released []core.Subscription) {
	ch.session.Stop()
	ch.cancelGet()
	ch.c.client.ReleasePartial(&ch.content.reserved)
	if ch.tx != nil {
		ch.tx.messages.Rollback()
	}
	ch.content, ch.tx = content{}, nil
	ch.heldGets.Close()
	ch.out.mu.Lock()
	ch.shut = true
	for _, k := range ch.consumers {
		k.dropWaiting()
	}
	subscriptions := ch.subscriptions
	ch.subscriptions, ch.cancelled, ch.consumers, ch.unacked = nil, nil, nil, unacked.List[subscription]{}
	ch.out.mu.Unlock()
	outcome := leader.Fail // count the requeues as failed deliveries, since a message may have crashed the client
	if ch.blameless || (ch.c.brokerEnds.Load() && !ch.c.lost.Load()) || ch.c.client.IsMover() {
		outcome = leader.Interrupt
	}
	for s := range subscriptions {
		if s.consumer != nil {
			s.consumer.Unlist()
		}
		s.sub.Release(outcome)
		released = append(released, s.sub)
	}
	return released
}

// mode holds the channel settings chosen by the client.
type mode struct {
	confirms, transactional bool
	prefetch                int // applies to new consumers; 0: no limit
	txPublishes, txAcks     int // in the open transaction
}

func (ch *channel) setMode(change func(*mode)) {
	ch.out.mu.Lock()
	defer ch.out.mu.Unlock()
	change(&ch.mode)
}

// describe fills in the channel's AMQP 0-9-1 state, such as its prefetch limits and confirm mode, for a channel listing.
func (ch *channel) describe(i *core.ChannelInfo) {
	ch.out.mu.Lock()
	defer ch.out.mu.Unlock()
	m := &ch.mode
	i.Confirms, i.Transactional, i.Prefetch, i.SharedLimit = m.confirms, m.transactional, m.prefetch, ch.shared.limit
	i.Consumers, i.Unacked = len(ch.consumers), ch.unacked.Len()
	i.Uncommitted, i.UncommittedAcks = int64(m.txPublishes), int64(m.txAcks)
	if ch.paused {
		i.State = "flow"
	}
}
