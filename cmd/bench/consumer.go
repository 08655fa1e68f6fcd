package bench

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/warrenmq/warren/broker/wire"
)

// subscriber is a connected consumer of either protocol.
type subscriber struct {
	*link
	start func() // subscribes without waiting; run.subscriptions counts the subscriptions until the broker confirms them
}

// consumer reads AMQP deliveries on one goroutine. After each socket read, it acknowledges the new deliveries in a single write. Only then does
// it count them, so every counted delivery has been acknowledged.
type consumer struct {
	*conn
	queues     []string // indexed by consumer tag
	subscribed int

	acks    []byte // encoded acknowledgements waiting to be written
	lastTag uint64
	unacked int // number of deliveries up to lastTag with no encoded acknowledgement yet
	stamp   [stampBytes]byte

	consumed, recognized, redelivered int64 // message counts since the last flush; a "recognized" message was published by this run
}

func newConsumer(c *conn, queues []string) (*consumer, error) {
	if cfg := &c.run.cfg; !cfg.AutoAck {
		if _, err := call[*wire.BasicQosOk](c, channelID, &wire.BasicQos{PrefetchCount: uint16(cfg.Prefetch)}); err != nil {
			return nil, fmt.Errorf("cannot set the prefetch limit: %w", err)
		}
	}
	k := &consumer{conn: c, queues: queues}
	c.idle = k.flush
	return k, nil
}

func (k *consumer) start() {
	k.run.subscriptions.Add(int64(len(k.queues)))
	_ = k.subscribe() // ignore the error, because the read loop reports a broken connection
}

// subscribe sends basic.consume for the next queue. It leaves the consume-ok to the read loop, because deliveries from earlier
// subscriptions can arrive before that reply.
func (k *consumer) subscribe() error {
	return k.send(channelID, &wire.BasicConsume{Queue: k.queues[k.subscribed], ConsumerTag: strconv.Itoa(k.subscribed), NoAck: k.run.cfg.AutoAck})
}

// handle processes one frame from the broker.
func (k *consumer) handle(f wire.Frame) error {
	if f.Type == wire.FrameMethod && wire.PeekMethod(f.Payload) == wire.KeyBasicDeliver {
		return k.receive(f.Payload)
	}
	method, err := k.parse(f)
	switch m := method.(type) {
	case nil:
		return err
	case *wire.BasicConsumeOk:
		if k.subscribed == len(k.queues) {
			break
		}
		k.subscribed++
		k.run.subscriptions.Add(-1)
		if k.subscribed < len(k.queues) {
			return k.subscribe()
		}
		return nil
	case *wire.BasicCancel:
		if i, err := strconv.Atoi(m.ConsumerTag); err == nil && i >= 0 && i < len(k.queues) {
			return fmt.Errorf("the broker canceled the subscription to queue %q; the queue was deleted or became unavailable", k.queues[i])
		}
	}
	return unexpected(method)
}

func (k *consumer) receive(deliver []byte) error {
	cfg, s := &k.run.cfg, &k.run.stats
	tag, redelivered, ok := parseDeliver(deliver)
	if !ok {
		return errors.New("protocol error: truncated basic.deliver")
	}
	size, err := k.readContent(k.stamp[:])
	if err != nil {
		return err
	}
	skip := !cfg.AutoAck && k.closing.Load()
	if !skip && cfg.Publishers == 0 && cfg.Count > 0 {
		skip = s.claimed.Add(1) > cfg.Count
	}
	if skip {
		return nil // the run is ending or has consumed Config.Count messages; skip the ack, so that the broker requeues this one
	}
	k.consumed++
	if redelivered {
		k.redelivered++
	}
	if id, due := parseStamp(k.stamp[:]); size >= stampBytes && id == k.run.id {
		k.recognized++
		s.observe(&s.endToEndLatency, due, k.readAt)
	}
	if !cfg.AutoAck {
		k.lastTag = tag
		k.unacked++
		if k.unacked == cfg.AckEvery {
			k.appendAck()
		}
	}
	return nil
}

func (k *consumer) appendAck() {
	k.acks = wire.AppendAck(k.acks, channelID, k.lastTag, k.unacked > 1)
	k.unacked = 0
}

// flush acknowledges and counts the deliveries that were received since the previous call.
func (k *consumer) flush() {
	if k.consumed == 0 {
		return
	}
	if k.unacked > 0 {
		k.appendAck()
	}
	if len(k.acks) > 0 {
		// Ignore a write error. The next read reports the cause.
		_ = k.write(k.acks)
		k.acks = k.acks[:0]
	}
	s := &k.run.stats
	s.count(&s.consumed, k.consumed, k.readAt)
	s.recognized.Add(k.recognized)
	s.redelivered.Add(k.redelivered)
	k.consumed, k.recognized, k.redelivered = 0, 0, 0
}
