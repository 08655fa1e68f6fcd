package connection

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/routing"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/wire"
)

// channel is one channel of a connection.
type channel struct {
	c   *conn
	out *outbox
	id  uint16

	// The reader's.
	closing     bool // channel.close was sent: all is discarded until close-ok
	content     content
	routes      *routing.Cache
	publishable publishable
	lastQueue   string         // declared last: what an empty queue name means (E8)
	replies     string         // queue of the direct reply-to consumer
	prefetch    int            // of consumers to come; 0: no limit
	answered    []Subscription // returned messages since the channel looked at a queue last
	lastSettled []*holder      // for each queue, the holder of the latest settlement
	confirms    bool           // in confirm mode
	published   uint64
	unconfirmed uint64 // of those: before confirm.select
	tx          *transaction
	message     queue.Message // scratch
	counts      counts

	// Any goroutine's.
	messages    stats.Messages
	history     stats.History // of stats.MessageSchema
	openedAt    time.Time
	handed      atomic.Uint64 // publishes, as of the last read
	reached     reached
	uncommitted struct{ publishes, answers atomic.Int64 }

	// The writer's.
	window confirmWindow

	// Guarded by the outbox.
	shut      bool // nothing but its farewell goes out any more
	paused    bool // by channel.flow
	mode      mode // for listings
	tag       uint64
	unacked   unacked
	consumers map[string]*consumer
	pools     map[string]*pool
	counted   int    // consumers that acknowledge
	limit     int    // prefetch that they share; 0: none
	limited   int    // of their deliveries that are unacknowledged
	gatesShut bool   // gated consumers were last told that the limit is used up
	nobody    holder // has the deliveries that were not answered in time; late answers are fine
	expired   int    // so many
	outcomes  outcomes
	holders   map[*holder]struct{} // subscriptions to be released
	lost      []*holder            // those of them that the broker has ended since the last basic.consume
	known     uint64               // publishes whose outcome is known
	awaited   uint64               // caughtUp is closed when so many are
	caughtUp  chan struct{}        // nil: nobody waits
}

func newChannel(c *conn, id uint16) *channel {
	ch := &channel{
		c: c, out: &c.out, id: id, prefetch: c.cfg.Prefetch,
		routes:    routing.NewCache(c.cfg.Routes, c.vhost),
		consumers: make(map[string]*consumer),
		pools:     make(map[string]*pool),
		holders:   make(map[*holder]struct{}),
		window:    confirmWindow{next: 1},
		openedAt:  time.Now(),
		mode:      mode{prefetch: c.cfg.Prefetch},
	}
	return ch
}

// logger is for lines that are about the channel.
func (ch *channel) logger() *slog.Logger {
	return ch.c.logger.With("category", "channel", "channel", ch.id)
}

func (ch *channel) send(m wire.Method) { ch.c.send(ch.id, m) }

// answer sends m unless the client asked for no answer.
func (ch *channel) answer(noWait bool, m wire.Method) {
	if !noWait {
		ch.send(m)
	}
}

// call bounds what is asked of Definitions and Queues.
func (ch *channel) call(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, ch.c.cfg.CallTimeout)
}

// frame runs one frame of the channel. Publishes and acknowledgements take short cuts.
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
		if err := ch.ack(m.DeliveryTag, m.Multiple); err != nil {
			return of(new(wire.BasicAck), err) // not m, which would move to the heap
		}
		return nil
	}
	m, err := wire.ParseMethod(f.Payload)
	if err != nil {
		return err
	}
	ch.c.settle() // what was answered before comes before
	return of(m, ch.method(ctx, m))
}

// method runs a method that is neither a publish nor an acknowledgement.
func (ch *channel) method(ctx context.Context, m wire.Method) error {
	switch m := m.(type) {
	case *wire.ChannelOpen:
		return fault(wire.ChannelError, "second 'channel.open' seen")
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
		return ch.exchangeMethod(ctx, m)
	case *wire.QueueDeclare, *wire.QueueBind, *wire.QueueUnbind, *wire.QueuePurge, *wire.QueueDelete:
		return ch.queueMethod(ctx, m)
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
		return ch.consume(ctx, m)
	case *wire.BasicCancel:
		return ch.cancel(ctx, m)
	case *wire.BasicGet:
		return ch.get(ctx, m)
	case *wire.BasicReject:
		return ch.reject(m)
	case *wire.BasicNack:
		return ch.nack(m)
	case *wire.BasicRecover:
		ch.send(&wire.BasicRecoverOk{}) // before the redeliveries, as in RabbitMQ
		ch.recover()
		return nil
	case *wire.BasicRecoverAsync:
		ch.recover()
		return nil
	default:
		return fault(wire.CommandInvalid, "unimplemented method")
	}
}

// closingFrame discards what was under way when channel.close was sent (A5).
func (ch *channel) closingFrame(f wire.Frame) error {
	if f.Type != wire.FrameMethod {
		return nil
	}
	switch wire.PeekMethod(f.Payload) {
	case wire.KeyChannelCloseOk:
		ch.c.forget(ch)
	case wire.KeyChannelClose:
		ch.send(&wire.ChannelCloseOk{})
	case wire.KeyChannelOpen: // too early: the number is not free
		return of(new(wire.ChannelOpen), fault(wire.ChannelError, "second 'channel.open' seen"))
	}
	return nil
}

// shutDown lets nothing more of the channel go out. What it still holds is
// requeued; it returns the subscriptions that are released for that.
func (ch *channel) shutDown() (released []Subscription) {
	ch.c.settle()
	ch.c.count()
	ch.retire()
	ch.c.letGo(ch.content.held + ch.tx.size())
	ch.content, ch.tx = content{}, nil
	o := ch.out
	o.mu.Lock()
	ch.shut = true
	holders := ch.holders
	for _, k := range ch.consumers {
		k.delist()
	}
	ch.holders, ch.lost, ch.consumers, ch.unacked, ch.outcomes = nil, nil, nil, unacked{}, outcomes{}
	o.mu.Unlock()
	held := leader.Fail // the client may have died of a message
	if ch.c.leaving.Load() && !ch.c.lost.Load() {
		held = leader.Requeue
	}
	for h := range holders {
		if h.consumer != nil {
			ch.c.consumers--
		}
		h.sub.Release(held)
		released = append(released, h.sub)
	}
	return released
}

// confirmSelect turns on publisher confirms.
func (ch *channel) confirmSelect(m *wire.ConfirmSelect) error {
	if ch.tx != nil {
		return fault(wire.PreconditionFailed, "cannot switch from tx to confirm mode")
	}
	ch.confirms = true
	ch.setMode(func(m *mode) { m.confirms = true })
	ch.answer(m.NoWait, &wire.ConfirmSelectOk{})
	return nil
}
