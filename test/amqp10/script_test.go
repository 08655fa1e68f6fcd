package amqp10

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/Azure/go-amqp"
	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/compat/transcript"
)

// script runs a scenario with Azure/go-amqp.
type script struct {
	*transcript.Script
	ctx context.Context
}

// declare creates a durable queue of the given type. The queue arguments are passed as alternating names and values.
func (s *script) declare(name, queueType string, arguments ...any) {
	table := amqp091.Table{"x-queue-type": queueType}
	for i := 0; i < len(arguments); i += 2 {
		table[arguments[i].(string)] = arguments[i+1]
	}
	_, err := s.AMQP().QueueDeclare(s.Expand(name), true, false, false, false, table)
	s.Check(err)
}

// declareWithDeadLetters creates the quorum queue $q, which dead-letters to $dead.
func (s *script) declareWithDeadLetters() {
	s.declare("$dead", "quorum")
	s.declare("$q", "quorum", "x-dead-letter-exchange", "", "x-dead-letter-routing-key", s.Expand("$dead"))
}

func (s *script) bind(queue, exchange, key string, arguments amqp091.Table) {
	s.Check(s.AMQP().QueueBind(s.Expand(queue), s.Expand(key), s.Expand(exchange), false, arguments))
}

func (s *script) dial(options *amqp.ConnOptions) (*amqp.Conn, error) {
	conn, err := amqp.Dial(s.ctx, "amqp://"+s.Node().AMQP, options)
	if err == nil {
		s.T.Cleanup(func() { conn.Close() })
	}
	return conn, err
}

func (s *script) connect(user, password string) *amqp.Conn {
	conn, err := s.dial(&amqp.ConnOptions{SASLType: amqp.SASLTypePlain(s.Expand(user), password)})
	s.Check(err)
	return conn
}

func (s *script) begin(conn *amqp.Conn) *amqp.Session {
	session, err := conn.NewSession(s.ctx, nil)
	s.Check(err)
	return session
}

// session begins a session on a new connection to the next node.
func (s *script) session() *amqp.Session { return s.begin(s.connect("guest", "guest")) }

func (s *script) sender(address string) *amqp.Sender {
	sender, err := s.session().NewSender(s.ctx, s.Expand(address), nil)
	s.Check(err)
	return sender
}

// receiver attaches a link without credit.
func (s *script) receiver(address string, filters ...amqp.LinkFilter) *amqp.Receiver {
	receiver, err := s.session().NewReceiver(s.ctx, s.Expand(address), &amqp.ReceiverOptions{Credit: -1, Filters: filters})
	s.Check(err)
	return receiver
}

// outcome sends a message and describes the broker's response.
func (s *script) outcome(sender *amqp.Sender, m *amqp.Message) string {
	receipt, err := sender.SendWithReceipt(s.ctx, m, nil)
	if err != nil {
		return s.result(err)
	}
	state, err := receipt.Wait(s.ctx)
	if err != nil {
		return s.result(err)
	}
	return describeState(state)
}

// refusal sends an invalid message and describes the broker's error. RabbitMQ sometimes settles the message as "released" just before it
// detaches the link with that error. In that case, refusal sends the message again to get the error.
func (s *script) refusal(sender *amqp.Sender, m *amqp.Message) string {
	for {
		if outcome := s.outcome(sender, m); outcome != "released" {
			return outcome
		}
	}
}

// publish sends messages that must be accepted.
func (s *script) publish(address string, messages ...*amqp.Message) {
	sender := s.sender(address)
	for _, m := range messages {
		if outcome := s.outcome(sender, m); outcome != "accepted" {
			s.T.Fatalf("publish to %s: %s", address, outcome)
		}
	}
}

// next grants one credit and waits for the message.
func (s *script) next(r *amqp.Receiver) *amqp.Message {
	s.Check(r.IssueCredit(1))
	m, err := r.Receive(s.ctx, nil)
	s.Check(err)
	return m
}

// take receives count messages, records them in the transcript and accepts them.
func (s *script) take(r *amqp.Receiver, count int) {
	for range count {
		m := s.next(r)
		s.Notef("< %s", describeMessage(m))
		s.Check(r.AcceptMessage(s.ctx, m))
	}
}

// bodies accepts messages until it receives the body "end". It returns all earlier bodies.
func (s *script) bodies(r *amqp.Receiver) (all []string) {
	for {
		m := s.next(r)
		s.Check(r.AcceptMessage(s.ctx, m))
		if string(m.GetData()) == "end" {
			return all
		}
		all = append(all, string(m.GetData()))
	}
}

// result formats an AMQP 1.0 error as its scope (link, session or connection) and condition. It omits the description, which clients
// ignore.
func (s *script) result(err error) string {
	if err == nil {
		return "ok"
	}
	if e, ok := errors.AsType[*amqp.LinkError](err); ok && e.RemoteErr != nil {
		return "link error " + string(e.RemoteErr.Condition)
	}
	if e, ok := errors.AsType[*amqp.SessionError](err); ok && e.RemoteErr != nil {
		return "session error " + string(e.RemoteErr.Condition)
	}
	if e, ok := errors.AsType[*amqp.ConnError](err); ok && e.RemoteErr != nil {
		return "connection error " + string(e.RemoteErr.Condition)
	}
	if e, ok := errors.AsType[*amqp.Error](err); ok {
		return "error " + string(e.Condition)
	}
	s.Check(s.ctx.Err())
	return err.Error()
}

func describeState(state amqp.DeliveryState) string {
	if rejected, ok := state.(*amqp.StateRejected); ok && rejected.Error != nil {
		return "rejected " + string(rejected.Error.Condition)
	}
	return strings.ToLower(strings.TrimPrefix(fmt.Sprintf("%T", state), "*encoding.State"))
}

// durable returns a durable message with one data section.
func durable(body string) *amqp.Message {
	return &amqp.Message{Header: &amqp.MessageHeader{Durable: true, Priority: 4}, Data: [][]byte{[]byte(body)}}
}

func withProperties(body string, p amqp.MessageProperties) *amqp.Message {
	m := durable(body)
	m.Properties = &p
	return m
}

func withAnnotations(body string, a amqp.Annotations) *amqp.Message {
	m := durable(body)
	m.Annotations = a
	return m
}

func withApplicationProperties(body string, p map[string]any) *amqp.Message {
	m := durable(body)
	m.ApplicationProperties = p
	return m
}
