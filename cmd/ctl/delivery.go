package ctl

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/errcode"
)

// checkQueueTTL is the expiry time of check_delivery's test queue, in case the command fails to delete it.
const checkQueueTTL = 10 * time.Minute

// deliveryCommand returns the check_delivery command, which connects over AMQP like an application.
func deliveryCommand() *command {
	return &command{
		use: "check_delivery <amqp address>", minArgs: 1, maxArgs: 1, section: healthChecks, tools: 0, defaultTimeout: 30, offline: true,
		short: "Checks end-to-end delivery by publishing and consuming a test message over AMQP",
		long: "The address is an AMQP URI, such as amqp://host:5672, amqps://host:5671 or amqp://user:password@host/vhost. " +
			"The command declares a temporary quorum queue, publishes a message with publisher confirms, " +
			"consumes and acknowledges the message, and deletes the queue.",
		run: func(c *call, args []string) error { return checkDelivery(c, args[0]) },
	}
}

func checkDelivery(c *call, address string) error {
	uri, err := deliveryURI(c, address)
	if err != nil {
		return misuse(err.Error())
	}
	at := uri.Address()
	if c.dryRun {
		_, err := fmt.Fprintf(c.out.stderr, "Dry run: would publish and consume a test message at %s\nDry run: not checked: whether that works\n", at)
		return err
	}
	c.out.banner("Publishing and consuming a test message at %s ...", at)
	took, err := roundTrip(c, uri)
	refusal, refused := errors.AsType[*amqpclient.Error](err)
	switch {
	case err == nil:
		ms := took.Milliseconds()
		return c.out.passed(fmt.Sprintf("Test message delivered through %s in %d ms", at, ms), map[string]any{"address": at, "milliseconds": ms})
	case c.ctx.Err() != nil:
		return c.ctx.Err()
	case refused && (refusal.Code == wire.AccessRefused || refusal.Code == wire.NotAllowed):
		return &failure{code: exitNoPerm, text: refusal.Text, reason: errcode.Received("", refusal.Text)}
	}
	return c.out.failed(fmt.Sprintf("Delivery check failed at %s: %v", at, err), map[string]any{"address": at})
}

// deliveryURI parses an AMQP URI and prints its warnings. An application's own URI must work here, so the TLS flags replace the URI's TLS
// parameters, and parameters meant for other client libraries cause only a warning.
func deliveryURI(c *call, address string) (amqpclient.URI, error) {
	uri, err := amqpclient.ParseClientURI(address, "localhost", c.ca != "" || c.cert != "" || c.insecure)
	if err != nil {
		uri, err = amqpclient.ParseClientURI(address, "localhost", true)
	}
	for _, warning := range uri.Warnings() {
		fmt.Fprintf(c.out.stderr, "Warning: %s\n", warning)
	}
	return uri, err
}

// dialForCheck connects to the broker. The flags override the URI's user and virtual host.
func dialForCheck(c *call, uri amqpclient.URI) (*amqpclient.Conn, error) {
	secure, err := c.tls()
	if err != nil {
		return nil, err
	}
	if c.changed("vhost") {
		uri = uri.WithVHost(c.vhost)
	}
	if c.username != "" {
		password, err := c.userPassword()
		if err != nil {
			return nil, err
		}
		uri = uri.WithCredentials(c.username, password)
	}
	return amqpclient.Dial(c.ctx, uri, amqpclient.Config{Name: "warrenctl check_delivery", TLS: secure})
}

// roundTrip publishes a message and returns the time until its delivery.
func roundTrip(c *call, uri amqpclient.URI) (time.Duration, error) {
	conn, err := dialForCheck(c, uri)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	defer context.AfterFunc(c.ctx, conn.Abort)()
	ch, err := conn.Channel(c.ctx)
	if err != nil {
		return 0, err
	}
	text := rand.Text()
	queue := "warren-check-" + text
	args := wire.Table{"x-queue-type": "quorum", "x-expires": checkQueueTTL.Milliseconds()}
	if err := ch.Do(c.ctx, &wire.QueueDeclare{Queue: queue, Durable: true, Arguments: args}); err != nil {
		return 0, err
	}
	consumer, err := ch.Consume(c.ctx, wire.BasicConsume{Queue: queue})
	if err != nil {
		return 0, err
	}
	confirms, err := ch.EnableConfirms(c.ctx)
	if err != nil {
		return 0, err
	}
	persistent, err := wire.Properties{DeliveryMode: 2}.Append(nil)
	if err != nil {
		return 0, err
	}
	begin := time.Now()
	if _, err := ch.Publish(c.ctx, amqpclient.Message{RoutingKey: queue, Properties: persistent, Body: []byte(text)}, true); err != nil {
		return 0, fmt.Errorf("publish: %w", err)
	}
	conn.StartFlush()
	if got, err := confirms.Receive(c.ctx, nil); err != nil || !got[0].Ack || got[0].Returned {
		return 0, errors.Join(errors.New("the message was not confirmed"), err)
	}
	got, err := consumer.Receive(c.ctx, nil)
	took := time.Since(begin)
	if err != nil || string(got[0].Body) != text {
		return 0, errors.Join(errors.New("the consumer did not receive the test message"), err)
	}
	if err := ch.Ack(got[0].Tag, false); err != nil {
		return 0, fmt.Errorf("acknowledge: %w", err)
	}
	return took, ch.Do(c.ctx, &wire.QueueDelete{Queue: queue})
}
