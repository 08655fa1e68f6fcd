//go:build system

package compat

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/internal/httpcall"
)

// publish sends one message. It fails the test if the message is not confirmed.
func (c *client) publish(exchange, key string, p amqp.Publishing) {
	c.Helper()
	same(c, "confirmed", c.tried(exchange, key, p), true)
}

// tried publishes one message and reports whether the broker acked it.
func (c *client) tried(exchange, key string, p amqp.Publishing) bool {
	c.Helper()
	ch := c.here()
	c.must(ch.Confirm(false))
	d, err := ch.PublishWithDeferredConfirm(exchange, key, false, false, p)
	c.must(err)
	ctx, cancel := context.WithTimeout(c.Context(), waitLimit)
	defer cancel()
	ok, err := d.WaitContext(ctx)
	c.must(err)
	return ok
}

func (c *client) consume(ch *amqp.Channel, q string, prefetch int) <-chan amqp.Delivery {
	c.Helper()
	c.must(ch.Qos(prefetch, 0, false))
	ds, err := ch.Consume(q, "", false, false, false, false, nil)
	c.must(err)
	return ds
}

// pending returns the number of messages left in a queue, according to the queue listing.
func (c *client) pending(q string) int {
	c.Helper()
	_, body := c.request(http.MethodGet, "/api/queues/%2F/"+q, nil)
	var listed struct {
		DeadLetters int `json:"messages_dlx"`
	}
	c.must(json.Unmarshal(body, &listed))
	return listed.DeadLetters
}

// api sends a management API request and returns the status and any error message.
func (c *client) api(method, path string, body any) string {
	c.Helper()
	status, answer := c.request(method, path, body)
	if status < 400 {
		return fmt.Sprint(status)
	}
	var told struct{ Error, Reason string }
	c.must(json.Unmarshal(answer, &told))
	return fmt.Sprint(status, " ", told.Error, " ", told.Reason)
}

func (c *client) request(method, path string, body any) (status int, answer []byte) {
	c.Helper()
	control := c.node.Control()
	control.Timeout = waitLimit
	var in bytes.Buffer
	if body != nil {
		c.must(json.NewEncoder(&in).Encode(body))
	}
	status, answer, err := httpcall.Do(c.Context(), control, method, "http://guest:guest@warren"+path, in.String())
	c.must(err)
	return status, answer
}
