package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/mqttclient"
)

// confirmLimit is the confirm timeout. It is short, so that publishers switch away from a failed node and keep publishing during the fault.
const confirmLimit = 2 * time.Second

// seamMessage is a message in any protocol. MQTT carries only the body.
type seamMessage struct {
	body      []byte
	id, group string
	priority  uint8
	ttl       time.Duration
	deliverAt int64 // in milliseconds since the Unix epoch, or 0
}

// seamPublisher publishes to one queue, one message at a time. It picks a random protocol and node for each connection.
type seamPublisher struct {
	*SeamRound
	q   *seamQueue
	rng *rand.Rand

	// The current connection.
	protocol string
	node     int
	timeout  *time.Timer // closes the connection
}

func (r *SeamRound) newPublisher(q *seamQueue) *seamPublisher {
	return &seamPublisher{SeamRound: r, q: q, rng: r.random("publisher " + q.name)}
}

func (p *seamPublisher) run(ctx context.Context) {
	protocols := map[string]func(context.Context) error{AMQP: p.overAMQP, AMQP10: p.overAMQP10, STOMP: p.overSTOMP, MQTT: p.overMQTT}
	for p.node = p.anyNode(p.rng); ctx.Err() == nil; p.node = p.c.after(p.node, 1+p.rng.IntN(len(p.c.hosts)-1)) {
		connection, drop := context.WithCancel(ctx)
		p.protocol, p.timeout = pick(p.rng, AMQP, AMQP, AMQP10, STOMP, MQTT), time.AfterFunc(confirmLimit, drop)
		err := protocols[p.protocol](connection)
		p.timeout.Stop()
		drop()
		if err != nil {
			sleep(ctx, 5*retryDelay)
		}
	}
}

// publish sends a series of messages and stops at the first unconfirmed message. It resends some messages with the same ID.
func (p *seamPublisher) publish(ctx context.Context, send func(seamMessage) error) error {
	for range 30 {
		seq := int(p.seq.Add(1))
		m := p.draw(seq)
		for again := true; again; again = oneIn(p.rng, 12) {
			p.timeout.Reset(confirmLimit)
			e := history.Event{Type: history.SeamPublish, Queue: p.q.name, Seq: seq, Node: p.node, Name: p.protocol, TTL: m.ttl}
			if m.deliverAt > 0 {
				e.Due = p.c.rec.Now() + time.Until(time.UnixMilli(m.deliverAt))
			}
			if err := p.request(&e, func() error { return send(m) }); err != nil {
				return err
			}
			if p.q == p.stream {
				p.streamed.Store(seq, true)
			}
		}
		p.timeout.Stop()
		if !sleep(ctx, between(p.rng, 0, 1400*time.Millisecond)) {
			break
		}
	}
	return nil
}

func (p *seamPublisher) draw(seq int) seamMessage {
	m := seamMessage{body: body(p.prefix, seq), id: fmt.Sprint(seq), group: pick(p.rng, "a", "b", "c")}
	if p.q.priorities {
		m.priority = uint8(p.rng.IntN(6))
	}
	if p.protocol != MQTT && oneIn(p.rng, 8) {
		m.deliverAt = time.Now().Add(between(p.rng, 0, 2*time.Second)).UnixMilli()
	}
	if p.protocol != MQTT && len(p.q.downstream) > 0 && oneIn(p.rng, 6) {
		m.ttl = pick(p.rng, 300*time.Millisecond, longTTL)
	}
	return m
}

func (p *seamPublisher) overAMQP(ctx context.Context) error {
	s, err := p.c.dial(ctx, p.node)
	if err != nil {
		return err
	}
	defer s.drop()
	if err := s.Confirm(false); err != nil {
		return err
	}
	return p.publish(ctx, func(m seamMessage) error {
		out := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: m.body, MessageId: m.id, Priority: m.priority, Headers: amqp.Table{groupHeader: m.group}}
		out.Headers = p.c.withTrace(out.Headers)
		if m.ttl > 0 {
			out.Expiration = fmt.Sprint(m.ttl.Milliseconds())
		}
		if m.deliverAt > 0 {
			out.Headers["x-deliver-at"] = m.deliverAt
		}
		confirm, err := s.PublishWithDeferredConfirm(topicExchange, p.q.key, false, false, out)
		if err == nil && !confirm.Wait() {
			return fmt.Errorf("not confirmed (channel closed: %t)", s.IsClosed())
		}
		return err
	})
}

func (p *seamPublisher) overAMQP10(ctx context.Context) error {
	return p.c.withAMQP10(ctx, p.node, func(s *amqp10.Session) error {
		sender, err := s.NewSender(ctx, "/exchanges/"+topicExchange+"/"+p.q.key, nil)
		if err != nil {
			return err
		}
		return p.publish(ctx, func(m seamMessage) error {
			out := &amqp10.Message{Header: &amqp10.MessageHeader{Durable: true, Priority: m.priority, TTL: m.ttl}, Data: [][]byte{m.body},
				Properties: &amqp10.MessageProperties{MessageID: m.id}, ApplicationProperties: p.c.withTrace(object{groupHeader: m.group})}
			if m.deliverAt > 0 {
				out.Annotations = amqp10.Annotations{"x-opt-delivery-time": m.deliverAt}
			}
			receipt, err := sender.SendWithReceipt(ctx, out, nil)
			if err != nil {
				return err
			}
			state, err := receipt.Wait(ctx)
			if _, accepted := state.(*amqp10.StateAccepted); err == nil && !accepted {
				return fmt.Errorf("the outcome is %v", state)
			}
			return err
		})
	})
}

func (p *seamPublisher) overSTOMP(ctx context.Context) error {
	conn, err := p.c.dialSTOMP(ctx, p.node)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.Conn.SetDeadline(time.Time{}); err != nil {
		return err
	}
	return p.publish(ctx, func(m seamMessage) error {
		headers := []string{"destination:/topic/" + p.q.key, "receipt:" + m.id, "persistent:true", "amqp-message-id:" + m.id,
			groupHeader + ":" + m.group, fmt.Sprint("priority:", m.priority)}
		if m.ttl > 0 {
			headers = append(headers, fmt.Sprint("expiration:", m.ttl.Milliseconds()))
		}
		if m.deliverAt > 0 {
			headers = append(headers, fmt.Sprint("x-deliver-at:", m.deliverAt))
		}
		if err := conn.Send("SEND", m.body, headers...); err != nil {
			return err
		}
		_, err := conn.Expect("RECEIPT")
		return err
	})
}

func (p *seamPublisher) overMQTT(ctx context.Context) error {
	conn, _, err := p.c.dialMQTT(ctx, p.node, packet.V5, mqttclient.Clean(p.q.key+"-publisher"))
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Time{}); err != nil {
		return err
	}
	return p.publish(ctx, func(m seamMessage) error {
		if err := conn.Send(mqttclient.Publish(1, p.q.key, string(m.body), 1)); err != nil {
			return err
		}
		response, err := conn.Next()
		if err == nil && (response.Type != packet.PUBACK || response.Reasons[0] != packet.Success) {
			return fmt.Errorf("the response is %v", response)
		}
		return err
	})
}
