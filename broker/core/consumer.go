package core

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/core/unacked"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/broker/consume"
)

// Sink receives a Consumer's events on any goroutine, one call at a time. Its methods must not block, and may call
// only the Consumer methods that are documented as safe for any goroutine.
type Sink interface {
	// Deliver receives messages in order. It must not retain the slice, but may copy the elements. Each delivery needs
	// a later call to Written.Add or Delivery.Discard, or the consumer runs out of credit.
	Deliver(ds []Delivery)
	// Cancelled reports that no more messages will come. The reason matches leader.ErrNoQueue or leader.ErrDeleting for
	// a deleted queue, auth.ErrRefused for a revoked permission, or ErrAckTimeout. The front end must then call
	// Close on the client's goroutine.
	Cancelled(k *Consumer, reason error)
}

// Consumer wraps a Subscriber and manages its credit, unacknowledged messages, ack timeout and read permission. It suits protocols with
// independent consumers. The AMQP 0-9-1 front end uses Subscribers directly, because the consumers of a channel share limits and delivery
// tags.
//
// Start, Cancel and Close must not be called while holding a lock that the Sink takes.
type Consumer struct {
	*Subscriber
	sink           Sink
	requeueOverdue func() bool // the callback set by WatchTimeout

	// Used only by the client's goroutine.
	outcome  leader.Outcome
	gathered []queue.Range // settlements buffered until Client.Flush
	released bool

	checking sync.Mutex // held by checkTimeout, so that one timeout is not handled twice; taken before events

	events    sync.Mutex // held while the sink is called; taken before mu
	started   bool
	early     []leader.Delivery // deliveries that arrived before Start
	cancelErr error             // why the broker ended the consumer
	scratch   []Delivery

	mu        sync.Mutex
	ended     bool
	granted   int // outstanding message credit granted to the queue's leader
	unacked   unacked.List[Consumer]
	written   int64       // bytes sent to the client but not yet returned to the leader as credit
	timer     *time.Timer // ack timeout of the oldest unacknowledged delivery
	timing    bool
	extension Extension

	credit      int                          // with ExplicitCredit: how many more deliveries the sink may get
	annotations map[uint64]queue.Annotations // annotations of unacknowledged deliveries, by tag

	annotationBytes int // annotation bytes sent since limitAnnotations last waited; used only by the client's goroutine
}

// Consume subscribes to a queue. Nothing reaches the sink before Start.
func (s *Session) Consume(ctx context.Context, name string, o ConsumeOptions, sink Sink) (*Consumer, error) {
	return s.consume(ctx, name, 0, o, sink)
}

// CheckConsume runs the same checks as Consume but does not subscribe. It skips any check that needs the queue's leader.
func (s *Session) CheckConsume(ctx context.Context, name string, o ConsumeOptions) error {
	_, err := s.checkConsume(ctx, name, o)
	return err
}

func (s *Session) checkConsume(ctx context.Context, name string, o ConsumeOptions) (*Subscriber, error) {
	if err := s.CheckConsumerCount(len(s.consumers)); err != nil {
		return nil, err
	}
	return s.NewSubscriber(ctx, name, o)
}

// consume implements Consume. Unless id is 0, it refuses a queue with another ID, which may have other settings and bindings.
func (s *Session) consume(ctx context.Context, name string, id queue.ID, o ConsumeOptions, sink Sink) (*Consumer, error) {
	subscriber, err := s.checkConsume(ctx, name, o)
	if err != nil {
		return nil, err
	}
	if id != 0 && subscriber.Queue.ID != id {
		return nil, aboutQueue(s.vhost(), name, leader.ErrNoQueue)
	}
	k := &Consumer{Subscriber: subscriber, sink: sink, granted: -1}
	if k.ExplicitCredit {
		k.granted = 0
	} else if !k.NoAck {
		k.granted = k.Credit(0)
	}
	if _, err := k.Subscribe(ctx, k.granted, k.Window, consumerEvents{k}); err != nil {
		return nil, err
	}
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	s.consumers = append(s.consumers, k)
	return k, nil
}

// Start begins passing events to the sink. The front end must first enqueue its response to the subscribe request.
func (k *Consumer) Start() {
	k.events.Lock()
	defer k.events.Unlock()
	k.started = true
	if k.cancelErr == nil || k.NoAck {
		k.deliver(k.early)
	} else {
		k.Memory.Release(leader.TotalCost(k.early))
	}
	k.early = nil
	if k.cancelErr != nil {
		k.sink.Cancelled(k, k.cancelErr)
	}
}

// consumerEvents adapts a Consumer to consume.Sink.
type consumerEvents struct{ k *Consumer }

var _ consume.Sink = consumerEvents{}

func (e consumerEvents) Deliver(ds []leader.Delivery) {
	k := e.k
	k.events.Lock()
	defer k.events.Unlock()
	switch {
	case !k.started:
		k.early = append(k.early, ds...)
	case k.cancelErr == nil:
		k.deliver(ds)
	default: // after a cancellation, deliveries are dropped here and Close requeues them
		k.Memory.Release(leader.TotalCost(ds))
	}
}

func (consumerEvents) Overtaken(uint64, bool) {}

func (e consumerEvents) Cancelled(err error) {
	k := e.k
	k.abort(aboutQueue(k.Queue.VHost, k.Queue.Name, err))
}

// maxScratch is the maximum capacity of a consumer's reusable delivery slice.
const maxScratch = 256

// deliver assigns delivery tags and passes the messages to the sink. The caller holds k.events.
func (k *Consumer) deliver(ds []leader.Delivery) {
	if k.localFilter != nil {
		ds = k.discardUnselected(ds)
	}
	if len(ds) == 0 {
		return
	}
	tag := k.session.lastTag.Add(uint64(len(ds))) - uint64(len(ds))
	out, intercepted := k.scratch[:0], k.Intercepted()
	for i := range ds {
		out = append(out, Delivery{Delivery: ds[i], Consumer: k, Tag: tag + uint64(i) + 1, cost: ds[i].Cost()})
		k.Annotate(&out[i].Delivery)
		if intercepted {
			k.Intercept(&out[i].Delivery)
		}
	}
	if k.ExplicitCredit {
		k.spendCredit(len(out))
	}
	if !k.NoAck {
		k.track(out)
	}
	k.sink.Deliver(out)
	clear(out)
	if cap(out) <= maxScratch {
		k.scratch = out
	}
}

// abort ends the consumer on the broker's initiative and reports the reason to the sink. If the client has already canceled the consumer,
// only ErrAckTimeout is reported, because its unacknowledged messages can still time out.
func (k *Consumer) abort(reason error) {
	k.events.Lock()
	defer k.events.Unlock()
	if active := k.end(); k.cancelErr != nil || (!active && !errors.Is(reason, ErrAckTimeout)) {
		return
	}
	k.cancelErr = reason
	if k.started {
		k.sink.Cancelled(k, reason)
	}
}

// end marks the consumer as ended, which stops further credit grants. It returns false if the consumer had already ended.
func (k *Consumer) end() bool {
	k.Unlist()
	k.mu.Lock()
	defer k.mu.Unlock()
	active := !k.ended
	k.ended = true
	return active
}

// Cancel stops deliveries, and deletes an auto-delete queue that has no other consumer. Unacknowledged messages can
// still be settled until Close, and can still time out.
func (k *Consumer) Cancel(ctx context.Context) {
	if k.released {
		return
	}
	k.end()
	k.Subscriber.Cancel(ctx)
	k.DeleteQueueIfUnused(ctx)
}

// Close ends the consumer without waiting, and settles its unacknowledged messages with the given outcome. Pass leader.Interrupt normally,
// and leader.Fail if a message may have crashed the client. Close returns the released subscription for use with Client.AwaitReleased and
// Client.AwaitClosed. Further calls do nothing.
func (k *Consumer) Close(outcome leader.Outcome) Subscription {
	if k.released {
		return k.sub
	}
	s := k.session
	k.end()
	k.flush()
	k.released = true
	k.events.Lock()
	k.Memory.Release(leader.TotalCost(k.early))
	k.started, k.cancelErr, k.early = true, ErrSessionStopped, nil
	k.events.Unlock()
	k.mu.Lock()
	if k.unacked.Len() == 0 && outcome == leader.Fail {
		outcome = leader.Interrupt // no message can have crashed a client that holds none, so deliveries still on their way do not count as failed
	}
	k.unacked, k.annotations = unacked.List[Consumer]{}, nil
	if k.timer != nil {
		k.timer.Stop()
	}
	k.mu.Unlock()
	k.sub.Release(outcome)
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	s.consumers = without(s.consumers, k)
	return k.sub
}

// checkConsumers cancels each consumer whose queue, exchange or topic the client is no longer allowed to read.
func (s *Session) checkConsumers(ctx context.Context) {
	for _, k := range s.consumers {
		if err := k.CheckAccess(); err != nil {
			s.Logger().Warn("consumer cancelled: a read permission was revoked", "consumer", k.Tag, "error", err)
			k.Subscriber.Cancel(ctx)
			k.abort(err)
		}
	}
}

// Shutdown closes the session gracefully, for a client that expects its close to be confirmed. It closes the Consumers as Consumer.Close
// does, and deletes their unused auto-delete queues. It then waits for the session's publishes and settlements to take effect, and returns
// an error if that takes longer than CallTimeout.
func (s *Session) Shutdown(ctx context.Context, outcome leader.Outcome) error {
	ctx, cancel := s.c.CallContext(ctx)
	defer cancel()
	s.c.flushSettlements()
	var released []Subscription
	for len(s.consumers) > 0 {
		k := s.consumers[len(s.consumers)-1]
		if k.Queue.AutoDelete {
			k.MarkClosing()
			k.Cancel(ctx)
		}
		released = append(released, k.Close(outcome))
	}
	s.Close()
	s.c.AwaitReleased(ctx, released)
	return s.c.AwaitClosed(ctx, released, s)
}

var errDeliveriesStalled = &Error{Kind: ResourceError,
	Text: "the client accepted no deliveries within the write timeout while other consumers waited for their memory"}

// Delivery is a message for a Consumer. Its slices are immutable.
type Delivery struct {
	leader.Delivery
	Consumer *Consumer
	Tag      uint64 // unique and increasing in the session

	cost int64 // byte credit that the delivery uses
}

// MayBeDuplicate reports whether the message must be flagged as redelivered. Even a first delivery needs the flag once its lease has
// expired, because another consumer may have received the message by then. Call it right before writing to the socket.
func (d *Delivery) MayBeDuplicate(now time.Time) bool {
	return d.Redelivered || (d.Lease != nil && d.Lease.Expired(now))
}

// Discard refunds the byte credit of an unsent delivery. It does not settle the message. Any goroutine may call it.
func (d *Delivery) Discard() { d.Consumer.returnBytes(d.cost) }

// Abandon frees the memory of an unsent delivery whose consumer is about to be closed. Unlike Discard, it returns no credit.
// Any goroutine may call it. It does nothing for the zero Delivery.
func (d *Delivery) Abandon() {
	if d.Consumer != nil {
		d.Consumer.Memory.Release(d.cost)
	}
}

// returnBytes frees the memory of deliveries, and returns their byte credit to the leader. It accumulates small amounts of
// credit, so that it sends few credit updates.
func (k *Consumer) returnBytes(bytes int64) {
	k.Memory.Release(bytes)
	k.mu.Lock()
	k.written += bytes
	bytes = 0
	if k.written >= k.Window/4 && !k.ended {
		bytes, k.written = k.written, 0
	}
	k.mu.Unlock()
	if bytes > 0 {
		k.sub.Credit(0, bytes)
	}
}

// Written counts the deliveries written to the socket and refunds their byte credit. The zero value is ready to use. For each write, a
// single goroutine calls Add once per delivery and then calls Flush.
type Written struct {
	consumer               *Consumer
	delivered, redelivered int
	bytes                  int64
}

// Add records a delivery.
func (w *Written) Add(d *Delivery) {
	if w.consumer != d.Consumer {
		w.Flush()
		w.consumer = d.Consumer
	}
	w.delivered++
	w.bytes += d.cost
	if d.Redelivered {
		w.redelivered++
	}
}

// Flush adds the recorded deliveries to the statistics and refunds their byte credit.
func (w *Written) Flush() {
	if k := w.consumer; k != nil {
		k.CountDeliveries(w.delivered, w.redelivered)
		k.returnBytes(w.bytes)
		*w = Written{}
	}
}
