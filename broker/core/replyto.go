package core

import (
	"context"
	"crypto/rand"
	"encoding/base64"

	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/errcode"
)

// Direct reply-to is built on ordinary queues. A consumer of topology.ReplyTo gets an exclusive auto-delete queue with an unguessable name.
// The broker writes that name into the reply-to property of the session's requests, so a responder on any node can publish to it.

func (s *Session) declareReplyQueue(ctx context.Context) (*topology.Queue, error) {
	s.c.ownsQueues = true
	result, err := s.c.apply(ctx, topology.DeclareQueue{ServerNamed: true, Queue: topology.Queue{
		VHost: s.vhost(), Name: topology.ReplyTo + "." + RandomName(), Exclusive: true, AutoDelete: true, Owner: s.c.Info.ID,
	}})
	return result.Queue, aboutQueue(s.vhost(), topology.ReplyTo, err)
}

// CheckReplyConsumer validates a direct reply-to consumer. The consumer must use no-ack and must be the session's only direct reply-to
// consumer. The reply queue must not belong to another session. NewSubscriber also runs this check.
func (s *Session) CheckReplyConsumer(name string, noAck bool) error {
	switch {
	case name == topology.ReplyTo && !noAck:
		return errorf(PreconditionFailed, "reply consumer cannot acknowledge")
	case name == topology.ReplyTo && s.hasReplyConsumer():
		return errorf(PreconditionFailed, "reply consumer already set")
	case topology.IsReplyQueue(name) && name != s.replyQueue:
		return errorf(PreconditionFailed, "only creator channel may consume from %v", errcode.Queue(s.vhost(), name))
	}
	return nil
}

func (s *Session) hasReplyConsumer() bool {
	return s.replyQueue != "" && s.c.view(func(t *topology.Topology) error {
		_, err := t.FindQueue(s.vhost(), s.replyQueue, s.c.Info.ID)
		return err
	}) == nil
}

// findReplyQueue looks up a direct reply-to queue, even another session's. Responders use this to check that a requester still exists.
func (s *Session) findReplyQueue(ctx context.Context, spec *QueueSpec) (q *topology.Queue, created bool, err error) {
	q, err = s.c.findAnyQueue(ctx, spec.Name)
	return q, false, err
}

// setReplyTo sets a message's reply-to property to the name of the session's direct reply-to queue.
func (s *Session) setReplyTo(m *queue.Message) (err error) {
	if !s.hasReplyConsumer() {
		return errorf(PreconditionFailed, "fast reply consumer does not exist")
	}
	m.Properties, err = message.WithReplyTo(m.Properties, s.replyQueue)
	return err
}

// RandomName returns 22 random characters that are safe in names and URLs.
func RandomName() string {
	var random [16]byte
	rand.Read(random[:])
	return base64.RawURLEncoding.EncodeToString(random[:])
}
