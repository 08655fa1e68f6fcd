//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/cluster"
)

// Heartbeat is the heartbeat interval of every client connection.
const Heartbeat = 10 * time.Second

// Values of x-queue-type.
const (
	classicQueue = "classic"
	quorumQueue  = "quorum"
)

// amqpCluster implements the part of Cluster that Warren and RabbitMQ have in common.
type amqpCluster struct {
	set        *cluster.Set
	queueType  string
	oneReplica bool
}

func (c amqpCluster) Processes() *cluster.Set { return c.set }

func (c amqpCluster) Connect(node int) (Client, error) {
	client, err := dialAMQP(c.set.Nodes[node].AMQP)
	if err != nil {
		return nil, err
	}
	client.queueType, client.oneReplica = c.queueType, c.oneReplica
	return client, nil
}

// withChannel connects to a node, opens a channel and passes it to the callback. It then closes the connection.
func (s *session) withChannel(node int, use func(*amqp.Channel) error) error {
	c, err := dialAMQP(s.Processes().Nodes[node].AMQP)
	if err != nil {
		return err
	}
	return errors.Join(use(c.ch), c.Close())
}

func dialAMQP(addr string) (*amqpClient, error) {
	conn, err := amqp.DialConfig("amqp://guest:guest@"+addr+"/", amqp.Config{Heartbeat: Heartbeat})
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", addr, err)
	}
	ch, err := conn.Channel()
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open a channel on %s: %w", addr, err), conn.Close())
	}
	return &amqpClient{conn: conn, ch: ch, queueType: quorumQueue}, nil
}

// amqpClient is an amqp091-go connection with one channel. Each publish and each acknowledgement is a separate socket write.
type amqpClient struct {
	conn        *amqp.Connection
	ch          *amqp.Channel
	queueType   string
	oneReplica  bool
	prefetchSet bool
}

func (c *amqpClient) Declare(_ context.Context, t Topology, queue int) error {
	if queue == 0 && t.Routing != Direct {
		if err := c.ch.ExchangeDeclare(t.Name, string(t.Routing), true, false, false, false, nil); err != nil {
			return fmt.Errorf("declare exchange %s: %w", t.Name, err)
		}
	}
	name, args := t.Queue(queue), amqp.Table{"x-queue-type": c.queueType}
	if c.oneReplica {
		args["x-quorum-initial-group-size"] = 1
	}
	if t.MaxLength > 0 {
		args["x-max-length"] = t.MaxLength
	}
	if _, err := c.ch.QueueDeclare(name, true, false, false, false, args); err != nil {
		return fmt.Errorf("declare queue %s: %w", name, err)
	}
	for _, key := range t.Bindings(queue) {
		if err := c.ch.QueueBind(name, key, t.Name, false, nil); err != nil {
			return fmt.Errorf("bind queue %s: %w", name, err)
		}
	}
	return nil
}

func (c *amqpClient) Delete(_ context.Context, t Topology, queue int) error {
	if queue == 0 && t.Routing != Direct {
		if err := c.ch.ExchangeDelete(t.Name, false, false); err != nil {
			return fmt.Errorf("delete exchange %s: %w", t.Name, err)
		}
	}
	if _, err := c.ch.QueueDelete(t.Queue(queue), false, false, false); err != nil {
		return fmt.Errorf("delete queue %s: %w", t.Queue(queue), err)
	}
	return nil
}

func (c *amqpClient) Consume(_ context.Context, t Topology, queue int, delivered func(error)) error {
	name := t.Queue(queue)
	if t.Transient {
		if _, err := c.ch.QueueDeclare(name, false, false, true, false, nil); err != nil {
			return fmt.Errorf("declare queue %s: %w", name, err)
		}
	} else if !c.prefetchSet {
		if err := c.ch.Qos(Prefetch, 0, false); err != nil {
			return fmt.Errorf("set the prefetch count: %w", err)
		}
		c.prefetchSet = true
	}
	deliveries, err := c.ch.Consume(name, "", t.Transient, false, false, false, nil)
	if err != nil {
		return fmt.Errorf("consume from %s: %w", name, err)
	}
	go func() {
		for d := range deliveries {
			if t.Transient {
				delivered(nil)
			} else {
				delivered(d.Ack(false))
			}
		}
	}()
	return nil
}

func (c *amqpClient) Publisher(t Topology, window int, confirmed func(error)) (PublishFunc, error) {
	exchange, mode := "", amqp.Transient
	if t.Routing != Direct {
		exchange = t.Name
	}
	if !t.Transient {
		mode = amqp.Persistent
		if err := c.ch.Confirm(false); err != nil {
			return nil, fmt.Errorf("enable confirms: %w", err)
		}
		go forwardConfirms(c.ch.NotifyPublish(make(chan amqp.Confirmation, window)), confirmed)
	}
	return func(key string, body []byte) error {
		return c.ch.Publish(exchange, key, false, false, amqp.Publishing{DeliveryMode: mode, Body: body})
	}, nil
}

func forwardConfirms(confirms <-chan amqp.Confirmation, confirmed func(error)) {
	for c := range confirms {
		if c.Ack {
			confirmed(nil)
		} else {
			confirmed(fmt.Errorf("the broker rejected message %d with basic.nack", c.DeliveryTag))
		}
	}
}

func (c *amqpClient) Close() error { return c.conn.Close() }
