package core

import (
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/broker/consume"
	"github.com/warrenmq/warren/internal/optional"
)

// completeSubscription adapts a subscription that Config.Queues has returned.
func completeSubscription(s Subscription) consume.Subscription {
	if complete, ok := s.(consume.Subscription); ok {
		return complete
	}
	var none subscriptionDefaults
	return &adaptedSubscription{s, optional.Or[closingMarker](s, none), optional.Or[streamPosition](s, none)}
}

type (
	closingMarker  interface{ MarkClosing() }
	streamPosition interface{ NextSeq() uint64 }
)

type adaptedSubscription struct {
	Subscription
	closingMarker
	streamPosition
}

func (a *adaptedSubscription) unwrap() Subscription               { return a.Subscription }
func (*adaptedSubscription) record(leader.Outcome, []queue.Range) {}

type subscriptionDefaults struct{}

func (subscriptionDefaults) MarkClosing()    {}
func (subscriptionDefaults) NextSeq() uint64 { return 0 }
