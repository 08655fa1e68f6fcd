//go:build system

package compat

import (
	"context"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/cluster"
)

// waitLimit guards each wait in a test case against a hang.
const waitLimit = 3 * time.Minute

// client holds a test case's two connections: one to the node under test and one to a second node.
type client struct {
	*testing.T
	addr, other string
	node        *cluster.Node
}

func (c *client) dial(addr string) *amqp.Connection {
	c.Helper()
	conn, err := amqp.Dial("amqp://guest:guest@" + addr + "/")
	if err != nil {
		c.Fatalf("connect to %s: %v", addr, err)
	}
	c.Cleanup(func() { conn.Close() })
	return conn
}

func (c *client) on(conn *amqp.Connection) *amqp.Channel {
	c.Helper()
	ch, err := conn.Channel()
	if err != nil {
		c.Fatalf("channel: %v", err)
	}
	return ch
}

// here opens a channel on a new connection to the node under test.
func (c *client) here() *amqp.Channel { c.Helper(); return c.on(c.dial(c.addr)) }

// there opens a channel on a new connection to another node.
func (c *client) there() *amqp.Channel { c.Helper(); return c.on(c.dial(c.other)) }

// must fails the test case if err is not nil.
func (c *client) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func (c *client) confirmed(d *amqp.DeferredConfirmation) {
	c.Helper()
	ctx, cancel := context.WithTimeout(c.Context(), waitLimit)
	defer cancel()
	if ok, err := d.WaitContext(ctx); err != nil || !ok {
		c.Fatalf("publish %d: confirmed %v, %v", d.DeliveryTag, ok, err)
	}
}

// next waits for the next delivery.
func (c *client) next(deliveries <-chan amqp.Delivery) amqp.Delivery {
	c.Helper()
	select {
	case d, ok := <-deliveries:
		if !ok {
			c.Fatal("the consumer was cancelled")
		}
		return d
	case <-time.After(waitLimit):
		c.Fatal("no delivery")
	}
	return amqp.Delivery{}
}

// same fails the test case unless got equals want.
func same[T comparable](c *client, what string, got, want T) {
	c.Helper()
	if got != want {
		c.Errorf("%s: got %v, want %v", what, got, want)
	}
}

// eventually polls until the condition holds. Use it when the protocol has no notification for a change.
func (c *client) eventually(what string, so func() bool) {
	c.Helper()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	end := time.After(waitLimit)
	for !so() {
		select {
		case <-tick.C:
		case <-end:
			c.Fatalf("timed out waiting for: %s", what)
		}
	}
}
