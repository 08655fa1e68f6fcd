package core

import (
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/filter"
	"github.com/warrenmq/warren/broker/format10"
	"github.com/warrenmq/warren/broker/internal/origin"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/consume"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/inflight"
	"github.com/warrenmq/warren/internal/xmaps"
)

// Source is a queue with the settings that affect its deliveries.
type Source struct {
	Queue        *topology.Queue // must not be changed
	Type         stats.QueueType
	SingleActive bool
	Timeout      time.Duration // acknowledgement timeout; 0: none. It can change later; see Subscriber.CurrentTimeout

	live             *liveSettings // nil for a get
	rateLimited      bool
	countsDeliveries bool
	amqp10           bool // the consumer uses AMQP 1.0
	appendTimes      bool // the client has asked for origin.AppendTime
	maxPropertyBytes int
}

func (c *Client) source(q *topology.Queue) Source { return c.sourceWith(q, c.settings(q)) }

func (c *Client) sourceWith(q *topology.Queue, settings queue.Settings) Source {
	s := Source{
		Queue: q, Type: stats.Classic, SingleActive: settings.SingleActive, Timeout: max(c.cfg.ConsumerTimeout, 0),
		countsDeliveries: settings.Quorum || settings.DeliveryLimit.Set, maxPropertyBytes: c.cfg.MaxPropertyBytes,
		rateLimited: settings.Controls.DeliveryRate > 0,
	}
	switch {
	case settings.Stream:
		s.Type = stats.Stream
	case settings.Quorum:
		s.Type = stats.Quorum
	}
	if settings.ConsumerTimeout.Set {
		s.Timeout = milliseconds(settings.ConsumerTimeout.N)
	}
	return s
}

// Annotate adds the delivery count headers or the stream offset header to a delivery. It also converts an AMQP 1.0 message to the 0-9-1
// format. For an AMQP 1.0 consumer, it adds only the append time.
func (s *Source) Annotate(d *leader.Delivery) {
	m := &d.Message
	if s.appendTimes && d.AppendedAt != 0 {
		m.Properties = origin.WithAppendTime(m.Properties, d.AppendedAt)
	}
	if s.amqp10 {
		return
	}
	if d.Returned > 0 && s.showsCounts() {
		m.Properties = message.WithDeliveryCounts(m.Properties, d.Returned, d.Failed)
	}
	if s.Type == stats.Stream {
		m.Properties = message.WithStreamOffset(m.Properties, d.Seq-1)
	}
	format10.To091(m, s.maxPropertyBytes)
}

func (s *Source) showsCounts() bool {
	if s.live != nil {
		return s.live.countsDeliveries.Load()
	}
	return s.countsDeliveries
}

// ConsumeOptions describe a consumer.
type ConsumeOptions struct {
	Tag                         string         // if "", the broker generates a tag
	NoAck, Exclusive, SkipsSeen bool           // see leader.Consumer
	Prefetch                    int            // 0: no limit
	Arguments                   map[string]any // such as x-priority and x-filter; must not be changed
	Filters                     filter.Set     // for AMQP 1.0 consumers, which have no x-filter
	// DiscardUnselected makes Session.Consume receive all messages and discard any message that does not match x-filter. Set it if the
	// queue exists only for this subscription, because no other consumer would take the unmatched messages.
	DiscardUnselected bool
	// ExplicitCredit makes Session.Consume ignore Prefetch. The consumer starts with zero message credit, and only Consumer.AddCredit adds
	// more. This option needs cluster level 3.
	ExplicitCredit bool
	// Presettled means that the front end acknowledges each message as it is sent, by calling Consumer.SettleNow. Statistics and listings
	// show the consumer as NoAck. Unlike with NoAck, messages that have not been sent yet can still be requeued.
	Presettled bool
	// AMQP10 leaves deliveries in their stored form. The front end encodes them with format10.AppendDelivery.
	AMQP10 bool
	// Bindings returns the bindings that the broker has made for this subscription. The consumer needs read permission for their exchanges
	// and routing keys for as long as it runs. Bindings is called on the client's goroutine. It is nil if the client binds the queue itself.
	Bindings func() []*topology.Binding
}

// BoundBy returns the ConsumeOptions.Bindings of a subscription with one binding.
func BoundBy(exchange, key string) func() []*topology.Binding {
	bindings := []*topology.Binding{{Source: exchange, RoutingKey: key}}
	return func() []*topology.Binding { return bindings }
}

// Subscriber is a consumer whose permissions and options have been checked. Unlike Consumer, it leaves credit and unacknowledged messages
// for the front end to manage. The exported fields are constant.
type Subscriber struct {
	ConsumeOptions
	Source
	Priority int32
	Window   int64 // the consumer's byte credit
	Replies  bool  // true for the session's direct reply-to consumer
	// Browse means that the subscriber reads the queue without consuming. Its acknowledgements only return credit. A message settled as
	// leader.Unseen is not redelivered to the subscriber.
	Browse bool
	// StreamName is the name under which the broker stores a stream consumer's offset, or "". The front end must settle each delivery of
	// such a consumer with the client's outcome, because the offset never passes a delivery that was requeued or not settled.
	StreamName string
	// Origin tells a shovel the consumer's start position. It is appended to a generated consumer tag, and is empty for ordinary clients.
	Origin string
	// Memory is charged for the deliveries that have arrived. A front end that calls Subscribe must release the cost of each delivery after
	// writing or dropping it.
	Memory *inflight.Holder

	session      *Session
	channel      uint16              // for events
	footprint    int64               // the memory that is charged while the consumer is listed
	chunks       *StreamSubscription // nil unless the consumer reads chunks for the stream protocol
	listed       bool                // guarded by Client.mu
	position     int                 // in the consumerIndex, which guards it; counts from 1, and is 0 if absent
	current      liveSettings
	ownTimeout   bool // Timeout does not depend on the queue's settings
	ownAction    policy.TimeoutAction
	start        leader.Start
	resumed      bool // start follows a stored offset
	filter       string
	streamFilter *filter.Stream
	localFilter  *filter.Filter // with DiscardUnselected, the filter that this node applies in place of the queue's leader
	sub          consume.Subscription
}

const (
	// OpenCredit is the message credit of a consumer without a prefetch limit. The byte credit still applies.
	OpenCredit = 2048
	// MaxUnacked limits the unacknowledged deliveries of a consumer without a prefetch limit.
	MaxUnacked = 1 << 20
	// minDeliveryWindow is the byte credit that a consumer gets once its connection has used up Config.DeliveryBudget.
	minDeliveryWindow = 64 << 10
)

// Credit returns the maximum message credit to grant the queue's leader, given the number of unacknowledged deliveries.
func (k *Subscriber) Credit(unacked int) int {
	if k.Prefetch > 0 {
		return k.Prefetch - unacked
	}
	return min(OpenCredit, MaxUnacked-unacked)
}

// NewSubscriber finds a queue, and checks that the client may consume from it with these options.
func (s *Session) NewSubscriber(ctx context.Context, name string, o ConsumeOptions) (*Subscriber, error) {
	if err := s.CheckReplyConsumer(name, o.NoAck); err != nil {
		return nil, err
	}
	c := s.c
	k, err := s.newSubscriber(o, consumerBytes)
	if err != nil {
		return nil, err
	}
	k.channel, k.Replies = s.options.Channel, name == topology.ReplyTo
	var q *topology.Queue
	if k.Replies {
		q, err = s.declareReplyQueue(ctx)
	} else {
		q, err = c.readableQueue(ctx, name)
	}
	if err != nil {
		return nil, err
	}
	if err := k.checkBindings(); err != nil {
		return nil, err
	}
	k.Source = c.source(q)
	k.amqp10, k.appendTimes = o.AMQP10, c.Info.ClientProperties[origin.AppendTime] == true
	if err := k.applyArguments(); err != nil {
		return nil, err
	}
	if k.Presettled {
		k.Timeout, k.ownTimeout = 0, true
	}
	k.live = &k.current
	k.live.store(&k.Source)
	if k.Exclusive && k.SingleActive {
		return nil, aboutQueue(q.VHost, q.Name, leader.ErrExclusive)
	}
	if err := k.resume(ctx); err != nil {
		return nil, err
	}
	if err := k.awaitStreamEnd(ctx); err != nil {
		return nil, err
	}
	if err := k.resolveOrigin(ctx); err != nil {
		return nil, err
	}
	if k.Tag == "" {
		k.Tag = "amq.ctag-" + RandomName() + k.Origin
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	k.Window = min(c.cfg.DeliveryWindow, max(c.cfg.DeliveryBudget-int64(len(c.subscribers))*c.cfg.DeliveryWindow, minDeliveryWindow))
	return k, nil
}

// newSubscriber checks that the connection has memory for another consumer, and creates the account for its deliveries.
func (s *Session) newSubscriber(o ConsumeOptions, footprint int64) (*Subscriber, error) {
	if err := s.c.footprint.CheckFit(footprint); err != nil {
		return nil, &Error{Kind: PreconditionFailed, Text: "cannot add the consumer: " + err.Error(), Cause: budget.ErrFull}
	}
	return &Subscriber{ConsumeOptions: o, Memory: s.c.deliveries.Holder(1), session: s, footprint: footprint}, nil
}

// Subscribe starts deliveries with the given credit. Negative message credit is unlimited. Messages may reach
// sink before Subscribe returns. The consumer is listed until Unlist.
//
// Every consumer of a client starts here, including those of Session.Consume and Session.NewStreamSubscription.
func (k *Subscriber) Subscribe(ctx context.Context, messages int, bytes int64, sink Deliveries) (_ Subscription, err error) {
	var sub consume.Subscription
	c := k.session.c
	ctx, cancel := c.CallContext(ctx)
	defer cancel()
	if k.chunks == nil {
		sub, err = k.open(ctx, messages, bytes, consume.SinkOf(sink))
	} else if k.chunks.reader, err = c.openStreamReader(ctx, k.Queue.ID, leader.Consumer{Tag: k.Tag, Start: k.start, SeekLater: true}); err == nil {
		if err = k.chunks.checkStart(ctx, k.start); err != nil {
			k.chunks.reader.Close()
		}
	}
	if err != nil {
		k.Memory.ReleaseAll() // the front end drops any deliveries that arrived before the error
		return nil, aboutQueue(k.Queue.VHost, k.Queue.Name, err)
	}
	if k.Replies {
		k.session.replyQueue = k.Queue.Name
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	k.sub, k.listed = sub, true
	if k.chunks != nil {
		c.streamSubscriptions = append(c.streamSubscriptions, k.chunks)
	} else {
		xmaps.Put(&c.subscribers, k, struct{}{})
	}
	if !c.Info.Internal {
		c.b.consumers.add(k)
	}
	c.footprint.Charge(k.footprint)
	c.protocolStats.Consumers.Add(1)
	if !k.Replies && c.reportsEvents() {
		c.cfg.Events.ConsumerAdded(&c.Info, k.channel, k)
	}
	return sub, nil
}

// open adds the consumer to its queue, behind the wrappers that observe its deliveries and settlements.
func (k *Subscriber) open(ctx context.Context, messages int, bytes int64, sink consume.Sink) (consume.Subscription, error) {
	c := k.session.c
	c.dependOn(k.Queue)
	if k.Type != stats.Stream && !k.Browse && (k.Queue.AutoDelete || c.expires(k.Queue)) {
		sink = unusedQueueSink{sink, k}
	}
	var named *namedSubscription
	if k.StreamName != "" {
		named = newNamedSubscription(k, sink)
		sink = named
	}
	var watched *watchedSubscription
	if !k.NoAck && !k.Browse {
		watched = &watchedSubscription{Sink: sink, k: k}
		sink = watched
	}
	noAck := k.NoAck && k.localFilter == nil
	var jobs *jobSubscription
	if !noAck && !k.Browse && k.Type != stats.Stream {
		jobs = &jobSubscription{Sink: sink, client: c, queue: k.Queue.ID}
		sink = jobs
	}
	opened, err := c.b.Subscribe(ctx, k.Queue.ID, leader.Consumer{
		Tag: k.Tag, NoAck: noAck, Exclusive: k.Exclusive && k.Type != stats.Stream, Priority: k.Priority,
		Messages: messages, Bytes: bytes, Start: k.start, Filter: k.filter, StreamFilter: k.streamFilter, Browse: k.Browse, SeekLater: true, SkipsSeen: k.SkipsSeen,
	}, k.Memory, sink)
	if err != nil {
		return nil, err
	}
	sub := completeSubscription(opened)
	if jobs != nil {
		jobs.Subscription, sub = sub, jobs
	}
	if named != nil {
		named.Subscription, sub = sub, named
	}
	if watched != nil {
		watched.Subscription, sub = sub, watched
	}
	return sub, nil
}

// Subscribe adds a consumer to a queue without checking or listing it. Call it directly only for a consumer that belongs to no client.
func (b *Broker) Subscribe(ctx context.Context, q queue.ID, c leader.Consumer, m *inflight.Holder, sink Deliveries) (Subscription, error) {
	c.Since = b.cfg.Clock.Now()
	return ConsumptionOf(b.cfg.Queues).Consume(ctx, q, c, m, sink)
}

// Unlist removes an ended consumer from listings. It is idempotent, and any goroutine may call it.
func (k *Subscriber) Unlist() {
	c := k.session.c
	c.mu.Lock()
	defer c.mu.Unlock()
	if !k.listed {
		return
	}
	k.listed = false
	if k.chunks != nil {
		c.streamSubscriptions = without(c.streamSubscriptions, k.chunks)
	}
	delete(c.subscribers, k)
	c.b.consumers.remove(k)
	c.footprint.Release(k.footprint)
	c.protocolStats.Consumers.Add(-1)
	if !k.Replies && c.reportsEvents() {
		c.cfg.Events.ConsumerRemoved(&c.Info, k.channel, k)
	}
}

// Cancel stops deliveries, and waits until all in-flight deliveries have reached the sink and a named consumer's offset is stored.
func (k *Subscriber) Cancel(ctx context.Context) {
	s := k.session
	ctx, cancel := s.c.CallContext(ctx)
	defer cancel()
	if err := k.sub.Cancel(ctx); err != nil {
		s.Logger().Warn("consumer cancelled, but the queue leader has not confirmed it", "consumer", k.Tag, "error", err)
	}
	k.awaitOffset(ctx)
	if s.replyQueue == k.Queue.Name {
		s.replyQueue = "" // stop using the reply queue, even if it is not deleted yet
	}
}

// MarkClosing announces that the subscription will be released right after it is canceled. The successor of an exclusive or single active
// consumer then waits for the requeued messages.
func (k *Subscriber) MarkClosing() {
	if k.sub != nil {
		k.sub.MarkClosing()
	}
}

// CheckAccess checks the read permissions for the queue, a tail's exchange and ConsumeOptions.Bindings again, after permissions have changed.
func (k *Subscriber) CheckAccess() error {
	if k.Replies {
		return nil
	}
	if err := k.session.c.CheckQueueAccess(auth.Read, k.Queue.Name); err != nil {
		return err
	}
	if err := k.session.c.checkTailReader(k.Queue); err != nil {
		return err
	}
	return k.checkBindings()
}

func (k *Subscriber) checkBindings() error {
	if k.Bindings == nil {
		return nil
	}
	c := k.session.c
	for _, b := range k.Bindings() {
		source := topology.Binding{VHost: c.Info.VHost, Source: c.existingName(b.Source), RoutingKey: b.RoutingKey}
		if err := checkBindingSource(c.identity, c.cfg.Definitions.View, &source); err != nil {
			return err
		}
	}
	return nil
}

// CountDeliveries counts messages that were written to the client. Any goroutine may call it.
func (k *Subscriber) CountDeliveries(delivered, redelivered int) {
	if k.Browse {
		return
	}
	event := stats.Deliver
	if k.NoAck || k.Presettled {
		event = stats.DeliverNoAck
	}
	k.session.Count(k.Type, event, delivered)
	if redelivered > 0 {
		k.session.Count(k.Type, stats.Redeliver, redelivered)
	}
}

// currentQueue returns the queue's current definition, or nil if the queue was deleted.
func (k *Subscriber) currentQueue() (q *topology.Queue) {
	k.session.c.cfg.Definitions.View(func(t *topology.Topology) { q = t.QueueByID(k.Queue.ID) })
	return q
}

// HasGroups reports whether the queue currently uses message groups. If so, a front end that requeues a delivery must also take back the
// consumer's later deliveries, or a group could be processed out of order. Any goroutine may call it.
func (k *Subscriber) HasGroups() bool {
	q := k.currentQueue()
	return q != nil && k.session.c.settings(q).GroupKey != ""
}

// DeleteQueueIfUnused deletes a canceled consumer's auto-delete queue if no other consumer remains. Call it, from any goroutine, before
// notifying the client of the cancellation. Some clients, such as kombu, redeclare the queue immediately and would otherwise get the old
// queue.
func (k *Subscriber) DeleteQueueIfUnused(ctx context.Context) {
	if !k.Queue.AutoDelete || k.Browse {
		return
	}
	c := k.session.c
	q := k.currentQueue()
	if q == nil {
		return
	}
	err := c.deleteLeftover(ctx, q, true)
	if err != nil && !errors.Is(err, topology.ErrPreconditionFailed) && !errors.Is(err, topology.ErrNotFound) && !errors.Is(err, leader.ErrInUse) {
		k.session.Logger().Warn("cannot delete an unused auto-delete queue yet", "queue", q.Name, "error", err)
	}
}

// resolveOrigin sets k.Origin, which tells a shovel, federation link or migration where its consumer starts. For a stream, it first
// resolves a start position such as "next" to a fixed offset. It does nothing for other clients.
func (k *Subscriber) resolveOrigin(ctx context.Context) error {
	c := k.session.c
	if !c.mover || c.cfg.ClusterID == nil {
		return nil
	}
	var o origin.Origin
	if k.Queue.Stream() {
		seq, err := k.firstSeq(ctx)
		if err != nil {
			return aboutQueue(k.Queue.VHost, k.Queue.Name, err)
		}
		k.start = leader.Start{From: leader.FromSeq, Seq: seq}
		o = origin.Origin{Stream: origin.StreamIdentity(c.cfg.ClusterID(), uint64(k.Queue.ID)), Offset: int64(seq - 1)}
	}
	k.Origin = o.String()
	return nil
}

// firstSeq returns the sequence number at which a stream consumer would start. To ask the leader, it briefly subscribes without credit.
func (k *Subscriber) firstSeq(ctx context.Context) (uint64, error) {
	if k.start.From == leader.FromSeq {
		return k.start.Seq, nil
	}
	c := k.session.c
	ctx, cancel := c.CallContext(ctx)
	defer cancel()
	sub, err := c.b.Subscribe(ctx, k.Queue.ID, leader.Consumer{Start: k.start}, inflight.Unlimited, consume.NoDeliveries{})
	if err != nil {
		return 0, err
	}
	defer sub.Release(leader.Requeue)
	if seq := completeSubscription(sub).NextSeq(); seq > 0 {
		return seq, nil
	}
	return 0, leader.ErrUnavailable
}
