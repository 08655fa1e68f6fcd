package stomp

import (
	"errors"
	"slices"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
)

// subscription is the state of one SUBSCRIBE frame or one temp queue consumer. After UNSUBSCRIBE, the state is kept until all delivered
// messages are acknowledged. It implements core.Sink.
type subscription struct {
	c           *conn
	name        subscriptionName
	destination destination
	cumulative  bool // set for ack:client, where an ACK also covers earlier messages
	randomQueue bool // the queue has a random name, so no client can subscribe to it again
	consumer    *core.Consumer

	// Used only by the connection's goroutine.
	ended, closed bool
}

// Deliver queues messages for the client. The writer rejects messages only if the connection is closing. Rejected messages are requeued if
// they require an acknowledgement.
func (s *subscription) Deliver(ds []core.Delivery) {
	for i := range ds {
		s.c.writer.Send(output{delivery: ds[i]}, 0)
	}
}

// Cancelled ends the connection, because STOMP can report a cancellation only with ERROR.
func (s *subscription) Cancelled(_ *core.Consumer, reason error) {
	var e *protocolError
	if errors.Is(reason, auth.ErrRefused) || errors.Is(reason, core.ErrAckTimeout) || errors.Is(reason, leader.ErrFilterWithGroups) {
		e = toProtocolError(reason)
	} else {
		e = errorf("Server cancelled subscription", "The server has canceled a subscription.\nNo more messages will be delivered for %q.\n", s.name.describe())
		e.cause, e.blameless = reason, true
	}
	e.subscription = []byte(s.name[len("T_"):])
	s.c.abort(e)
}

// closeIfDone forgets an ended subscription once all its messages are settled.
func (s *subscription) closeIfDone() {
	c := s.c
	if !s.ended || s.closed || s.consumer.Unacked() > 0 {
		return
	}
	s.closed = true
	s.consumer.Close(leader.Interrupt)
	c.subscriptionCount--
	list := slices.DeleteFunc(c.subscriptions[s.name], func(other *subscription) bool { return other == s })
	c.subscriptions[s.name] = list
	if len(list) == 0 {
		delete(c.subscriptions, s.name)
	}
}
