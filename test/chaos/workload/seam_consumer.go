package workload

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/mqttclient"
)

const seamPrefetch = 4

// seamConsumer consumes from one queue. It picks a random protocol and node for each connection.
type seamConsumer struct {
	*SeamRound
	q        *seamQueue
	rng      *rand.Rand
	draining bool // if set, every message is accepted

	// The current connection.
	since     time.Duration // when the consumer began to connect
	protocol  string
	node      int
	forwardTo string // if set, an AMQP 0-9-1 consumer uses transactions and may republish to the named queue
}

func (r *SeamRound) newConsumer(q *seamQueue) *seamConsumer {
	return &seamConsumer{SeamRound: r, q: q, rng: r.random("consumer " + q.name)}
}

// run alternates between consuming and staying offline. If c.q.consumed is false, run returns after the first connection.
func (c *seamConsumer) run(ctx context.Context) {
	for online := time.Second / 2; ; online = between(c.rng, time.Second, 8*time.Second) {
		c.protocol, c.forwardTo = pick(c.rng, AMQP, AMQP, AMQP10, STOMP), ""
		if c.protocol == AMQP && len(c.q.downstream) > 0 && oneIn(c.rng, 2) {
			c.forwardTo = pick(c.rng, c.q.downstream...).name
		}
		connection, drop := context.WithTimeout(ctx, online)
		c.recordEnd(c.connect(connection))
		drop()
		if !c.q.consumed || !sleep(ctx, between(c.rng, retryDelay, 4*time.Second)) {
			return
		}
	}
}

// drain accepts all messages until ctx ends.
func (c *seamConsumer) drain(ctx context.Context) {
	c.protocol, c.draining = AMQP, true
	for err := c.connect(ctx); sleep(ctx, retryDelay); err = c.connect(ctx) {
		c.recordEnd(err)
	}
}

// recordEnd records the end of a connection, normally as a SeamDisconnect. That event lets the checks accept drops at the delivery limit.
// Requeues after the broker aborts a transaction must not count toward the limit, so that case is recorded only as a Note.
func (c *seamConsumer) recordEnd(cause error) {
	e := history.Event{Type: history.SeamDisconnect, Queue: c.q.name, Node: c.node, Name: c.protocol, Detail: cause.Error()}
	if errors.Is(cause, errNotSent) || CommitOutcome(cause) == history.Refused {
		e.Type = history.Note
	}
	c.record(e)
}

// connect opens a connection and consumes until an error occurs. It returns that error.
func (c *seamConsumer) connect(ctx context.Context) error {
	c.since, c.node = c.c.rec.Now(), c.anyNode(c.rng)
	switch {
	case c.q.kind == MQTT:
		c.protocol = MQTT
		return c.overMQTT(ctx)
	case c.protocol == AMQP10:
		return c.c.withAMQP10(ctx, c.node, func(s *amqp10.Session) error { return c.overAMQP10(ctx, s) })
	case c.protocol == STOMP:
		return c.overSTOMP(ctx)
	}
	return c.overAMQP(ctx)
}

// identify returns the sequence number of the message with this body. An unknown body is recorded in the history.
func (r *SeamRound) identify(q *seamQueue, payload []byte) (seq int, ok bool) {
	_, err := fmt.Sscanf(string(payload), r.prefix+" %d", &seq)
	if err != nil || !bytes.Equal(payload, body(r.prefix, seq)) {
		r.record(history.Event{Type: history.Corrupt, Queue: q.name, Detail: fmt.Sprintf("%.200q", payload)})
		return 0, false
	}
	return seq, true
}

// decide chooses the action for a delivery and records it.
func (c *seamConsumer) decide(payload []byte) history.Action {
	seq, ok := c.identify(c.q, payload)
	if !ok {
		return history.Accept
	}
	e := history.Event{Type: history.SeamDeliver, Queue: c.q.name, Seq: seq, Node: c.node, Name: c.protocol, Action: history.Accept, Since: c.since}
	switch {
	case c.draining || c.protocol == MQTT:
	case seq%5 == 0 && !oneIn(c.rng, 4): // requeue every fifth message most of the time, so that some messages reach the delivery limit
		e.Action = history.Requeue
	case oneIn(c.rng, 3):
		e.Action = history.Reject
	case c.forwardTo != "":
		e.Action, e.Target = history.Forward, c.forwardTo
	}
	c.record(e)
	c.delivered.Store(seq, true)
	return e.Action
}

func (c *seamConsumer) overAMQP(ctx context.Context) error {
	s, err := c.c.dial(ctx, c.node)
	if err != nil {
		return errors.Join(errNotSent, err)
	}
	defer s.drop()
	credit, args := seamPrefetch, amqp.Table{}
	if c.draining {
		credit = drainPrefetch
	}
	if c.q == c.stream {
		args["x-stream-offset"] = "first"
	}
	if c.forwardTo != "" {
		if err := s.Tx(); err != nil {
			return err
		}
	}
	sub, err := c.c.subscribe(s, c.node, c.q.name, c.q.name, credit, args)
	if err != nil {
		return err
	}
	if c.q.initial.Extendable && !c.draining {
		return c.consumeJobs(ctx, s, sub.deliveries)
	}
	for d := range sub.deliveries {
		if err := c.settleAMQP(s, d); err != nil {
			return err
		}
	}
	return io.EOF
}

func (c *seamConsumer) settleAMQP(s *session, d amqp.Delivery) (err error) {
	switch action := c.decide(d.Body); action {
	case history.Accept:
		err = d.Ack(false)
	case history.Forward: // omit the message ID, so that the target does not drop the message as a duplicate
		err = errors.Join(s.Publish("", c.forwardTo, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: d.Body}), d.Ack(false))
	default:
		err = d.Reject(action == history.Requeue)
	}
	if err != nil || c.forwardTo == "" {
		return err
	}
	return s.TxCommit()
}

func (c *seamConsumer) overAMQP10(ctx context.Context, s *amqp10.Session) error {
	r, err := s.NewReceiver(ctx, "/queues/"+c.q.name, &amqp10.ReceiverOptions{Credit: seamPrefetch})
	for err == nil {
		var m *amqp10.Message
		if m, err = r.Receive(ctx, nil); err != nil {
			break
		}
		switch c.decide(m.GetData()) {
		case history.Reject:
			err = r.RejectMessage(ctx, m, nil)
		case history.Requeue:
			err = r.ModifyMessage(ctx, m, &amqp10.ModifyMessageOptions{DeliveryFailed: true})
		default:
			err = r.AcceptMessage(ctx, m)
		}
	}
	return err
}

func (c *seamConsumer) overSTOMP(ctx context.Context) error {
	conn, err := c.c.dialSTOMP(ctx, c.node)
	if err != nil {
		return errors.Join(errNotSent, err)
	}
	defer conn.Close()
	err = conn.Send("SUBSCRIBE", nil, "destination:/amq/queue/"+c.q.name, "id:1", "ack:client-individual", fmt.Sprint("prefetch-count:", seamPrefetch))
	for err == nil {
		frame, readErr := conn.Expect("MESSAGE")
		if readErr != nil {
			return readErr
		}
		action, id := c.decide(frame.Body), "id:"+frame.Header("ack")
		if action == history.Accept {
			err = conn.Send("ACK", nil, id)
		} else {
			err = conn.Send("NACK", nil, id, fmt.Sprint("requeue:", action == history.Requeue))
		}
	}
	return err
}

// session describes the persistent MQTT session that owns a queue.
func (q *seamQueue) session() mqttRole {
	role := mqttRole{name: q.key, version: packet.V5, qos: 1, home: q.home, filter: q.key}
	if q.initial.AtMostOnce {
		role.qos = 0
	}
	return role
}

func (c *seamConsumer) overMQTT(ctx context.Context) error {
	connect := mqttclient.Persistent(c.q.key)
	conn, present, err := c.c.dialMQTT(ctx, c.node, pick(c.rng, packet.V311, packet.V5), connect)
	if err != nil {
		return err
	}
	defer conn.Close()
	c.record(history.Event{Type: history.Resume, Client: c.q.key, Node: c.node, Present: present})
	for err = conn.SetDeadline(time.Time{}); err == nil; {
		var p mqttclient.Packet
		if p, err = conn.Next(); err != nil {
			break
		}
		if p.Type != packet.PUBLISH {
			return fmt.Errorf("received %v", p)
		}
		c.decide([]byte(p.Payload))
		if p.QoS > 0 {
			err = conn.Send(mqttclient.Ack(packet.PUBACK, p.ID))
		}
	}
	return err
}
