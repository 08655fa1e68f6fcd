package overload

import (
	"context"
	"net"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/protocol/amqp091/amqptest"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/test/cluster"
)

var amqp091 = protocol{
	name: "amqp091", address: func(n *cluster.Node) string { return n.AMQP }, createQueue: createPlainQueue,
	subscribe: subscribe091, publish: publish091, transact: transact091, define: define091,
}

const heartbeat = time.Minute

// heartbeatConn fails a read after the node has been silent for 1.5 heartbeat timeouts. The client library has the same limit, but does
// not renew its deadline while a write is blocked. It would close a connection that waits for memory and still receives heartbeats.
type heartbeatConn struct{ net.Conn }

func (c heartbeatConn) Read(b []byte) (int, error) {
	if err := c.SetReadDeadline(time.Now().Add(heartbeat * 3 / 2)); err != nil {
		return 0, err
	}
	return c.Conn.Read(b)
}

func connect091(conn net.Conn, vhost string) (*amqp.Connection, error) {
	login := &amqp.PlainAuth{Username: "guest", Password: "guest"}
	return amqp.Open(heartbeatConn{conn}, amqp.Config{SASL: []amqp.Authentication{login}, Vhost: vhost, Heartbeat: heartbeat, Locale: "en_US"})
}

func onChannel(conn net.Conn, vhost string, do func(*amqp.Channel) error) error {
	c, err := connect091(conn, vhost)
	if err != nil {
		return err
	}
	ch, err := c.Channel()
	if err != nil {
		return err
	}
	return do(ch)
}

// subscribe091 subscribes with raw frames. The client library cannot act as a stalled consumer, because it always reads from its socket.
func subscribe091(conn net.Conn, queue string) error {
	b := wire.AppendMethodFrame([]byte(wire.ProtocolHeader), 0, amqptest.DefaultStartOk())
	b = wire.AppendMethodFrame(b, 0, &wire.ConnectionTuneOk{ChannelMax: 1, FrameMax: 128 << 10})
	b = wire.AppendMethodFrame(b, 0, &wire.ConnectionOpen{VirtualHost: "/"})
	b = wire.AppendMethodFrame(b, 1, &wire.ChannelOpen{})
	_, err := conn.Write(wire.AppendMethodFrame(b, 1, &wire.BasicConsume{Queue: queue}))
	return err
}

func publish091(_ context.Context, conn net.Conn, topic string, body []byte) error {
	return onChannel(conn, "/", func(ch *amqp.Channel) error {
		return publishConfirmed(ch, topicExchange, topic, 1, func(int) []byte { return body })
	})
}

func transact091(conn net.Conn, topic string, count int) error {
	return onChannel(conn, "/", func(ch *amqp.Channel) error {
		err := ch.Tx()
		for i := 0; i < count && err == nil; i++ {
			err = ch.Publish(topicExchange, topic, false, false, amqp.Publishing{Body: body(i, transactionBody)})
		}
		return err
	})
}

func define091(conn net.Conn, kind objectKind, a *attempts) error {
	c, err := connect091(conn, "/")
	for err == nil && !a.done() {
		var ch *amqp.Channel
		ch, err = c.Channel()
		for err == nil { // a refusal closes the channel
			if kind == bindings {
				err = ch.QueueBind(a.prefix, longKey(a.nextName()), topicExchange, false, nil)
			} else {
				_, err = ch.QueueDeclare(a.nextName(), true, false, false, false, amqp.Table{"note": longArgument})
			}
			if err == nil {
				a.accepted.Add(1)
			}
		}
		err = a.record(err)
	}
	return err
}
