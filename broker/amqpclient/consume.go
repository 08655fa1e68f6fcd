package amqpclient

import (
	"context"
	"fmt"
	"strconv"

	"github.com/warrenmq/warren/broker/wire"
)

// Message holds the content, exchange and routing key of a published message.
type Message struct {
	Exchange   string
	RoutingKey string
	Properties []byte // the flags and the property list, as on the wire
	Body       []byte
}

// Delivery is a message from the server. Its byte slices are not reused, so the caller may keep them.
type Delivery struct {
	Message
	Tag         uint64
	Redelivered bool
}

// deliveryOverhead is the approximate memory use of a delivery, excluding its strings and byte slices.
const deliveryOverhead = 128

// Consumer receives the deliveries of one basic.consume.
//
// The goroutine that takes the deliveries must not wait for a reply or a confirm, or it can deadlock. The connection stops reading from the
// socket while backlogBytesMax bytes of deliveries wait to be taken, so the reply or confirm might never arrive.
type Consumer struct {
	*Inbox[Delivery]
	ch    *Channel
	tag   string
	noAck bool
}

// Consume starts a consumer. It generates a tag if m has none, and ignores m.NoWait.
func (ch *Channel) Consume(ctx context.Context, m wire.BasicConsume) (*Consumer, error) {
	ch.mu.Lock()
	if m.ConsumerTag == "" {
		ch.lastTag++
		m.ConsumerTag = "warren-" + strconv.Itoa(ch.lastTag)
	}
	ch.mu.Unlock()
	return ch.consume(ctx, m)
}

// ConsumeWithServerTag is like Consume, but the server generates the tag.
func (ch *Channel) ConsumeWithServerTag(ctx context.Context, m wire.BasicConsume) (*Consumer, error) {
	m.ConsumerTag = ""
	return ch.consume(ctx, m)
}

func (ch *Channel) consume(ctx context.Context, m wire.BasicConsume) (*Consumer, error) {
	ch.mu.Lock()
	m.NoWait = false
	m.ConsumerTag = m.ConsumerTag[:min(len(m.ConsumerTag), shortStringMax)] // truncate the tag as the encoder would
	if ch.consumers[m.ConsumerTag] != nil {
		ch.mu.Unlock()
		return nil, fmt.Errorf("consumer tag %q is in use on this channel", m.ConsumerTag)
	}
	k := &Consumer{Inbox: newInbox[Delivery](ch.conn), ch: ch, tag: m.ConsumerTag, noAck: m.NoAck}
	ch.consumers[k.tag] = k
	ch.mu.Unlock()
	if _, err := Call[*wire.BasicConsumeOk](ctx, ch, &m); err != nil {
		k.discard()
		return nil, err
	}
	return k, nil
}

// adoptTag gives the server-generated tag to the consumer that was started without one. It runs before the first delivery is read.
func (ch *Channel) adoptTag(tag string) {
	if k := ch.consumers[""]; k != nil && ch.consumers[tag] == nil {
		delete(ch.consumers, "")
		k.tag, ch.consumers[tag] = tag, k
	}
}

// Tag returns the consumer tag.
func (k *Consumer) Tag() string { return k.tag }

// Cancel sends basic.cancel without waiting for a reply. The consumer still receives the deliveries in flight, then ErrCanceled.
func (k *Consumer) Cancel() error {
	defer k.ch.conn.StartFlush()
	return k.ch.Send(&wire.BasicCancel{ConsumerTag: k.tag})
}

func (ch *Channel) deliver(tag string, d Delivery) error {
	k := ch.consumers[tag]
	switch {
	case ch.conn.closing.Load():
	case k != nil:
		k.put(d, deliveryOverhead+len(d.Exchange)+len(d.RoutingKey)+len(d.Properties)+len(d.Body))
	default:
		// The consumer is canceled, so requeue the delivery. If the client only dropped it, a later basic.ack with the multiple flag would
		// acknowledge a message that was never processed.
		defer ch.conn.StartFlush()
		return ch.sendLocked(&wire.BasicReject{DeliveryTag: d.Tag, Requeue: true})
	}
	return nil
}

func (ch *Channel) endConsumer(tag string, reason error) {
	if k := ch.consumers[tag]; k != nil {
		delete(ch.consumers, tag)
		k.end(reason)
	}
}

// Get fetches one message. ok is false if the queue is empty.
func (ch *Channel) Get(ctx context.Context, queue string, noAck bool) (d Delivery, ok bool, err error) {
	r, err := ch.call(ctx, &wire.BasicGet{Queue: queue, NoAck: noAck})
	if err != nil {
		return d, false, err
	}
	switch m := r.method.(type) {
	case *wire.BasicGetEmpty:
		return d, false, nil
	case *wire.BasicGetOk:
		r.content.Exchange, r.content.RoutingKey = m.Exchange, m.RoutingKey
		return Delivery{Message: r.content, Tag: m.DeliveryTag, Redelivered: m.Redelivered}, true, nil
	}
	return d, false, protocolError("%s in reply to basic.get", r.method.Name())
}

// Ack buffers a basic.ack. It never blocks.
func (ch *Channel) Ack(tag uint64, multiple bool) error {
	return ch.Send(&wire.BasicAck{DeliveryTag: tag, Multiple: multiple})
}

// Nack buffers a basic.nack. It never blocks.
func (ch *Channel) Nack(tag uint64, multiple, requeue bool) error {
	return ch.Send(&wire.BasicNack{DeliveryTag: tag, Multiple: multiple, Requeue: requeue})
}
