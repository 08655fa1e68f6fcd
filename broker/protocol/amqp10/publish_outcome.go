package amqp10

import (
	"errors"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/core/unacked"
	"github.com/warrenmq/warren/broker/wire10"
)

// pendingPublishes holds a session's unsettled publishes until they are confirmed. In each list entry, Tag is the confirm tag, Seq is
// the delivery ID, and At is topicMessage or 0.
type pendingPublishes struct {
	lastTag uint64
	list    unacked.List[publisher]
}

// topicMessage marks a pending message for a JMS topic.
const topicMessage = 1

// track assigns a confirm tag to the given delivery ID, so that the confirm can later be matched to the delivery.
func (p *publisher) track(id uint32) uint64 {
	var mark int64
	if p.toTopic() {
		mark = topicMessage
	}
	s := p.link.s
	s.mu.Lock()
	defer s.mu.Unlock()
	s.publishes.lastTag++
	s.publishes.list.Add(s.publishes.lastTag, uint64(id), p, mark)
	return s.publishes.lastTag
}

// forgetPublishesLocked stops tracking the link's unconfirmed publishes, so that the link can be garbage collected.
func (l *link) forgetPublishesLocked() {
	if l.unfinished == 0 {
		return
	}
	var tags []uint64
	for e := range l.s.publishes.list.All() {
		if e.Owner.link == l {
			tags = append(tags, e.Tag)
		}
	}
	for _, tag := range tags {
		l.s.publishes.list.Take(tag)
	}
}

// Confirmed settles the client's publishes once the queues have confirmed or failed them. It implements confirm.Listener.
func (s *session) Confirmed(tags []uint64, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, tag := range tags {
		if e, ok := s.publishes.list.Take(tag); ok {
			e.Owner.link.finishLocked(uint32(e.Seq), false, e.Owner.outcome(err, e.At == topicMessage))
		}
	}
}

func (p *publisher) outcome(err error, topic bool) wire10.DeliveryState {
	// With ErrLost, only nondurable subscriptions missed the message, and they ended with their node. Sending it again would duplicate it
	// for the other subscribers.
	if err == nil || (topic && errors.Is(err, confirm.ErrLost)) {
		return wire10.Accepted{}
	}
	reason, e := "unavailable", wire10.Errorf(wire10.InternalError, "the message was not confirmed, because a queue is unavailable; send it again")
	if errors.Is(err, confirm.ErrRefused) {
		reason, e = "maxlen", wire10.Errorf(wire10.ResourceLimitExceeded, "%v", confirm.ErrRefused)
	}
	if p.to.queue != "" {
		e.Info = wire10.Map{{Key: wire10.Symbol("queue"), Value: p.to.queue}}
	}
	e.Info = append(e.Info, wire10.Entry{Key: wire10.Symbol("reason"), Value: wire10.Symbol(reason)})
	return wire10.Rejected{Error: e}
}
