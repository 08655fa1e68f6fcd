package workload

import (
	"context"
	"fmt"
	"sync"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/history"
)

const (
	// amqp10Window limits the published messages that the broker has not settled yet.
	amqp10Window = 64
	// amqp10MaxMessages is the maximum number of messages that a consumer reads per connection.
	amqp10MaxMessages = 100
	// amqp10RequeueEvery is the requeue ratio: a consumer requeues 1 in N deliveries, not counting redeliveries.
	amqp10RequeueEvery = 10
)

// amqp10Flow is a durable queue with one AMQP 1.0 publisher and one AMQP 1.0 consumer.
type amqp10Flow struct {
	name                string // name of both the queue and the publisher
	relay               bool   // each message carries the address of its target exchange
	requeue             bool   // the consumer settles some messages as released or modified
	drain               bool   // the consumer drains the link after each grant of credit
	publisher, consumer int    // node numbers; the queue is declared through the consumer's node
}

var amqp10Flows = []amqp10Flow{
	{name: "amqp10-queue", publisher: 1, consumer: 2},
	{name: "amqp10-requeue", relay: true, requeue: true, publisher: 2, consumer: 3},
	{name: "amqp10-drain", drain: true, publisher: 3, consumer: 1},
}

func (f amqp10Flow) address() string { return "/queues/" + f.name }

func (c *Clients) declareAMQP10(ctx context.Context) error {
	for _, f := range amqp10Flows {
		err := c.request(ctx, f.consumer, func(ch *amqp.Channel) error {
			if _, err := ch.QueueDeclare(f.name, true, false, false, false, nil); err != nil || !f.relay {
				return err
			}
			return ch.QueueBind(f.name, f.name, "amq.direct", false, nil)
		})
		if err != nil {
			return fmt.Errorf("declare %s: %w", f.name, err)
		}
		c.rec.Record(history.Event{Type: history.Declare, Queue: f.name, Rules: &history.Rules{Ordered: true}})
		c.rec.Record(history.Event{Type: history.Publisher, Client: f.name, Node: f.publisher})
	}
	return nil
}

// withAMQP10 opens a connection and a session, and passes the session to the callback. It then drops the connection.
func (c *Clients) withAMQP10(ctx context.Context, node int, use func(*amqp10.Session) error) error {
	socket, err := c.dialSocket(ctx, node, amqpPort)
	if err != nil {
		return err
	}
	defer socket.Close()
	opening, cancel := context.WithTimeout(ctx, handshakeLimit)
	defer cancel()
	conn, err := amqp10.NewConn(opening, socket, &amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain("guest", "guest"), IdleTimeout: 2 * heartbeat})
	if err != nil {
		return err
	}
	defer conn.Close() // only stops the client's goroutines, because the deferred socket.Close below runs first
	defer socket.Close()
	if err := socket.SetDeadline(time.Time{}); err != nil {
		return err
	}
	session, err := conn.NewSession(opening, nil)
	if err != nil {
		return err
	}
	// Send extra heartbeats, because the library sends too few to detect a dead connection quickly. A node that restarts after a power loss
	// resets the old connection only when it receives data. Each heartbeat is one write, so it cannot split the library's frames.
	var probing sync.WaitGroup
	defer probing.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	probing.Go(func() {
		for err := error(nil); err == nil && sleep(ctx, retryDelay); {
			_, err = socket.Write([]byte{0, 0, 0, 8, 2, 0, 0, 0})
		}
	})
	return use(session)
}

// publishAMQP10 always publishes through the same node, and never resends a message.
func (c *Clients) publishAMQP10(ctx context.Context, f amqp10Flow) {
	seq := 0
	for c.pace(ctx, retryDelay) {
		err := c.withAMQP10(ctx, f.publisher, func(s *amqp10.Session) error { return c.sendAMQP10(ctx, s, f, &seq) })
		if err != nil {
			c.rec.Record(history.Event{Type: history.Note, Client: f.name, Node: f.publisher, Detail: err.Error()})
		}
	}
}

// sendAMQP10 publishes until the link fails or the final drain begins. Only the "accepted" outcome counts as a confirm.
func (c *Clients) sendAMQP10(ctx context.Context, s *amqp10.Session, f amqp10Flow, seq *int) error {
	target, properties := f.address(), (*amqp10.MessageProperties)(nil)
	if f.relay {
		target, properties = "", &amqp10.MessageProperties{To: new("/exchanges/amq.direct/" + f.name)}
	}
	attaching, cancel := context.WithTimeout(ctx, requestLimit)
	defer cancel()
	sender, err := s.NewSender(attaching, target, nil)
	if err != nil {
		return err
	}
	var outcomes sync.WaitGroup
	defer outcomes.Wait()
	window := make(chan struct{}, amqp10Window)
	for c.pace(ctx, measuredPeriod) {
		if len(window) == cap(window) {
			continue
		}
		*seq++
		outcome := history.Event{Type: history.Unconfirmed, Client: f.name, Seq: *seq}
		c.rec.Record(history.Event{Type: history.Publish, Client: f.name, Seq: *seq, Node: f.publisher, Queues: []string{f.name}})
		m := &amqp10.Message{Header: &amqp10.MessageHeader{Durable: true}, Properties: properties, Data: [][]byte{body(f.name, *seq)}}
		receipt, err := sender.SendWithReceipt(ctx, m, nil)
		if err != nil {
			c.rec.Record(outcome)
			return err
		}
		window <- struct{}{}
		outcomes.Go(func() {
			state, err := receipt.Wait(ctx)
			if _, accepted := state.(*amqp10.StateAccepted); accepted {
				outcome.Type = history.Confirm
			} else {
				outcome.Detail = fmt.Sprint(state, " ", err)
			}
			c.rec.Record(outcome)
			<-window
		})
	}
	return nil
}

// consumeAMQP10 consumes from f's queue. Whenever its connection ends, it reconnects to another node.
func (c *Clients) consumeAMQP10(ctx context.Context, f amqp10Flow) {
	rng := c.random(f.name)
	for node := f.consumer; sleep(ctx, retryDelay); node = c.after(node, 1+rng.IntN(len(c.hosts)-1)) {
		err := c.withAMQP10(ctx, node, func(s *amqp10.Session) error {
			return c.receiveAMQP10(ctx, s, f, node, 1+rng.IntN(amqp10MaxMessages))
		})
		c.rec.Record(history.Event{Type: history.Note, Queue: f.name, Node: node, Detail: err.Error()})
	}
}

// receiveAMQP10 reads count messages, and leaves the last one unsettled.
func (c *Clients) receiveAMQP10(ctx context.Context, s *amqp10.Session, f amqp10Flow, node, count int) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stalled := time.AfterFunc(requestLimit, cancel)
	defer stalled.Stop()
	options := &amqp10.ReceiverOptions{Credit: prefetch}
	if f.drain {
		options.Credit = -1
	}
	r, err := s.NewReceiver(ctx, f.address(), options)
	if err != nil {
		return err
	}
	for subscription := int(c.subscriptions.Add(1)); ; stalled.Reset(requestLimit) {
		m, err := f.next(ctx, r)
		if err != nil {
			return err
		}
		first := m.Header != nil && m.Header.FirstAcquirer
		e := c.recordMessage(history.Event{Type: history.Deliver, Queue: f.name, Node: node, Subscription: subscription, Redelivered: !first}, m.GetData())
		switch count--; {
		case count == 0:
			return errDropped
		case f.requeue && first && e.Seq%(2*amqp10RequeueEvery) == 0:
			err = r.ReleaseMessage(ctx, m)
		case f.requeue && first && e.Seq%amqp10RequeueEvery == 0:
			err = r.ModifyMessage(ctx, m, &amqp10.ModifyMessageOptions{DeliveryFailed: true, Annotations: amqp10.Annotations{"x-opt-node": int64(node)}})
		default:
			err = r.AcceptMessage(ctx, m)
		}
		if err != nil {
			return err
		}
	}
}

// next waits for a message. If f.drain is set, next grants link credit and drains the rest of the credit as soon as a message arrives.
func (f amqp10Flow) next(ctx context.Context, r *amqp10.Receiver) (*amqp10.Message, error) {
	if !f.drain {
		return r.Receive(ctx, nil)
	}
	if m := r.Prefetched(); m != nil {
		return m, nil
	}
	if err := r.IssueCredit(prefetch); err != nil {
		return nil, err
	}
	m, err := r.Receive(ctx, nil)
	if err != nil {
		return nil, err
	}
	return m, r.DrainCredit(ctx, nil)
}
