//go:build linux

package bench

import (
	"errors"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// pattern is an operation that applications repeat, each time waiting for the broker.
type pattern struct {
	name    string
	effect  queueEffect
	prepare func(*patternClient) error // optional; runs once per client
	operate func(*patternClient) error
}

// queueEffect is what one operation does to the length of the durable queue.
type queueEffect int

const (
	keepsLength queueEffect = iota
	takesMessage
	addsMessage
)

var patterns = []pattern{
	{"prefetch-1", takesMessage, (*patternClient).startWorker, (*patternClient).ackNext},
	{"get-ack", takesMessage, nil, func(c *patternClient) error { return c.get(false) }},
	{"get-auto-ack", takesMessage, nil, func(c *patternClient) error { return c.get(true) }},
	{"get-empty", keepsLength, nil, (*patternClient).getEmpty},
	{"consume-one-cancel", takesMessage, nil, onNewChannel((*patternClient).consumeOne)},
	{"confirm-each", addsMessage, func(c *patternClient) error { return c.ch.Confirm(false) }, (*patternClient).publishAndConfirm},
	{"commit-each", addsMessage, func(c *patternClient) error { return c.ch.Tx() }, (*patternClient).publishAndCommit},
	{"declare-then-publish", addsMessage, nil, (*patternClient).declareAndPublish},
	{"channel-per-publish", addsMessage, nil, onNewChannel((*patternClient).publish)},
	{"connection-per-publish", addsMessage, nil, onNewConnection((*patternClient).declareAndPublish)},
	{"rpc-direct-reply", keepsLength, (*patternClient).startDirectReplies, (*patternClient).callWithDirectReply},
	{"rpc-queue-per-call", keepsLength, (*patternClient).startServer, (*patternClient).callWithReplyQueue},
	{"bind-unbind", keepsLength, nil, (*patternClient).bindAndUnbind},
	{"subscribe-and-leave", keepsLength, nil, onNewConnection((*patternClient).subscribe)},
}

// ClientCounts returns the numbers of clients that run each pattern.
func ClientCounts() []int { return []int{1, 32} }

func patternWorkloads(duration time.Duration) (all []Workload) {
	for _, clients := range ClientCounts() {
		for i, p := range patterns {
			all = append(all, Workload{Name: p.name, Kind: Pattern, Clients: clients, Size: 256, pattern: &patterns[i]}.withDefaults(duration))
		}
	}
	return all
}

const (
	patternExchange = "patterns"
	directReplyTo   = "amq.rabbitmq.reply-to"
)

// patternClient is one client of a pattern. All clients share one durable queue.
type patternClient struct {
	conn       *amqp.Connection
	ch         *amqp.Channel
	deliveries <-chan amqp.Delivery

	id               int
	addr             string
	queue, queueType string
	message          amqp.Publishing
	fail             func(error)     // aborts the sample
	aborted          <-chan struct{} // closed when the sample is aborted
}

// dial returns a copy of the client with its own connection.
func (c *patternClient) dial() (*patternClient, error) {
	dialed, err := dialAMQP(c.addr)
	if err != nil {
		return nil, err
	}
	other := *c
	other.conn, other.ch = dialed.conn, dialed.ch
	return &other, nil
}

func onNewConnection(do func(*patternClient) error) func(*patternClient) error {
	return func(c *patternClient) error {
		other, err := c.dial()
		if err != nil {
			return err
		}
		return errors.Join(do(other), other.conn.Close())
	}
}

func onNewChannel(do func(*patternClient) error) func(*patternClient) error {
	return func(c *patternClient) (err error) {
		other := *c
		if other.ch, err = c.conn.Channel(); err != nil {
			return err
		}
		return errors.Join(do(&other), other.ch.Close())
	}
}

func (c *patternClient) consume(queue string, autoAck bool) (err error) {
	c.deliveries, err = c.ch.Consume(queue, "", autoAck, false, false, false, nil)
	return err
}

func (c *patternClient) next() (amqp.Delivery, error) {
	select {
	case d, ok := <-c.deliveries:
		if ok {
			return d, nil
		}
	case <-c.aborted:
	}
	return amqp.Delivery{}, errors.New("an expected delivery did not arrive")
}

func (c *patternClient) startWorker() error {
	if err := c.ch.Qos(1, 0, false); err != nil {
		return err
	}
	return c.consume(c.queue, false)
}

func (c *patternClient) ackNext() error {
	d, err := c.next()
	if err != nil {
		return err
	}
	return d.Ack(false)
}

func (c *patternClient) consumeOne() error {
	if err := c.startWorker(); err != nil {
		return err
	}
	d, err := c.next()
	if err != nil {
		return err
	}
	return errors.Join(c.ch.Cancel(d.ConsumerTag, false), d.Ack(false))
}

func (c *patternClient) get(autoAck bool) error {
	switch d, found, err := c.ch.Get(c.queue, autoAck); {
	case err != nil:
		return err
	case !found:
		return errors.New("basic.get found no message in a queue with a backlog")
	case !autoAck:
		return d.Ack(false)
	}
	return nil
}

func (c *patternClient) getEmpty() error {
	_, found, err := c.ch.Get(c.queue, false)
	if found {
		return errors.New("basic.get found a message in an empty queue")
	}
	return err
}

func (c *patternClient) publish() error { return c.ch.Publish("", c.queue, false, false, c.message) }

func (c *patternClient) publishAndConfirm() error {
	confirm, err := c.ch.PublishWithDeferredConfirm("", c.queue, false, false, c.message)
	if err == nil && !confirm.Wait() {
		return errors.New("the broker did not confirm a message")
	}
	return err
}

func (c *patternClient) publishAndCommit() error { return errors.Join(c.publish(), c.ch.TxCommit()) }

func (c *patternClient) declare() error {
	if err := c.ch.ExchangeDeclare(patternExchange, amqp.ExchangeDirect, true, false, false, false, nil); err != nil {
		return err
	}
	if _, err := c.ch.QueueDeclare(c.queue, true, false, false, false, amqp.Table{"x-queue-type": c.queueType}); err != nil {
		return err
	}
	return c.ch.QueueBind(c.queue, c.queue, patternExchange, false, nil)
}

func (c *patternClient) declareAndPublish() error {
	return errors.Join(c.declare(), c.ch.Publish(patternExchange, c.queue, false, false, c.message))
}

// startServer starts an RPC server on a second channel. The server stops when the connection closes.
func (c *patternClient) startServer() (err error) {
	server := *c
	if server.ch, err = c.conn.Channel(); err != nil {
		return err
	}
	if err := server.startWorker(); err != nil {
		return err
	}
	go func() {
		for request := range server.deliveries {
			if err := errors.Join(request.Ack(false), server.ch.Publish("", request.ReplyTo, false, false, amqp.Publishing{})); err != nil {
				server.fail(fmt.Errorf("reply to a request: %w", err))
			}
		}
	}()
	return nil
}

func (c *patternClient) startDirectReplies() error {
	return errors.Join(c.startServer(), c.consume(directReplyTo, true))
}

func (c *patternClient) call(replyTo string) (amqp.Delivery, error) {
	if err := c.ch.Publish("", c.queue, false, false, amqp.Publishing{ReplyTo: replyTo}); err != nil {
		return amqp.Delivery{}, err
	}
	return c.next()
}

func (c *patternClient) callWithDirectReply() error {
	_, err := c.call(directReplyTo)
	return err
}

func (c *patternClient) callWithReplyQueue() error {
	q, err := c.ch.QueueDeclare("", false, true, true, false, nil)
	if err != nil {
		return err
	}
	if err := c.consume(q.Name, true); err != nil {
		return err
	}
	reply, err := c.call(q.Name)
	if err != nil {
		return err
	}
	return c.ch.Cancel(reply.ConsumerTag, false) // deletes the auto-delete queue
}

func (c *patternClient) subscribe() error {
	q, err := c.ch.QueueDeclare("", false, false, true, false, nil)
	if err != nil {
		return err
	}
	return errors.Join(c.ch.QueueBind(q.Name, "events.#", "amq.topic", false, nil), c.consume(q.Name, true))
}

func (c *patternClient) bindAndUnbind() error {
	key := fmt.Sprint("client.", c.id) // with a shared key, most requests would change nothing
	return errors.Join(c.ch.QueueBind(c.queue, key, "amq.topic", false, nil), c.ch.QueueUnbind(c.queue, key, "amq.topic", nil))
}
