//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/warrenmq/warren/test/stompclient"
)

// stompClient is a STOMP 1.2 connection. Each frame is a separate socket write.
type stompClient struct {
	*stompclient.Client
	reader reader
}

func dialSTOMP(addr string) (*stompClient, error) {
	c, err := stompclient.Dial(addr, overheadLimit, "login:guest", "passcode:guest")
	if err != nil {
		return nil, fmt.Errorf("connect to %s with STOMP: %w", addr, err)
	}
	return &stompClient{Client: c}, nil
}

func (c *stompClient) Consume(_ context.Context, t Topology, queue int, delivered func(error)) error {
	destination := t.address(queue)
	err := c.Send("SUBSCRIBE", nil, "id:1", "destination:"+destination, "ack:client-individual", "prefetch-count:"+strconv.Itoa(Prefetch), "receipt:1")
	if err == nil {
		_, err = c.Expect("RECEIPT")
	}
	if err != nil {
		return fmt.Errorf("subscribe to %s: %w", destination, err)
	}
	var received sequence
	c.reader.start(delivered, func() (bool, error) {
		f, err := c.Expect("MESSAGE")
		if err != nil {
			return false, err
		}
		return true, errors.Join(received.check(f.Body), c.Send("ACK", nil, "id:"+f.Header("ack")))
	})
	return nil
}

func (c *stompClient) Publisher(_ Topology, _ int, confirmed func(error)) (PublishFunc, error) {
	c.reader.start(confirmed, func() (bool, error) {
		_, err := c.Expect("RECEIPT")
		return true, err
	})
	var sent sequence
	return func(destination string, body []byte) error {
		body = sent.stamp(body)
		return c.Send("SEND", body, "destination:"+destination, "persistent:true", "receipt:"+strconv.FormatUint(sent.count, 10))
	}, nil
}

func (c *stompClient) Close() error { return c.reader.stop(c.Conn) }
