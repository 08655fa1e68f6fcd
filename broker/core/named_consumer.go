package core

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/consume"
	"github.com/warrenmq/warren/internal/broker/typed"
	"github.com/warrenmq/warren/internal/wait"
)

// StreamConsumerName is the consumer argument under whose value the broker stores a stream consumer's offset.
const StreamConsumerName = "x-stream-consumer-name"

// applyConsumerName validates x-stream-consumer-name.
func (k *Subscriber) applyConsumerName() error {
	value, ok := k.Arguments[StreamConsumerName]
	if !ok {
		return nil
	}
	c := k.session.c
	name, err := typed.Text(value)
	switch {
	case err != nil:
		return k.wrongType(StreamConsumerName, "string", value)
	case name == "" || len(name) > queue.MaxStreamName:
		return k.invalidArgument(StreamConsumerName, fmt.Sprintf("it has %d bytes, but must have 1 to %d", len(name), queue.MaxStreamName))
	case c.Info.keepsOwnOffset():
		return k.invalidArgument(StreamConsumerName, "shovels, federation links and migrations keep their own offset")
	}
	err = c.view(func(t *topology.Topology) error {
		return t.RequireLevel(level.Fourth, fmt.Sprintf("consumer argument '%s'", StreamConsumerName))
	})
	if err == nil && c.cfg.Streams.Tracking == nil {
		return k.invalidArgument(StreamConsumerName, "this broker does not store offsets")
	}
	k.StreamName = name
	return err
}

// resume moves a named consumer's start to the message after its stored offset. For a new name, it stores the start itself. Otherwise, a
// consumer that starts at "next" and fails before its first acknowledgement would skip the messages that it had received.
func (k *Subscriber) resume(ctx context.Context) error {
	if k.StreamName == "" {
		return nil
	}
	c := k.session.c
	ctx, cancel := c.CallContext(ctx)
	defer cancel()
	var offset uint64
	err := whenLoaded(ctx, func() (err error) {
		offset, k.resumed, err = c.cfg.Streams.Tracking.Offset(ctx, k.Queue.ID, k.StreamName)
		return err
	})
	if err == nil && !k.resumed {
		offset, err = k.storeStart(ctx)
	}
	if errors.Is(err, leader.ErrStreamLimit) {
		return k.invalidArgument(StreamConsumerName, err.Error())
	}
	k.start = leader.Start{From: leader.FromSeq, Seq: leader.ResumeSeq(offset)}
	return aboutQueue(k.Queue.VHost, k.Queue.Name, err)
}

// storeStart stores and returns the offset before the consumer's first message.
func (k *Subscriber) storeStart(ctx context.Context) (uint64, error) {
	if err := k.checkStartIsInStream(ctx); err != nil {
		return 0, err
	}
	seq, err := k.firstSeq(ctx)
	if err != nil {
		return 0, err
	}
	offset, done := offsetOf(seq-1), make(chan error, 1)
	k.session.c.cfg.Streams.Tracking.StoreOffset(k.Queue.ID, k.StreamName, offset, func(err error) { done <- err })
	select {
	case err := <-done:
		return offset, err
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

// staleBoundsTime exceeds the time for which a leader that has just been replaced can report an outdated end of a stream.
const staleBoundsTime = time.Second

// checkStartIsInStream refuses an offset beyond the stream's end. A consumer without a name waits for that offset, as in RabbitMQ. A name
// would store it, and keep waiting after the application has corrected its argument.
func (k *Subscriber) checkStartIsInStream(ctx context.Context) error {
	if k.start.From != leader.FromSeq || k.start.Seq == 1 { // offset 0 is valid even in an empty stream
		return nil
	}
	b, err := k.session.c.cfg.Streams.Tracking.Bounds(ctx, k.Queue.ID)
	if err == nil && k.start.Seq > b.Next {
		wait.Sleep(ctx, staleBoundsTime)
		b, err = k.session.c.cfg.Streams.Tracking.Bounds(ctx, k.Queue.ID)
	}
	if err != nil || k.start.Seq <= b.Next {
		return err
	}
	return k.invalidArgument(streamOffset, fmt.Sprintf(
		"a named consumer cannot start at %d, after the stream's next offset, %d; to start at a time, use the AMQP timestamp type",
		offsetOf(k.start.Seq), offsetOf(b.Next)))
}

// offsetOf converts a sequence number to a stream offset. Sequence number 0 precedes all messages.
func offsetOf(seq uint64) uint64 {
	if seq == 0 {
		return leader.BeforeFirstOffset
	}
	return seq - 1
}

// namedSubscription stores the offset of a named stream consumer. It sits between the subscription and the front end in both directions, so
// it sees the deliveries and settlements of every protocol. Consumer.Modify settles a stream's deliveries through Settle too.
type namedSubscription struct {
	consume.Subscription
	consume.Sink
	tracking StreamTracking
	queue    queue.ID
	name     string
	logger   *slog.Logger

	onStored func(error) // n.stored, bound once so that a store does not allocate
	failure  atomic.Pointer[error]

	mu        sync.Mutex // also keeps the stores in order
	progress  streamProgress
	submitted uint64 // the sequence number of the latest store
	confirmed uint64 // the highest sequence number that Settled has seen stored
}

func newNamedSubscription(k *Subscriber, sink consume.Sink) *namedSubscription {
	before := k.start.Seq - 1
	n := &namedSubscription{
		Sink: sink, tracking: k.session.c.cfg.Streams.Tracking, queue: k.Queue.ID, name: k.StreamName,
		logger:   k.session.Logger().With("queue", k.Queue.Name, "name", k.StreamName),
		progress: streamProgress{last: before}, submitted: before, confirmed: before,
	}
	n.onStored = n.stored
	return n
}

func (n *namedSubscription) Deliver(ds []leader.Delivery) {
	n.mu.Lock()
	for i := range ds {
		n.progress.deliver(ds[i].Seq)
	}
	n.mu.Unlock()
	n.Sink.Deliver(ds)
}

func (n *namedSubscription) Settle(outcome leader.Outcome, ranges []queue.Range) {
	n.record(outcome, ranges)
	n.Subscription.Settle(outcome, ranges)
}

// record stores the offset if a settlement has advanced it. A rejection is as final as an acknowledgement. Any other outcome asks for the
// message again, and only the next subscription can deliver it.
func (n *namedSubscription) record(outcome leader.Outcome, ranges []queue.Range) {
	n.mu.Lock()
	defer n.mu.Unlock()
	final, stalled := outcome == leader.Ack || outcome == leader.Reject, n.progress.stalled
	for _, r := range ranges {
		if final {
			n.progress.process(r)
		} else {
			n.progress.requeue(r)
		}
	}
	if n.progress.stalled && !stalled && outcome != leader.Unseen {
		n.logger.Info("named stream consumer requeued a message; its stored offset stays before that message until it subscribes again",
			"offset", offsetOf(n.progress.last+1))
	}
	if through := n.progress.through(); final && through > n.submitted {
		n.submitted = through
		n.tracking.StoreOffset(n.queue, n.name, offsetOf(through), n.onStored)
	}
}

// stored notes a failure for Settled. StreamTracking has logged and counted it.
func (n *namedSubscription) stored(err error) {
	if err != nil {
		failure := err // copy err: taking its address would move it to the heap on every call
		n.failure.Store(&failure)
	}
}

// Settled also waits until the offset is stored. It repeats a store that has failed.
func (n *namedSubscription) Settled(ctx context.Context) error {
	if err := n.Subscription.Settled(ctx); err != nil {
		return err
	}
	n.mu.Lock()
	submitted, pending := n.submitted, n.submitted > n.confirmed
	if pending && n.failure.Swap(nil) != nil {
		n.tracking.StoreOffset(n.queue, n.name, offsetOf(submitted), n.onStored)
	}
	n.mu.Unlock()
	if !pending {
		return nil
	}
	offset, _, err := n.tracking.Offset(ctx, n.queue, n.name) // the read waits for the stores
	if errors.Is(err, leader.ErrStreamLoading) {              // only the read was refused
		err = nil
	}
	if failure := n.failure.Load(); err == nil && failure != nil && offset != offsetOf(submitted) {
		err = *failure
	}
	if err != nil && !errors.Is(err, leader.ErrNoQueue) {
		return fmt.Errorf("store the offset of consumer '%s': %w", n.name, err)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.confirmed = max(n.confirmed, submitted)
	return nil
}

// awaitOffset waits until a canceled consumer's acknowledgements are stored, so that its successor resumes after them on any node.
func (k *Subscriber) awaitOffset(ctx context.Context) {
	if k.StreamName == "" {
		return
	}
	k.session.c.flushSettlements()
	if err := k.sub.Settled(ctx); err != nil {
		k.session.Logger().Warn("consumer cancelled, but its offset is not stored yet", "consumer", k.Tag, "error", err)
	}
}

// commit runs Committer.Commit, which needs the subscriptions that Queues returned. It reports the settlements to their wrappers afterward.
func (c *Client) commit(ctx context.Context, messages []queue.Routed, settlements []Settlement) error {
	unwrapped := slices.Clone(settlements)
	for i, s := range settlements {
		for w, ok := s.Subscription.(wrapper); ok; w, ok = w.unwrap().(wrapper) {
			unwrapped[i].Subscription = w.unwrap()
		}
	}
	if err := c.cfg.Committer.Commit(ctx, messages, unwrapped); err != nil {
		return err
	}
	for _, s := range settlements {
		for w, ok := s.Subscription.(wrapper); ok; w, ok = w.unwrap().(wrapper) {
			w.record(s.Outcome, s.Ranges)
		}
	}
	return nil
}

// wrapper is a Subscription that observes the settlements of another one.
type wrapper interface {
	unwrap() Subscription
	record(outcome leader.Outcome, ranges []queue.Range)
}

var _ = []wrapper{(*namedSubscription)(nil), (*watchedSubscription)(nil), (*jobSubscription)(nil), (*adaptedSubscription)(nil)}

func (n *namedSubscription) unwrap() Subscription   { return n.Subscription }
func (w *watchedSubscription) unwrap() Subscription { return w.Subscription }

// streamProgress finds the point up to which a consumer has processed a stream, when it acknowledges messages in any order. Its size is
// proportional to the number of unsettled deliveries.
type streamProgress struct {
	deliveries []trackedDelivery // ascending
	head       int               // the deliveries before this index are processed, and the one at it is not
	processed  int               // number of processed deliveries, including those before head
	last       uint64            // the last delivery, or the sequence number before the consumer's start
	// stalled is set once a delivery was requeued. A stream does not deliver it again to the same consumer, so later ones are irrelevant.
	stalled bool
}

type trackedDelivery struct {
	seq       uint64
	processed bool
}

// through returns the highest sequence number up to which every delivery is processed. Messages that were not delivered, because of a
// filter or retention, do not hold it back.
func (p *streamProgress) through() uint64 {
	if p.head < len(p.deliveries) {
		return p.deliveries[p.head].seq - 1
	}
	return p.last
}

func (p *streamProgress) deliver(seq uint64) {
	if !p.stalled && seq > p.last {
		p.deliveries, p.last = append(p.deliveries, trackedDelivery{seq: seq}), seq
	}
}

// find returns the index of the first delivery at or after both seq and head.
func (p *streamProgress) find(seq uint64) int {
	i, _ := slices.BinarySearchFunc(p.deliveries[p.head:], seq, func(d trackedDelivery, seq uint64) int { return cmp.Compare(d.seq, seq) })
	return p.head + i
}

func (p *streamProgress) process(r queue.Range) {
	for i := p.find(r.First); i < len(p.deliveries) && p.deliveries[i].seq <= r.Last; i++ {
		if !p.deliveries[i].processed {
			p.deliveries[i].processed = true
			p.processed++
		}
	}
	for p.head < len(p.deliveries) && p.deliveries[p.head].processed {
		p.head++
	}
	if p.processed*2 > len(p.deliveries) {
		p.deliveries = slices.DeleteFunc(p.deliveries, func(d trackedDelivery) bool { return d.processed })
		p.head, p.processed = 0, 0
	}
}

// requeue stops the progress before the first unprocessed delivery in r.
func (p *streamProgress) requeue(r queue.Range) {
	for i := p.find(r.First); i < len(p.deliveries) && p.deliveries[i].seq <= r.Last; i++ {
		if p.deliveries[i].processed {
			continue
		}
		for _, dropped := range p.deliveries[i:] {
			if dropped.processed {
				p.processed--
			}
		}
		p.deliveries, p.last, p.stalled = p.deliveries[:i], p.deliveries[i].seq-1, true
		return
	}
}
