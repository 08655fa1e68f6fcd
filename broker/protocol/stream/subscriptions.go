package stream

import (
	"context"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/broker/typed"
	"github.com/warrenmq/warren/internal/stream/frame"
)

// The boolean properties of a subscription.
const (
	singleActiveProperty    = "single-active-consumer"
	matchUnfilteredProperty = "match-unfiltered"
)

// subscriptions handles a connection's subscriptions, on the connection's goroutine.
type subscriptions struct {
	c *conn
	registry[subscription]

	deliverVersion2 atomic.Bool
	running         sync.WaitGroup
	closing         chan struct{} // closed when the connection ends
	closed          bool
}

func (ss *subscriptions) init(c *conn) { ss.c, ss.closing = c, make(chan struct{}) }

// subscribe starts the subscription's goroutine after the response, so that the client gets nothing for it earlier.
func (ss *subscriptions) subscribe(ctx context.Context, id uint32, m *frame.Subscribe) {
	s, err := ss.open(ctx, m)
	ss.c.respond(id, m, err)
	if err != nil {
		return
	}
	ctx, s.cancel = context.WithCancel(ctx)
	ss.put(s.id, s)
	ss.running.Go(func() { s.run(ctx) })
}

func (ss *subscriptions) open(ctx context.Context, m *frame.Subscribe) (*subscription, error) {
	start, err := startOf(m.Start)
	switch name := m.Properties["name"]; {
	case err != nil:
		return nil, err
	case ss.get(m.Subscription) != nil:
		return nil, refuse(frame.SubscriptionExists, "subscription ID %d is in use", m.Subscription)
	case len(name) > queue.MaxStreamName:
		return nil, refuse(frame.PreconditionFailed, "the consumer name has %d bytes, and the limit is %d", len(name), queue.MaxStreamName)
	}
	options := core.StreamSubscriptionOptions{Tag: fmt.Sprintf("stream.subid-%d", m.Subscription), Start: start, Arguments: toTable(m.Properties)}
	stream, err := ss.c.session.NewStreamSubscription(ctx, m.Stream, options)
	if err != nil {
		return nil, err
	}
	ss.warnOfInvalidFlags(m)
	s := newSubscription(ss.c, stream, m)
	if m.Properties[singleActiveProperty] == "true" {
		s.member, err = join(ctx, s)
	}
	if err != nil {
		stream.Close()
		return nil, err
	}
	return s, nil
}

// warnOfInvalidFlags logs a value such as "True", which RabbitMQ reads as false.
func (ss *subscriptions) warnOfInvalidFlags(m *frame.Subscribe) {
	for _, key := range [...]string{singleActiveProperty, matchUnfilteredProperty} {
		if value, ok := m.Properties[key]; ok && value != "true" && value != "false" {
			ss.c.server.refusals.Log(ss.c.client.Logger(), "subscription property has no effect; use true or false, in lowercase",
				"stream", m.Stream, "property", key, "value", typed.Quote(value))
		}
	}
}

// startOf converts an offset specification. Offset n is sequence number n+1.
func startOf(spec frame.OffsetSpec) (leader.Start, error) {
	switch spec.Type {
	case frame.OffsetFirst:
		return leader.Start{From: leader.FromFirst}, nil
	case frame.OffsetLast:
		return leader.Start{From: leader.FromLast}, nil
	case frame.OffsetNext:
		return leader.Start{From: leader.FromNext}, nil
	case frame.OffsetAbsolute:
		return leader.Start{From: leader.FromSeq, Seq: min(spec.Offset, math.MaxUint64-1) + 1}, nil
	case frame.OffsetTimestamp:
		return leader.Start{From: leader.FromTime, At: time.UnixMilli(spec.Timestamp)}, nil
	}
	return leader.Start{}, refuse(frame.PreconditionFailed, "offset type %d is not a start position", spec.Type)
}

func (ss *subscriptions) unsubscribe(ctx context.Context, id uint8) error {
	s := ss.get(id)
	if s == nil {
		return refuse(frame.NoSubscription, "there is no subscription %d", id)
	}
	ss.stop(s)
	ss.c.queries.AwaitStores(ctx)
	return nil
}

func (ss *subscriptions) stop(s *subscription) {
	ss.remove(s.id)
	s.stop()
}

// addCredit responds only with an error. As in RabbitMQ, the credit of an inactive consumer counts despite its error.
func (ss *subscriptions) addCredit(m *frame.Credit) {
	s := ss.get(m.Subscription)
	if s == nil {
		ss.c.out.send(0, &frame.CreditResponse{Code: frame.NoSubscription, Subscription: m.Subscription})
		return
	}
	s.credit.add(int(m.Credit))
	if !s.stream.Active() {
		ss.c.out.send(0, &frame.CreditResponse{Code: frame.PreconditionFailed, Subscription: m.Subscription})
	}
}

// drop removes the subscriptions of a stream, and returns their number.
func (ss *subscriptions) drop(stream string) (dropped int) {
	for _, s := range ss.list() {
		if s.stream.Queue.Name == stream {
			ss.stop(s)
			dropped++
		}
	}
	return dropped
}

// close removes all subscriptions and waits for their goroutines. Further calls do nothing.
func (ss *subscriptions) close() {
	if ss.closed {
		return
	}
	ss.closed = true
	for _, s := range ss.list() {
		ss.stop(s)
	}
	close(ss.closing)
	ss.running.Wait()
}
