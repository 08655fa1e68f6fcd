package bench

import (
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// batchBytes is the size at which an AMQP publisher stops adding messages to one write.
const batchBytes = 64 << 10

// amqpPublisher encodes a publisher's messages and decodes its confirms.
type amqpPublisher struct {
	*publisher
	conn *conn

	methods    [][]byte // an encoded basic.publish for each of the publisher's queues
	properties []byte
	buf        []byte
}

func newAMQPPublisher(c *conn, queues []string) (p *amqpPublisher, err error) {
	cfg := &c.run.cfg
	p = &amqpPublisher{conn: c, properties: []byte(persistentProperties)}
	if cfg.QueueType == "transient" {
		p.properties = []byte(transientProperties)
	}
	for _, queue := range queues {
		p.methods = append(p.methods, wire.AppendMethodFrame(nil, channelID, &wire.BasicPublish{RoutingKey: queue, Mandatory: true}))
	}
	if cfg.ConfirmWindow > 0 {
		if _, err = call[*wire.ConfirmSelectOk](c, channelID, &wire.ConfirmSelect{}); err != nil {
			return nil, fmt.Errorf("cannot enable confirms (--confirm 0 runs without them): %w", err)
		}
	}
	if p.publisher, err = newPublisher(c.link); err != nil {
		return nil, err
	}
	p.send, p.batchMax = p.sendBatch, int64(max(batchBytes/(len(p.methods[0])+bodyOffset+len(c.run.body)), 1))
	return p, nil
}

func (p *amqpPublisher) sendBatch(n int64, now time.Duration) error {
	p.buf = p.buf[:0]
	for range n {
		p.buf = append(p.buf, p.methods[p.next%int64(len(p.methods))]...)
		content := len(p.buf)
		p.buf = wire.AppendContent(p.buf, channelID, p.conn.frameMax, wire.ClassBasic, p.properties, p.run.body)
		p.advance(p.buf[min(content+bodyOffset, len(p.buf)):], now) // an empty body has no frame
	}
	return p.conn.write(p.buf)
}

// handle processes one frame from the broker.
func (p *amqpPublisher) handle(f wire.Frame) error {
	if f.Type == wire.FrameMethod && wire.PeekMethod(f.Payload) == wire.KeyBasicAck {
		var ack wire.BasicAck
		if err := ack.Decode(f.Payload); err != nil {
			return fmt.Errorf("protocol error: %w", err)
		}
		return p.settleUpTo(ack.DeliveryTag, ack.Multiple, true)
	}
	method, err := p.conn.parse(f)
	switch m := method.(type) {
	case nil:
		return err
	case *wire.BasicNack:
		return p.settleUpTo(m.DeliveryTag, m.Multiple, false)
	case *wire.BasicReturn:
		p.run.stats.returned.Add(1)
		_, err := p.conn.readContent(nil)
		return err
	}
	return unexpected(method)
}

func (p *amqpPublisher) settleUpTo(tag uint64, multiple, confirmed bool) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if multiple && tag == 0 { // all outstanding messages
		tag = p.lastTag
	}
	if tag > p.lastTag {
		return errNotSent
	}
	first := tag
	if multiple {
		first, p.lowestTag = p.lowestTag, max(p.lowestTag, tag+1)
	}
	var n int64
	for t := first; t <= tag; t++ {
		n += p.settle(t, confirmed, p.conn.readAt)
	}
	p.countSettled(n, confirmed, p.conn.readAt)
	return nil
}
