package amqp091

import (
	"encoding/binary"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
)

const (
	writeBytes     = 64 << 10  // bytes to buffer before writing
	writeBytesKept = 256 << 10 // largest buffer kept for reuse
	wholeBodyMax   = 32 << 10  // largest body encoded in one piece; larger bodies are encoded frame by frame
	deadlineBytes  = 256 << 10 // maximum size of one socket write; each write has its own timeout
)

// writer owns the socket's sending side.
type writer struct {
	nc        net.Conn
	out       *outbox
	sent      func(bytes int) // called to add each write to the traffic statistics
	frameMax  uint32
	heartbeat time.Duration // idle time before a heartbeat is sent; 0: never
	timeout   time.Duration // per write

	large     shrinkTimer
	batch     batch
	buf       []byte
	responses int             // response bytes buffered or written since the last call to outbox.take
	consumers []*consumer     // consumers with deliveries in buf
	fresh     []freshDelivery // buffered deliveries whose redelivered flag is not set
	wroteAt   time.Time       // when the last socket write began
}

// run is the write loop. It returns when the socket fails, or when the outbox is closed and empty.
func (w *writer) run() error {
	var timer *time.Timer
	var ticks <-chan time.Time
	if w.heartbeat > 0 {
		timer = time.NewTimer(w.heartbeat)
		defer timer.Stop()
		ticks = timer.C
	}
	for {
		some := w.out.take(&w.batch, w.responses)
		w.responses = 0
		if some {
			if err := w.encode(); err != nil {
				return err
			}
			continue
		}
		if err := w.flush(); err != nil || w.batch.ended {
			return err
		}
		select {
		case <-w.out.wake:
		case <-w.large.due:
			w.shrink()
		case <-ticks:
			next, err := w.tick()
			if err != nil {
				return err
			}
			timer.Reset(next)
		}
	}
}

// heartbeatSlack lengthens the pause between two heartbeats. Some clients read until the socket has been silent for half an interval,
// and send their own heartbeats only afterward. With an interval of 2 s and exact pauses, a Celery worker never finishes starting.
const heartbeatSlack = 100 * time.Millisecond

// tick sends a heartbeat and frees memory, if nothing was written for w.heartbeat. It returns the time until the next tick.
func (w *writer) tick() (time.Duration, error) {
	if left := w.heartbeat - time.Since(w.wroteAt); left > 0 {
		return left, nil
	}
	w.trim()
	w.buf = wire.AppendHeartbeat(w.buf)
	return w.heartbeat + heartbeatSlack, w.flush()
}

// encode turns the batch into frames, and writes when the buffer is full.
func (w *writer) encode() error {
	if len(w.batch.items)+len(w.batch.confirms) > idleWriteItems {
		w.large.noteUse()
	}
	encoded := 0
	for i := range w.batch.confirms {
		c := &w.batch.confirms[i]
		if err := w.encodeItems(w.batch.items[encoded:c.position]); err != nil {
			return err
		}
		encoded = c.position
		w.buf = c.ch.window.append(w.buf, c.ch.id, &c.outcomes)
		if err := w.flushFull(); err != nil {
			return err
		}
	}
	return w.encodeItems(w.batch.items[encoded:])
}

func (w *writer) encodeItems(items []item) error {
	for i := range items {
		p := &items[i]
		encode := w.encodeDelivery
		if p.get != nil {
			encode = w.encodeGetOk
		} else if p.to == nil {
			encode = w.encodeResponse
		}
		if err := encode(p); err != nil {
			return err
		}
		*p = item{} // do not keep the body in memory while later items wait for the socket
		if err := w.flushFull(); err != nil {
			return err
		}
	}
	return nil
}

func (w *writer) encodeResponse(p *item) error {
	w.responses += len(p.frames)
	if len(p.frames) < writeBytes {
		w.buf = append(w.buf, p.frames...)
		return nil
	}
	if err := w.flush(); err != nil {
		return err
	}
	return w.write(p.frames)
}

func (w *writer) encodeDelivery(p *item) error {
	k, m := p.to, &p.delivery.Message
	cost := p.delivery.Cost()
	k.written += cost
	if k.delivered == 0 {
		w.consumers, k.intercepted = append(w.consumers, k), k.Intercepted()
	}
	k.delivered++
	if p.delivery.Redelivered {
		k.redelivered++
	}
	k.Annotate(&p.delivery)
	if k.intercepted {
		k.Intercept(&p.delivery)
	}
	w.noteFresh(&p.delivery, deliverFlagOffset+len(k.Tag))
	w.buf = wire.AppendDeliver(w.buf, k.ch.id, k.Tag, p.tag, p.delivery.Redelivered, m.Exchange, m.RoutingKey)
	if len(m.Body) > wholeBodyMax { // a large body takes several writes, and stays in memory until the last one
		defer k.Memory.Release(cost)
	} else {
		k.buffered += cost
	}
	return w.encodeContent(k.ch.id, m)
}

func (w *writer) encodeContent(channel uint16, m *queue.Message) error {
	properties := m.Properties
	if w.frameMax > 0 && len(properties)+contentHeaderBytes+wire.FrameOverhead > int(w.frameMax) {
		properties = withoutFullKey(properties)
	}
	if len(m.Body) > wholeBodyMax {
		return w.encodeLarge(channel, properties, m.Body)
	}
	w.buf = wire.AppendContent(w.buf, channel, w.frameMax, wire.ClassBasic, properties, m.Body)
	return nil
}

// contentHeaderBytes is the size of a content header without its properties.
const contentHeaderBytes = 12

// withoutFullKey removes wire.FullKeyHeader, so that a long MQTT topic does not make a frame too large for the client.
func withoutFullKey(properties []byte) []byte {
	if _, found := message.Stored(properties).Header(wire.FullKeyHeader); !found {
		return properties
	}
	shorter, err := message.WithoutHeader(properties, wire.FullKeyHeader)
	if err != nil { // cannot happen, because the properties were just parsed
		return properties
	}
	return shorter
}

// encodeLarge writes a body one frame at a time. This avoids keeping a full copy of the body for every slow client.
func (w *writer) encodeLarge(channel uint16, properties, body []byte) error {
	header := make([]byte, 0, contentHeaderBytes+len(properties))
	header = binary.BigEndian.AppendUint32(header, uint32(wire.ClassBasic)<<16)
	header = binary.BigEndian.AppendUint64(header, uint64(len(body)))
	w.buf = wire.AppendFrame(w.buf, wire.FrameHeader, channel, append(header, properties...))
	part := len(body)
	if w.frameMax > 0 {
		part = int(w.frameMax) - wire.FrameOverhead
	}
	for len(body) > 0 {
		n := min(part, len(body))
		w.buf = wire.AppendFrame(w.buf, wire.FrameBody, channel, body[:n])
		body = body[n:]
		if err := w.flushFull(); err != nil {
			return err
		}
	}
	return nil
}

func (w *writer) flushFull() error {
	if len(w.buf) < writeBytes {
		return nil
	}
	return w.flush()
}

// flush writes the buffer and then returns the deliveries' byte credit to their queues.
func (w *writer) flush() error {
	if len(w.buf) == 0 {
		return nil
	}
	if len(w.buf) > idleWriteBytes {
		w.large.noteUse()
	}
	w.flagStale()
	if err := w.write(w.buf); err != nil {
		return err
	}
	w.buf = w.buf[:0]
	if cap(w.buf) > writeBytesKept {
		w.buf = nil
	}
	for _, k := range w.consumers {
		k.CountDeliveries(k.delivered, k.redelivered)
		k.Memory.Release(k.buffered)
		k.delivered, k.redelivered, k.buffered = 0, 0, 0
		if k.written >= k.Window/4 { // grant credit in large steps
			k.sub.Credit(0, k.written)
			k.written = 0
		}
	}
	clear(w.consumers)
	w.consumers = w.consumers[:0]
	return nil
}

// write gives each chunk of b its own deadline, so that a slow client does not time out on a large message.
func (w *writer) write(b []byte) error {
	for part := range slices.Chunk(b, deadlineBytes) {
		w.wroteAt = time.Now()
		if err := w.nc.SetWriteDeadline(w.wroteAt.Add(w.timeout)); err != nil {
			return fmt.Errorf("set write deadline: %w", err)
		}
		if _, err := w.nc.Write(part); err != nil {
			return fmt.Errorf("write %d bytes: %w", len(b), err)
		}
	}
	w.sent(len(b))
	return nil
}

// Offsets of the redelivered flag in a method frame. The flag follows the frame header, the class and method IDs, and the delivery tag. For
// basic.deliver, add the length of the consumer tag.
const (
	getOkFlagOffset   = 7 + 4 + 8
	deliverFlagOffset = getOkFlagOffset + 1
)

// freshDelivery is a buffered first delivery. Its redelivered flag must be set if the leader's lease expires before the write.
type freshDelivery struct {
	flag  int // position of the redelivered flag in the writer's buffer
	lease *leader.Lease
}

// noteFresh records the position of d's redelivered flag, so that flagStale can set it. Call it just before appending d's method frame.
func (w *writer) noteFresh(d *leader.Delivery, flagOffset int) {
	if d.Lease != nil && !d.Redelivered {
		w.fresh = append(w.fresh, freshDelivery{len(w.buf) + flagOffset, d.Lease})
	}
}

// flagStale marks a buffered delivery as redelivered if its leader's lease has expired, because another consumer may have received the same
// message. A lease can expire while the delivery is buffered, so flagStale runs immediately before the write.
func (w *writer) flagStale() {
	if len(w.fresh) == 0 {
		return
	}
	now := time.Now()
	var lease *leader.Lease
	expired := false
	for _, d := range w.fresh {
		if d.lease != lease {
			lease, expired = d.lease, d.lease.Expired(now)
		}
		if expired {
			w.buf[d.flag] |= 1
		}
	}
	clear(w.fresh)
	w.fresh = w.fresh[:0]
}
