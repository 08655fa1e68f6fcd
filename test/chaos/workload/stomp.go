package workload

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/stompclient"
)

const (
	// stompWindow limits the messages that wait for a receipt.
	stompWindow = 64
	// stompMaxMessages is the maximum number of messages that a consumer reads per connection.
	stompMaxMessages = 100
)

// stompFlow is a durable queue with one STOMP publisher and one STOMP consumer.
type stompFlow struct {
	name                string // name of both the queue and the publisher
	topic               bool   // the queue is a durable topic subscription
	ack                 string
	publisher, consumer int // node numbers; the queue is declared through the consumer's node
}

var stompFlows = []stompFlow{
	{name: "stomp-cumulative", ack: "client", publisher: 1, consumer: 2},
	{name: "stomp-individual", ack: "client-individual", publisher: 2, consumer: 3},
	{name: "stomp-topic", topic: true, ack: "client-individual", publisher: 3, consumer: 1},
}

func (f stompFlow) destination() string {
	if f.topic {
		return "destination:/topic/" + f.name
	}
	return "destination:/queue/" + f.name
}

func (c *Clients) declareSTOMP(ctx context.Context) error {
	for _, f := range stompFlows {
		conn, err := c.subscribeSTOMP(ctx, f, f.consumer)
		if err == nil {
			_, err = conn.Expect("RECEIPT")
			conn.Close()
		}
		if err != nil {
			return fmt.Errorf("subscribe to %s with STOMP: %w", f.name, err)
		}
		c.rec.Record(history.Event{Type: history.Declare, Queue: f.name, Rules: &history.Rules{Ordered: true}})
		c.rec.Record(history.Event{Type: history.Publisher, Client: f.name, Node: f.publisher})
	}
	return nil
}

// dialSTOMP logs in. The connection has a deadline of requestLimit.
func (c *Clients) dialSTOMP(ctx context.Context, node int) (*stompclient.Client, error) {
	socket, err := c.dialSocket(ctx, node, STOMPPort)
	if err != nil {
		return nil, err
	}
	conn := stompclient.New(socket)
	if _, err := conn.Connect("login:guest", "passcode:guest"); err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

func (c *Clients) subscribeSTOMP(ctx context.Context, f stompFlow, node int) (*stompclient.Client, error) {
	conn, err := c.dialSTOMP(ctx, node)
	if err != nil {
		return nil, err
	}
	headers := []string{f.destination(), "id:1", "ack:" + f.ack, "prefetch-count:" + strconv.Itoa(prefetch), "receipt:subscribed"}
	if f.topic {
		headers = append(headers, "durable:true", "auto-delete:false", "x-queue-name:"+f.name)
	}
	if err := conn.Send("SUBSCRIBE", nil, headers...); err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

// publishSTOMP always publishes through the same node, and never resends a message.
func (c *Clients) publishSTOMP(ctx context.Context, f stompFlow) {
	seq := 0
	for c.pace(ctx, retryDelay) {
		conn, err := c.dialSTOMP(ctx, f.publisher)
		if err != nil {
			continue
		}
		waiting, ended := make(chan int, stompWindow), make(chan struct{})
		var receipts sync.WaitGroup
		receipts.Go(func() { c.awaitReceipts(conn, f, waiting, ended) })
		err = conn.Conn.SetDeadline(time.Time{})
		for err == nil && c.pace(ctx, measuredPeriod) && !isClosed(ended) {
			if len(waiting) == cap(waiting) {
				_, err = conn.Conn.Write([]byte("\n")) // the window is full, so send a heartbeat instead; a node that restarted after a power loss responds with a TCP reset
				continue
			}
			seq++
			c.rec.Record(history.Event{Type: history.Publish, Client: f.name, Seq: seq, Node: f.publisher, Queues: []string{f.name}})
			waiting <- seq
			err = conn.Send("SEND", body(f.name, seq), f.destination(), "receipt:"+strconv.Itoa(seq))
		}
		close(waiting)
		receipts.Wait()
		conn.Close()
	}
}

// awaitReceipts records the outcome of each waiting message. If the connection fails, it closes the `ended` channel.
func (c *Clients) awaitReceipts(conn *stompclient.Client, f stompFlow, waiting <-chan int, ended chan<- struct{}) {
	var err error
	for seq := range waiting {
		if err == nil {
			var receipt stompclient.Frame
			if receipt, err = conn.Expect("RECEIPT"); err == nil && receipt.Header("receipt-id") != strconv.Itoa(seq) {
				err = fmt.Errorf("receipt %s in place of %d", receipt.Header("receipt-id"), seq)
				c.rec.Record(history.Event{Type: history.BadPacket, Client: f.name, Node: f.publisher, Detail: err.Error()})
			}
			if err != nil {
				close(ended)
			}
		}
		e := history.Event{Type: history.Confirm, Client: f.name, Seq: seq}
		if err != nil {
			e.Type, e.Detail = history.Unconfirmed, err.Error()
		}
		c.rec.Record(e)
	}
}

// consumeSTOMP consumes from f's queue. Whenever its connection ends, it reconnects to another node.
func (c *Clients) consumeSTOMP(ctx context.Context, f stompFlow) {
	rng := c.random(f.name)
	for node := f.consumer; sleep(ctx, retryDelay); node = c.after(node, 1+rng.IntN(len(c.hosts)-1)) {
		conn, err := c.subscribeSTOMP(ctx, f, node)
		if err == nil {
			err = c.receiveSTOMP(conn, f, node, 1+rng.IntN(stompMaxMessages))
			conn.Close()
		}
		c.rec.Record(history.Event{Type: history.Note, Queue: f.name, Node: node, Detail: err.Error()})
	}
}

// receiveSTOMP reads count messages, and leaves the last one unacknowledged.
func (c *Clients) receiveSTOMP(conn *stompclient.Client, f stompFlow, node, count int) error {
	subscription := int(c.subscriptions.Add(1))
	for {
		frame, err := conn.Read()
		switch {
		case err != nil:
			return err
		case frame.Command == "RECEIPT":
			continue
		case frame.Command != "MESSAGE":
			return frame
		}
		e := history.Event{Type: history.Deliver, Queue: f.name, Node: node, Subscription: subscription, Redelivered: frame.Header("redelivered") == "true"}
		c.recordMessage(e, frame.Body)
		if count--; count == 0 {
			return errDropped
		}
		err = conn.Conn.SetDeadline(time.Now().Add(requestLimit))
		if f.ack != "client" || !conn.Buffered() {
			err = errors.Join(err, conn.Send("ACK", nil, "id:"+frame.Header("ack")))
		}
		if err != nil {
			return err
		}
	}
}
