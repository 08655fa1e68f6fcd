package overload

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"net"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/wait"
)

// body returns a message body filled with copies of number. size must be a multiple of 8.
func body(number, size int) []byte {
	return bytes.Repeat(binary.BigEndian.AppendUint64(nil, uint64(number)), size/8)
}

// sendBuffer limits the kernel memory of a client that the node has stopped reading. With Linux's default of up to 4 MiB, hundreds of such
// clients exceed the machine's tcp_mem. The kernel then drops packets, and well-behaved clients stall until they retransmit.
const sendBuffer = 128 << 10

// withSocket passes a new TCP connection to do(). It resets the connection when do() returns or ctx ends.
func withSocket(ctx context.Context, addr string, do func(net.Conn) error) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if err := conn.(*net.TCPConn).SetLinger(0); err != nil { // otherwise the kernel would keep sending buffered data after Close
		return err
	}
	if err := conn.(*net.TCPConn).SetWriteBuffer(sendBuffer); err != nil {
		return err
	}
	return do(conn)
}

func withChannel(ctx context.Context, n *cluster.Node, vhost string, do func(*amqp.Channel) error) error {
	return withSocket(ctx, n.AMQP, func(conn net.Conn) error { return onChannel(conn, vhost, do) })
}

// declareQueue declares a durable queue that receives the messages of a topic.
func declareQueue(ctx context.Context, n *cluster.Node, queue, topic string) error {
	return withChannel(ctx, n, "/", func(ch *amqp.Channel) error {
		if _, err := ch.QueueDeclare(queue, true, false, false, false, nil); err != nil {
			return err
		}
		return ch.QueueBind(queue, topic, topicExchange, false, nil)
	})
}

// publishConfirmed publishes count messages and waits for their confirms.
func publishConfirmed(ch *amqp.Channel, exchange, key string, count int, bodyOf func(number int) []byte) error {
	if err := ch.Confirm(false); err != nil {
		return err
	}
	confirms := make([]*amqp.DeferredConfirmation, count)
	for i := range confirms {
		var err error
		confirms[i], err = ch.PublishWithDeferredConfirm(exchange, key, false, false, amqp.Publishing{Body: bodyOf(i), DeliveryMode: amqp.Persistent})
		if err != nil {
			return err
		}
	}
	for i, c := range confirms {
		if !c.Wait() {
			return fmt.Errorf("message %d to %s was not confirmed", i, key)
		}
	}
	return nil
}

// fill publishes count numbered messages to a topic.
func fill(ctx context.Context, n *cluster.Node, topic string, count, size int) error {
	return withChannel(ctx, n, "/", func(ch *amqp.Channel) error {
		return publishConfirmed(ch, topicExchange, topic, count, func(number int) []byte { return body(number, size) })
	})
}

// expectReady waits until a queue has exactly count ready messages.
func expectReady(ctx context.Context, n *cluster.Node, queue string, count int) error {
	return withChannel(ctx, n, "/", func(ch *amqp.Channel) error {
		ctx, cancel := context.WithTimeout(ctx, recoveryLimit)
		defer cancel()
		return wait.Poll(ctx, pollPeriod, func() error {
			q, err := ch.QueueDeclarePassive(queue, true, false, false, false, nil)
			if err == nil && q.Messages != count {
				err = fmt.Errorf("%s has %d ready messages, want %d", queue, q.Messages, count)
			}
			return err
		})
	})
}

// expectMessages checks that a queue holds exactly the messages 0 to count-1, intact and in any order.
func expectMessages(ctx context.Context, n *cluster.Node, queue string, count, size int) error {
	if err := expectReady(ctx, n, queue, count); err != nil {
		return err
	}
	return withChannel(ctx, n, "/", func(ch *amqp.Channel) error {
		const ackEvery = 500
		deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
		for seen := make(map[uint64]bool); err == nil && len(seen) < count; {
			d := <-deliveries
			if len(d.Body) != size || !bytes.Equal(d.Body[8:], d.Body[:size-8]) {
				return fmt.Errorf("%s delivered only %d of %d messages intact", queue, len(seen), count)
			}
			number := binary.BigEndian.Uint64(d.Body)
			if number >= uint64(count) || (seen[number] && !d.Redelivered) {
				return fmt.Errorf("%s delivered the unexpected message %d", queue, number)
			}
			seen[number] = true
			if d.DeliveryTag%ackEvery == 0 {
				err = d.Ack(true)
			}
		}
		return err
	})
}
