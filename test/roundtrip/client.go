package roundtrip

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"slices"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/internal/httpcall"
)

// patience limits the lifetime of every connection. A missing response then fails the test instead of hanging it.
const patience = 3 * time.Minute

// Broker identifies a virtual host on one node. The user "guest" must be an administrator.
type Broker struct {
	VHost            string // must be URL-safe
	AMQP, MQTT, HTTP string // host:port
	Dial             func(ctx context.Context, address string) (net.Conn, error)
	// Quiet is how long the queues' message counts must stay unchanged before the test assumes that no message is in transit.
	Quiet time.Duration
}

// client holds the connections to a broker. Its methods fail the test on an error.
type client struct {
	Broker
	t       testing.TB
	ch      *amqp.Channel
	session *amqp10.Session
	sender  *amqp10.Sender
	opened  []io.Closer
}

func (c *client) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatalf("virtual host %s at %s: %v", c.VHost, c.AMQP, err)
	}
}

func (c *client) dial(address string) net.Conn {
	socket, err := c.Dial(c.t.Context(), address)
	c.check(err)
	timeout := time.AfterFunc(patience, func() { socket.Close() })
	c.t.Cleanup(func() { timeout.Stop() })
	c.opened = append(c.opened, socket)
	return socket
}

func (c *client) connect() {
	conn, err := amqp.Open(c.dial(c.AMQP), amqp.Config{Vhost: c.VHost, Locale: "en_US", SASL: []amqp.Authentication{&amqp.PlainAuth{Username: "guest", Password: "guest"}}})
	c.check(err)
	c.opened = append(c.opened, conn)
	c.ch, err = conn.Channel()
	c.check(err)
	c.check(c.ch.Confirm(false))

	conn10, err := amqp10.NewConn(c.t.Context(), c.dial(c.AMQP), &amqp10.ConnOptions{HostName: "vhost:" + c.VHost, SASLType: amqp10.SASLTypePlain("guest", "guest")})
	c.check(err)
	c.opened = append(c.opened, conn10)
	c.session, err = conn10.NewSession(c.t.Context(), nil)
	c.check(err)
}

func (c *client) close() {
	for _, conn := range slices.Backward(c.opened) {
		conn.Close() // fails only if conn is already closed
	}
	c.opened = nil
}

type object = map[string]any

// request calls the HTTP API. If result is not nil, it receives the decoded response.
func (c *client) request(method, path string, body object, result any) {
	c.t.Helper()
	var encoded bytes.Buffer
	if body != nil {
		c.check(json.NewEncoder(&encoded).Encode(body))
	}
	transport := &http.Transport{DisableKeepAlives: true, DisableCompression: true,
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return c.Dial(ctx, address) }}
	api := &http.Client{Transport: transport, Timeout: patience}
	c.check(httpcall.JSON(c.t.Context(), api, method, "http://guest:guest@"+c.HTTP+"/api/"+path, encoded.String(), result))
}

// publish sends the messages in order and waits for their outcomes. A full queue may reject some messages. The due times of scheduled
// messages are relative to `began`.
func (c *client) publish(began time.Time, messages ...message) {
	var pending []*amqp.DeferredConfirmation
	await := func() {
		for _, confirm := range pending {
			confirm.Wait()
		}
	}
	for _, m := range messages {
		if m.over10 {
			await()
			c.publish10(m.as10(began))
			continue
		}
		confirm, err := c.ch.PublishWithDeferredConfirm(m.exchange, m.key, false, false, m.as091(began))
		c.check(err)
		pending = append(pending, confirm)
	}
	await()
}

func (c *client) publish10(m *amqp10.Message) {
	var err error
	if c.sender == nil {
		c.sender, err = c.session.NewSender(c.t.Context(), "", nil)
		c.check(err)
	}
	receipt, err := c.sender.SendWithReceipt(c.t.Context(), m, nil)
	c.check(err)
	_, err = receipt.Wait(c.t.Context())
	c.check(err)
}

func (c *client) ready(queue string) int {
	q, err := c.ch.QueueDeclarePassive(queue, true, false, false, false, nil)
	c.check(err)
	return q.Messages
}

// awaitDeadLetters waits until expiry and dead-lettering have finished in every queue of a dead-letter chain.
func (c *client) awaitDeadLetters(path []queue) {
	if len(path) == 1 && !path[0].expiresAtOnce() {
		return
	}
	for previous := []int(nil); ; time.Sleep(c.Quiet) {
		counts, expiring := make([]int, len(path)), false
		for i, q := range path {
			counts[i] = c.ready(q.Name)
			expiring = expiring || (q.expiresAtOnce() && counts[i] > 0)
		}
		if !expiring && slices.Equal(counts, previous) {
			return
		}
		previous = counts
	}
}
