package amqp10

import (
	"encoding/binary"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/wire10"
)

const (
	// turnBytes is the number of bytes that one session may add to a write before yielding to other sessions.
	turnBytes = 64 << 10
	// maxQueuedResponseBytes limits the total size of the flow frames and management responses in a sendQueue. Deliveries are limited
	// separately, by byte credit.
	maxQueuedResponseBytes = 16 << 20
	// queuedBytes is the approximate memory of a queued item.
	queuedBytes = 512
	// maxPooledItems is the maximum capacity of a recycled sendQueue array.
	maxPooledItems = 8192
)

// outgoing is a message for the client.
type outgoing struct {
	delivery core.Delivery // input to sender.encode; if its Consumer is set, byte credit is refunded after the write
	payload  []byte        // an already encoded message, used instead of delivery
	tag      uint64        // delivery tag, later passed to sender.settle
	settled  bool
}

// queued is an item in a sendQueue: a message or a flow frame. Flow frames are queued to keep them from overtaking earlier messages.
type queued struct {
	outgoing
	link    *link
	flow    *linkFlow
	follows uint64 // see session.otherOutcomesLocked
}

// responseBytes returns the memory used by a flow frame or response. It returns 0 for a delivery, because credit limits deliveries.
func (q *queued) responseBytes() int {
	if q.flow == nil && q.payload == nil {
		return 0
	}
	return queuedBytes + len(q.payload)
}

// sendQueue holds a session's output until the client's session window has space. An empty queue has no backing array.
type sendQueue struct {
	items         *[]queued
	first         int
	responseBytes int
	started       bool      // whether the first item is partly written
	parts         [4][]byte // the unwritten remainder of the first item
	tag           [8]byte   // the first item's delivery tag; a local array would escape to the heap
}

var queueArrays = sync.Pool{New: func() any { return new([]queued) }}

func (q *sendQueue) empty() bool    { return q.items == nil }
func (q *sendQueue) front() *queued { return &(*q.items)[q.first] }

func (q *sendQueue) push(item *queued) {
	if q.items == nil {
		q.items = queueArrays.Get().(*[]queued)
	}
	if items := *q.items; len(items) == cap(items) && q.first >= len(items)/2 {
		*q.items, q.first = slices.Delete(items, 0, q.first), 0
	}
	*q.items = append(*q.items, *item)
	q.responseBytes += item.responseBytes()
}

func (q *sendQueue) pop() {
	q.responseBytes -= q.front().responseBytes()
	*q.front(), q.started, q.parts = queued{}, false, [4][]byte{}
	q.first++
	q.recycle()
}

func (q *sendQueue) recycle() {
	if q.first < len(*q.items) {
		return
	}
	*q.items = (*q.items)[:0]
	if cap(*q.items) <= maxPooledItems {
		queueArrays.Put(q.items)
	}
	q.items, q.first = nil, 0
}

// remove drops all of a link's items, even a partly written item.
func (q *sendQueue) remove(l *link) {
	if !q.empty() && q.front().link == l {
		q.front().delivery.Abandon()
		q.pop()
	}
	if q.empty() {
		return
	}
	kept := slices.DeleteFunc((*q.items)[q.first:], func(item queued) bool {
		if item.link == l {
			item.delivery.Abandon()
			q.responseBytes -= item.responseBytes()
		}
		return item.link == l
	})
	*q.items = (*q.items)[:q.first+len(kept)]
	q.recycle()
}

// sendLocked queues a message. It neither checks nor uses link credit. Any goroutine may call it.
func (l *link) sendLocked(o outgoing) {
	s := l.s
	atOnce := o.payload != nil && s.queue.empty()
	if l.enqueueLocked(&queued{outgoing: o, link: l}) && atOnce {
		// Encode the response now, so that it is not dropped if its link ends right afterward.
		s.encodeOutcomesLocked()
		s.control.encoded = s.appendQueuedLocked(s.control.encoded, nil, s.otherOutcomesLocked(), time.Time{})
		s.scheduleLocked()
	}
}

// sendFlowLocked queues a flow frame behind the link's messages. Any goroutine may call it.
func (l *link) sendFlowLocked(f linkFlow) {
	if l.s.queue.empty() && !l.detached {
		l.sendFlowNowLocked(f)
		return
	}
	flow := f // copy f, so that the heap allocation happens only on this path
	l.enqueueLocked(&queued{link: l, flow: &flow})
}

// enqueueLocked adds an item to the session's send queue. It returns false if the link is detached or too many responses are queued.
func (l *link) enqueueLocked(item *queued) bool {
	s := l.s
	if l.detached {
		item.delivery.Abandon()
		return false
	}
	if bytes := item.responseBytes(); bytes > 0 && s.queue.responseBytes > maxQueuedResponseBytes {
		l.failLater(sessionErrorf(wire10.ResourceLimitExceeded,
			"more than %d bytes of responses wait for the session's incoming-window", maxQueuedResponseBytes))
		return false
	}
	item.follows = s.otherOutcomesLocked()
	s.queue.push(item)
	if s.remoteIncomingWindow > 0 {
		s.scheduleLocked()
	}
	return true
}

// appendOutput appends the frames that the session can send now. It runs on the writer.
func (s *session) appendOutput(dst []byte, b *batch, follows uint64, now time.Time) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.scheduled = false
	dst = s.appendQueuedLocked(s.appendControlLocked(dst), b, follows, now)
	if !s.queue.empty() && s.remoteIncomingWindow > 0 {
		s.scheduleLocked()
	}
	return dst
}

// appendQueuedLocked appends queued items until the client's window closes, about turnBytes have been added, or a message must wait
// for another session's outcome. b may be nil if no delivery is queued.
func (s *session) appendQueuedLocked(dst []byte, b *batch, follows uint64, now time.Time) []byte {
	q, limit := &s.queue, len(dst)+turnBytes
	for !q.empty() {
		item := q.front()
		if item.flow != nil {
			dst = item.link.appendFlowLocked(dst, item.flow)
			q.pop()
			continue
		}
		if s.remoteIncomingWindow == 0 || len(dst) >= limit || item.follows > follows {
			break
		}
		t, first := wire10.Transfer{Handle: item.link.handle, Settled: item.settled}, !q.started
		if first {
			if err := s.startDeliveryLocked(item, b, now); err != nil {
				item.link.failLater(err)
				item.delivery.Abandon()
				q.pop()
				continue
			}
			binary.BigEndian.PutUint64(q.tag[:], item.tag)
			t.DeliveryID, t.DeliveryTag, t.MessageFormat = wire10.Some(uint32(s.deliveries-1)), q.tag[:], wire10.Some[uint32](0)
		}
		dst = s.appendTransferLocked(dst, &t)
		switch {
		case !t.More:
			if item.delivery.Consumer != nil {
				b.deliveries = append(b.deliveries, item.delivery)
				item.link.sender.encoded(&item.delivery)
			}
			q.pop()
		case first && item.payload == nil:
			q.parts[0] = slices.Clone(q.parts[0]) // parts[0] points into the batch's scratch buffer, which will be reused
		}
	}
	return dst
}

// startDeliveryLocked encodes a message into sendQueue.parts and assigns it the next delivery ID.
func (s *session) startDeliveryLocked(item *queued, b *batch, now time.Time) error {
	q, l := &s.queue, item.link
	q.parts = [4][]byte{item.payload}
	if item.payload == nil {
		head, rest, err := l.sender.encode(b.head[:0], &item.outgoing, now)
		if err != nil {
			return err
		}
		b.head, q.parts = head, [4][]byte{head, rest[0], rest[1], rest[2]}
	}
	if size, limit := q.unwritten(), l.attach.MaxMessageSize; limit > 0 && uint64(size) > limit {
		return sessionErrorf(wire10.MessageSizeExceeded, "message size (%d bytes) > maximum message size (%d bytes)", size, limit)
	}
	if !item.settled {
		s.unsettled.Add(s.deliveries, item.tag, l, 0)
	}
	s.deliveries++
	q.started = true
	return nil
}

func (q *sendQueue) unwritten() int {
	return len(q.parts[0]) + len(q.parts[1]) + len(q.parts[2]) + len(q.parts[3])
}

// appendTransferLocked fills one transfer frame from sendQueue.parts and appends it to dst. It sets t.More if data remains.
func (s *session) appendTransferLocked(dst []byte, t *wire10.Transfer) []byte {
	q, start := &s.queue, len(dst)
	dst, mark := wire10.BeginFrame(dst, wire10.FrameAMQP, s.channel)
	body := len(dst)
	dst = t.Append(dst)
	t.More = len(dst)-start+q.unwritten() > int(s.c.frameMax)
	if t.More {
		dst = t.Append(dst[:body])
	}
	for i, part := range q.parts {
		n := min(len(part), int(s.c.frameMax)-(len(dst)-start))
		dst, q.parts[i] = append(dst, part[:n]...), part[n:]
	}
	s.nextOutgoingID++
	s.remoteIncomingWindow--
	return wire10.EndFrame(dst, mark)
}
