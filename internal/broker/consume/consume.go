// Package consume has the complete interfaces of the two ends of a subscription. Package optional explains why they exist.
package consume

import (
	"context"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

// Subscription is the complete form of core.Subscription, which documents the first group of methods.
type Subscription interface {
	Settle(outcome leader.Outcome, ranges []queue.Range)
	Settled(ctx context.Context) error
	Credit(messages int, bytes int64)
	Modify(outcome leader.Outcome, seq uint64, m leader.Modification)
	Drain(keepCredit bool, done func(leader.Drained))
	WatchActive(changed func(active bool))
	Cancel(ctx context.Context) error
	Active() bool
	Release(unacked leader.Outcome)
	Released(ctx context.Context) error

	// MarkClosing announces that Release will follow the next Cancel.
	MarkClosing()
	// NextSeq returns the sequence number of a stream consumer's next message, or 0 if it is unknown.
	NextSeq() uint64
}

// Sink is the complete form of core.Deliveries and edge.Deliveries. None of its methods may block.
type Sink interface {
	deliveries
	// Overtaken reports messages that retention removed before a stream consumer read them. atStart is true in its first read. The core logs
	// and counts them, so a front end need not.
	Overtaken(messages uint64, atStart bool)
}

type deliveries interface {
	Deliver(ds []leader.Delivery)
	Cancelled(err error)
}

// SinkOf adapts a core.Deliveries or an edge.Deliveries.
func SinkOf(d deliveries) Sink {
	if sink, ok := d.(Sink); ok {
		return sink
	}
	return adaptedSink{d}
}

type adaptedSink struct{ deliveries }

func (adaptedSink) Overtaken(uint64, bool) {}

// NoDeliveries is the Sink of a subscription that never has credit.
type NoDeliveries struct{}

func (NoDeliveries) Deliver([]leader.Delivery) {}
func (NoDeliveries) Cancelled(error)           {}
func (NoDeliveries) Overtaken(uint64, bool)    {}
