//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"

	amqp10 "github.com/Azure/go-amqp"
)

// amqp10Client is an Azure/go-amqp connection with one session. Each transfer and each disposition is a separate socket write.
type amqp10Client struct {
	conn    *amqp10.Conn
	session *amqp10.Session
	reader  reader
}

func dialAMQP10(addr string) (*amqp10Client, error) {
	ctx, cancel := context.WithTimeout(context.Background(), overheadLimit)
	defer cancel()
	conn, err := amqp10.Dial(ctx, "amqp://"+addr, &amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain("guest", "guest")})
	if err != nil {
		return nil, fmt.Errorf("connect to %s with AMQP 1.0: %w", addr, err)
	}
	session, err := conn.NewSession(ctx, nil)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("begin a session on %s: %w", addr, err), conn.Close())
	}
	return &amqp10Client{conn: conn, session: session}, nil
}

func (c *amqp10Client) Consume(ctx context.Context, t Topology, queue int, delivered func(error)) error {
	r, err := c.session.NewReceiver(ctx, t.address(queue), &amqp10.ReceiverOptions{Credit: Prefetch})
	if err != nil {
		return fmt.Errorf("attach to %s: %w", t.address(queue), err)
	}
	var received sequence
	c.reader.start(delivered, func() (bool, error) {
		m, err := r.Receive(ctx, nil)
		if err != nil {
			return false, err
		}
		return true, errors.Join(received.check(m.GetData()), r.AcceptMessage(ctx, m))
	})
	return nil
}

// Publisher publishes only to the topology's first queue and ignores routing keys, because an AMQP 1.0 link has only one target.
func (c *amqp10Client) Publisher(t Topology, window int, confirmed func(error)) (PublishFunc, error) {
	ctx := context.Background() // no cancellation needed: closing the connection ends every call
	sender, err := c.session.NewSender(ctx, t.address(0), nil)
	if err != nil {
		return nil, fmt.Errorf("attach to %s: %w", t.address(0), err)
	}
	receipts := make(chan amqp10.SendReceipt, window)
	c.reader.start(confirmed, func() (bool, error) {
		select {
		case receipt := <-receipts:
			state, err := receipt.Wait(ctx)
			if _, accepted := state.(*amqp10.StateAccepted); err == nil && !accepted {
				err = fmt.Errorf("the broker settled a message as %v", state)
			}
			return true, err
		case <-c.conn.Done():
			return false, errors.Join(errors.New("the connection is closed"), c.conn.Err())
		}
	})
	var sent sequence
	header := &amqp10.MessageHeader{Durable: true, Priority: 4} // 4 is the default priority, so the client omits it on the wire
	return func(_ string, body []byte) error {
		receipt, err := sender.SendWithReceipt(ctx, &amqp10.Message{Header: header, Data: [][]byte{sent.stamp(body)}}, nil)
		if err == nil {
			receipts <- receipt
		}
		return err
	}, nil
}

func (c *amqp10Client) Close() error { return c.reader.stop(c.conn) }
