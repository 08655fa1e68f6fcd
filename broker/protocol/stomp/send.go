package stomp

import (
	"context"
	"errors"
	"strings"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/protocol/stomp/frame"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/xmaps"
)

// maxDeclared limits a connection's cache of declared queue names. When the cache is full, it is cleared, so the queues are redeclared on
// their next use.
const maxDeclared = 1024

// destination returns the destination of a SEND or SUBSCRIBE.
func (c *conn) destination(f *frame.Frame) (destination, error) {
	text, ok := f.Header("destination")
	if !ok {
		return destination{}, rejectf("Missing destination", "%q must include a 'destination' header\n", f.Command)
	}
	d, err := parseDestination(c.names.String(text), c.server.cfg.DefaultTopicExchange)
	if err == nil && d.kind == kindTempQueue {
		err = rejectf("Invalid destination", "'%s' is not a valid destination for '%s'\n", text, f.Command)
	}
	return d, err
}

// declare declares a queue with the options in the headers of f.
func (c *conn) declare(ctx context.Context, f *frame.Frame, kind destinationKind, name string) (core.QueueInfo, error) {
	spec, err := parseQueueSpec(f, kind)
	if err != nil {
		return core.QueueInfo{}, err
	}
	spec.Name, spec.SkipCounts = name, true
	return c.session.DeclareQueue(ctx, spec)
}

// declareOnce declares the queue of a /queue destination. If this connection has done so before, it does nothing and returns true.
func (c *conn) declareOnce(ctx context.Context, f *frame.Frame, d destination) (remembered bool, err error) {
	if d.kind != kindQueue {
		return false, nil
	}
	if _, ok := c.declared[d.key]; ok {
		return true, nil
	}
	if _, err := c.declare(ctx, f, d.kind, d.key); err != nil {
		return false, err
	}
	c.rememberDeclared(d.key)
	return false, nil
}

func (c *conn) send(ctx context.Context, f *frame.Frame) error {
	if _, ok := f.Header("message-id"); ok {
		return rejectf("Invalid header", "'message-id' is not allowed on 'SEND'.\n")
	}
	d, err := c.destination(f)
	if err != nil {
		return err
	}
	tx, err := c.transactionOf(f)
	if err != nil {
		return err
	}
	if d.key == core.ExtendTimeout && d.exchange == "" {
		return c.extend(f)
	}
	receiptID, hasReceipt := f.Header("receipt")
	p := &c.publication
	defer func() { p.Message.Body = nil }() // Body points into the read buffer; clear it so that the buffer can be freed once the reader replaces it
	if err := c.prepare(ctx, f, d, hasReceipt || tx != nil); err != nil {
		return err
	}
	if err := c.route(ctx, f, d); err != nil {
		return err
	}
	c.warnOfForeignHeaders(f)
	c.warnOfInvalidPersistent(f)
	if tx != nil {
		return tx.addSend(p, receiptID, hasReceipt)
	}
	var tag uint64
	if hasReceipt {
		c.confirms.Store(true)
		tag = c.receipts.add(receiptID, false)
	}
	if err = c.session.Publish(ctx, p, tag); err != nil && hasReceipt {
		c.receipts.Confirmed([]uint64{tag}, err) // fail the receipt here, because the core never calls Confirmed when Publish returns an error
	}
	return err
}

// prepare converts a SEND frame to the broker's message format and stores the result in c.publication.
func (c *conn) prepare(ctx context.Context, f *frame.Frame, d destination, reliable bool) error {
	replyTo, err := c.tempQueue(ctx, f)
	if err != nil {
		return err
	}
	if c.properties, err = appendProperties(c.properties[:0], f, replyTo); err != nil {
		return err
	}
	p := &c.publication
	p.Message = queue.Message{Exchange: d.exchange, RoutingKey: d.key, Properties: c.properties, Body: f.Body}
	p.Reliable, p.Broadcast = reliable, d.kind == kindTopic
	p.View, err = message.Parse(c.properties)
	return err
}

// route routes c.publication. If the queue of a /queue destination has been deleted, route declares it again, because messages sent to a
// missing queue would be confirmed but dropped.
func (c *conn) route(ctx context.Context, f *frame.Frame, d destination) error {
	for {
		remembered, err := c.declareOnce(ctx, f, d)
		if err == nil {
			err = c.session.Route(ctx, &c.publication)
		}
		if errors.Is(err, core.ErrNoLease) {
			return refusedPublish(err)
		}
		if err != nil || !remembered || !c.publication.Route.Unroutable() {
			return err
		}
		delete(c.declared, d.key)
	}
}

// refusedPublish returns the error for a refused SEND. It is the equivalent of AMQP's basic.nack.
func refusedPublish(cause error) *protocolError {
	e := errorf("Message refused", "The message was not confirmed: a destination queue is full or unavailable. Reconnect and send it again.\n")
	e.cause, e.blameless = cause, true
	return e
}

// tempQueue resolves a reply-to header of the form /temp-queue/T to a queue name. It returns "" for any other form. On first use, it
// creates the queue and starts consuming from it.
func (c *conn) tempQueue(ctx context.Context, f *frame.Frame) (string, error) {
	value, _ := f.Header("reply-to")
	if len(value) < len(tempQueuePrefix) || string(value[:len(tempQueuePrefix)]) != tempQueuePrefix {
		return "", nil
	}
	d, err := parseDestination(c.names.String(value), "")
	if err != nil {
		return "", err
	}
	if name, ok := c.tempQueues[d.key]; ok {
		return name, nil
	}
	if err := c.checkSubscriptionCount(); err != nil {
		return "", err
	}
	q, err := c.session.DeclareQueue(ctx, core.QueueSpec{Exclusive: true, AutoDelete: true})
	if err != nil {
		return "", err
	}
	s := &subscription{c: c, name: idName(tempQueuePrefix + d.key), randomQueue: true}
	if err := c.consume(ctx, s, q.Name, core.ConsumeOptions{NoAck: true}); err != nil {
		return "", err
	}
	s.consumer.Start()
	xmaps.Put(&c.tempQueues, strings.Clone(d.key), q.Name)
	return q.Name, nil
}
