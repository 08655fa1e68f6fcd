package overload

import (
	"context"
	"net"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/stompclient"
)

var stomp = protocol{
	name: "stomp", address: func(n *cluster.Node) string { return n.STOMP }, createQueue: createPlainQueue,
	subscribe: subscribeSTOMP, publish: publishSTOMP, transact: transactSTOMP, define: defineSTOMP,
}

// sendSTOMP logs in and sends one frame.
func sendSTOMP(conn net.Conn, command string, body []byte, headers ...string) (*stompclient.Client, error) {
	c := stompclient.New(conn)
	if _, err := c.Connect(); err != nil {
		return nil, err
	}
	return c, c.Send(command, body, headers...)
}

// requestSTOMP is like sendSTOMP, but waits for a receipt.
func requestSTOMP(conn net.Conn, command string, body []byte, headers ...string) error {
	c, err := sendSTOMP(conn, command, body, append(headers, "receipt:1")...)
	if err == nil {
		_, err = c.Expect("RECEIPT")
	}
	return err
}

func subscribeSTOMP(conn net.Conn, queue string) error {
	_, err := sendSTOMP(conn, "SUBSCRIBE", nil, "id:1", "destination:/amq/queue/"+queue, "ack:client-individual")
	return err
}

func publishSTOMP(_ context.Context, conn net.Conn, topic string, body []byte) error {
	return requestSTOMP(conn, "SEND", body, "destination:/topic/"+topic, "persistent:true")
}

func transactSTOMP(conn net.Conn, topic string, count int) error {
	c, err := sendSTOMP(conn, "BEGIN", nil, "transaction:1")
	for i := 0; i < count && err == nil; i++ {
		err = c.Send("SEND", body(i, transactionBody), "destination:/topic/"+topic, "transaction:1")
	}
	return err
}

func defineSTOMP(conn net.Conn, _ objectKind, a *attempts) error {
	c := stompclient.New(conn)
	_, err := c.Connect()
	for _, name := range subscriptionNames(a.nextName()) {
		if err == nil {
			err = c.Send("SUBSCRIBE", nil, "id:"+name, "destination:/topic/"+longKey(name), "durable:true", "auto-delete:false", "receipt:1")
		}
		if err == nil {
			_, err = c.Expect("RECEIPT")
		}
	}
	return a.record(err)
}
