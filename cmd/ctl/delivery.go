package ctl

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// checkQueueTTL is when the test queue expires if check_delivery fails to delete it.
const checkQueueTTL = 10 * time.Minute

// deliveryCommand is the one that comes to the broker as applications do.
func deliveryCommand() *command {
	return &command{
		use: "check_delivery <amqp address>", minArgs: 1, maxArgs: 1, section: healthChecks, tools: 0, defaultTimeout: 30, offline: true,
		short: "Checks end-to-end delivery by publishing and consuming a test message over AMQP",
		long: "The address is an AMQP URI, such as amqp://host:5672, amqps://host:5671 or amqp://user:password@host/vhost. " +
			"The command declares a temporary quorum queue, publishes a message with publisher confirms, consumes and acknowledges the message, and deletes the queue.",
		run: func(c *call, args []string) error { return c.checkDelivery(args[0]) },
	}
}

func (c *call) checkDelivery(address string) error {
	uri, err := amqp.ParseURI(address)
	if err != nil {
		return misuse(err.Error())
	}
	at := net.JoinHostPort(uri.Host, strconv.Itoa(uri.Port))
	if c.dryRun {
		_, err := fmt.Fprintf(c.Err, "Dry run: would publish and consume a test message at %s\n", at)
		return err
	}
	c.banner("Publishing and consuming a test message at %s ...", at)
	took, err := c.sendAndGet(address)
	refusal, refused := errors.AsType[*amqp.Error](err)
	switch {
	case err == nil:
		ms := took.Milliseconds()
		return c.passed(fmt.Sprintf("Test message delivered through %s in %d ms", at, ms), map[string]any{"address": at, "milliseconds": ms})
	case c.ctx.Err() != nil: // which closed the connection
		return c.ctx.Err()
	case refused && refusal.Code == amqp.AccessRefused:
		return &failure{code: exitNoPerm, text: refusal.Reason}
	}
	return c.failed(fmt.Sprintf("Delivery check failed at %s: %v", at, err), map[string]any{"address": at})
}

// dial connects as the user of the options, if there is one, else of the address. The connection ends with the command's time.
func (c *call) dial(address string) (*amqp.Connection, error) {
	secure, err := c.tls()
	if err != nil {
		return nil, err
	}
	cfg := amqp.Config{TLSClientConfig: secure, Dial: func(network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(c.ctx, network, address)
		if err == nil {
			context.AfterFunc(c.ctx, func() { conn.Close() })
		}
		return conn, err
	}}
	if c.changed("vhost") {
		cfg.Vhost = c.vhost
	}
	if c.username != "" {
		password, err := c.userPassword()
		if err != nil {
			return nil, err
		}
		cfg.SASL = []amqp.Authentication{&amqp.PlainAuth{Username: c.username, Password: password}}
	}
	return amqp.DialConfig(address, cfg)
}

// sendAndGet says how long a message was under way, from the publisher to the consumer.
func (c *call) sendAndGet(address string) (time.Duration, error) {
	conn, err := c.dial(address)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err != nil {
		return 0, fmt.Errorf("open a channel: %w", err)
	}
	text := rand.Text()
	queue := "warren-check-" + text
	args := amqp.Table{amqp.QueueTypeArg: amqp.QueueTypeQuorum, amqp.QueueTTLArg: checkQueueTTL.Milliseconds()}
	if _, err := ch.QueueDeclare(queue, true, false, false, false, args); err != nil {
		return 0, fmt.Errorf("declare a queue: %w", err)
	}
	deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
	if err == nil {
		err = ch.Confirm(false)
	}
	if err != nil {
		return 0, fmt.Errorf("consume: %w", err)
	}
	begin := time.Now()
	confirm, err := ch.PublishWithDeferredConfirm("", queue, true, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte(text)})
	if err != nil {
		return 0, fmt.Errorf("publish: %w", err)
	}
	if confirmed, err := confirm.WaitContext(c.ctx); err != nil || !confirmed {
		return 0, errors.Join(errors.New("the message was not confirmed"), err)
	}
	delivery, came := <-deliveries
	took := time.Since(begin)
	if !came || string(delivery.Body) != text {
		return 0, fmt.Errorf("the consumer did not receive the test message (received %q)", delivery.Body)
	}
	if err := delivery.Ack(false); err != nil {
		return 0, fmt.Errorf("acknowledge: %w", err)
	}
	if _, err := ch.QueueDelete(queue, false, false, false); err != nil {
		return 0, fmt.Errorf("delete the queue: %w", err)
	}
	return took, nil
}
