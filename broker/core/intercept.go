package core

import (
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// Firehose copies published and delivered messages to amq.rabbitmq.trace. Any goroutine may call its methods. They never block, and they do
// not retain the message.
type Firehose interface {
	// Wants reports whether the messages of a virtual host are traced. Every publish calls it, so it must be cheap.
	Wants(vhost string) bool
	Published(by *Info, channel uint16, m *queue.Message, queues []string)
	Delivered(to *Info, channel uint16, m *queue.Message, queue string, redelivered bool)
}

// intercept applies the incoming interceptors to a message that is about to be routed.
func (c *Client) intercept(p *Publication) (err error) {
	if p.Message.Properties, err = c.cfg.Interceptors.Received(p.Message.Properties, c.cfg.Node, time.Now()); err == nil {
		p.View = message.Of(&p.Message)
	}
	return err
}

// Traced reports whether the session's messages are copied to the firehose. Any goroutine may call it.
func (s *Session) Traced() bool { return s.c.cfg.Firehose != nil && s.c.cfg.Firehose.Wants(s.vhost()) }

func (s *Session) tracePublish(p *Publication) {
	if !s.Traced() {
		return
	}
	var queues []string
	s.c.cfg.Definitions.View(func(t *topology.Topology) {
		for _, id := range p.Route.Queues {
			if q := t.QueueByID(id); q != nil && !q.Hidden() {
				queues = append(queues, q.Name)
			}
		}
	})
	s.c.cfg.Firehose.Published(&s.c.Info, s.options.Channel, &p.Message, queues)
}

// TraceDelivery copies a delivered message to the firehose if the session is traced. Any goroutine may call it.
func (s *Session) TraceDelivery(queue string, m *queue.Message, redelivered bool) {
	if s.Traced() {
		s.c.cfg.Firehose.Delivered(&s.c.Info, s.options.Channel, m, queue, redelivered)
	}
}

func (s *Session) interceptDelivery(queue string, d *leader.Delivery) {
	s.TraceDelivery(queue, &d.Message, d.Redelivered)
	if cfg := s.c.cfg; cfg.Interceptors.SentTime {
		d.Message.Properties = message.WithSentTime(d.Message.Properties, time.Now(), cfg.MaxPropertyBytes)
	}
}

// Intercepted reports whether deliveries must pass through Intercept. A front end calls it once per batch.
func (k *Subscriber) Intercepted() bool {
	return k.session.c.cfg.Interceptors.SentTime || k.session.Traced()
}

// Intercept traces a delivery and applies the outgoing interceptor. Any goroutine may call it.
func (k *Subscriber) Intercept(d *leader.Delivery) { k.session.interceptDelivery(k.Queue.Name, d) }
