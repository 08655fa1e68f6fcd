package edge

import (
	"context"
	"math"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/filter"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/broker/consume"
	"github.com/warrenmq/warren/internal/inflight"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// A read is as large as the consumer's credit, within these limits. The lower limit grows from smallestRead to usualRead while the
	// consumer uses all that is read, because a replica reads files in blocks.
	smallestRead = 4 << 10
	usualRead    = 64 << 10
	largestRead  = 192 << 10
	// A batch is the messages of one call of Deliver.
	batchMessages = 256
	batchCost     = 128 << 10
	// bufferTime is how long a consumer that accepts no delivery keeps the messages that were read for it.
	bufferTime = time.Second
	// maxBufferTime is how long a slow consumer keeps them. One sub-batch can take all the memory for reading, which others may wait for.
	maxBufferTime = 10 * time.Second
	// deliveryOverhead covers the memory that DeliveryMemory charges for each delivery, in addition to its cost.
	deliveryOverhead = 256
	// unreadablePause is the delay after a chunk could not be decoded.
	unreadablePause = 5 * time.Second
)

// streamPump delivers a stream's messages to one direct consumer. It takes the place of the leader's dispatcher, so the subscription
// handles credit, cancellation and unacknowledged messages as for any consumer.
//
// Buffered messages count as "reading" in the node's memory budget, and delivered ones count in the consumer's DeliveryMemory. The pump
// drops its buffer if the consumer accepts nothing for bufferTime, so waiting for one kind of memory never keeps the other kind for long.
type streamPump struct {
	s       *subscription
	filter  *filter.Filter // nil: all messages
	records streamRecords
	batch   []leader.Delivery // selected messages that are not delivered yet
	minRead int

	expiry   *time.Timer
	readAt   time.Time // when the buffer was filled
	keepTill time.Time // when the buffer is dropped

	reserved     bool        // memory was requested from the consumer's DeliveryMemory, and is not used yet
	awaitsMemory atomic.Bool // that request is not granted yet
}

// credit is what a consumer can accept. One message may exceed the remaining bytes.
type credit struct {
	messages int
	bytes    int64
}

func (c credit) any() bool { return c.messages > 0 && c.bytes > 0 }

func (c *credit) spend(cost int64) { c.messages, c.bytes = c.messages-1, c.bytes-cost }

// usableCredit returns the credit of a direct consumer. The caller holds a.mu.
func (s *subscription) usableCredit() credit {
	switch {
	case s.state != consuming:
		return credit{}
	case s.consumer.Messages < 0:
		return credit{math.MaxInt32, s.bytes}
	}
	return credit{s.messages - s.records.withheld, s.bytes}
}

// drainTarget is the leader's response to a direct consumer's drain request.
//
// The round trip makes the drain cover every message that was confirmed before it.
type drainTarget struct {
	end   uint64 // the end of the stream when the leader responded
	ready uint64 // an upper bound on the unread messages below end
}

// subscribeStream adds a direct consumer, and starts its pump.
func (e *Edge) subscribeStream(
	ctx context.Context, id queue.ID, c leader.Consumer, m *inflight.Holder, sink consume.Sink,
) (h *Subscription, err error) {
	p := &streamPump{minRead: usualRead / 2}
	if c.Filter != "" || c.StreamFilter != nil {
		if p.filter, err = filter.Load(c.Filter, c.StreamFilter, e.cfg.Streams.Clock.Now); err != nil {
			return nil, err
		}
	}
	name, ok := e.cfg.Streams.Name(id)
	if !ok {
		return nil, leader.ErrNoQueue
	}
	if h, err = e.subscribeDirect(ctx, id, c, m, sink); err != nil {
		return nil, err
	}
	d := h.s.direct
	p.s, p.records = h.s, streamRecords{cursor: d.cursor, name: name, sink: sink, next: d.cursor.Position()}
	stop, err := e.spawn(p.run)
	if err != nil {
		h.Release(leader.Interrupt)
		return nil, err
	}
	h.s.lock()
	defer h.s.a.mu.Unlock()
	d.stopPump = stop
	if h.s.state != consuming { // the stream was deleted meanwhile
		stop()
	}
	return h, nil
}

func (p *streamPump) run(ctx context.Context) {
	r := &p.records
	r.buffer = p.s.a.e.streams.NewBuffer(ctx, p.s.queue)
	defer r.buffer.Close()
	defer p.unreserve()
	if p.s.direct.finishSeek(ctx) != nil { // it fails only when the consumer ends
		return
	}
	r.reset(r.cursor.Position())
	r.cursor.Stalled = p.drop
	for ctx.Err() == nil && r.cursor.Err() == nil {
		more, paused, changed := r.cursor.Poll()
		c, draining := p.status()
		switch {
		case draining && p.finishDrain(paused):
		case !c.any() || paused:
			p.unreserve()
			if !c.any() && !draining {
				changed = nil // new messages do not wake a consumer without credit
			}
			p.wait(ctx, changed)
		case p.awaitsMemory.Load():
			p.wait(ctx, changed)
		case len(p.batch) > 0:
			p.deliver()
		case r.buffered():
			p.check(ctx, p.selectBatch(c))
		case more:
			p.check(ctx, r.read(ctx, p.readSize(c)))
			p.readAt = time.Now()
			p.keepTill = p.readAt.Add(bufferTime)
		default:
			p.unreserve()
			p.wait(ctx, changed)
		}
	}
}

// position returns the sequence number of the first message that is neither delivered nor skipped.
func (p *streamPump) position() uint64 {
	if len(p.batch) > 0 {
		return p.batch[0].Seq
	}
	return p.records.next
}

// status records the consumer's position. It returns the consumer's credit, and whether a drain waits only for the pump.
func (p *streamPump) status() (c credit, draining bool) {
	s := p.s
	s.lock()
	defer s.a.mu.Unlock()
	if s.state == consuming && s.next != p.position() {
		s.advance(p.position(), 0)
	}
	return s.usableCredit(), s.direct.drain != nil
}

// wait returns when the consumer or the stream has changed, or when the buffer has been dropped.
func (p *streamPump) wait(ctx context.Context, changed <-chan struct{}) {
	var expired <-chan time.Time
	switch {
	case len(p.batch) == 0 && !p.records.buffered():
		if cap(p.batch) > batchMessages/16 {
			p.batch = nil
		}
	case p.expiry == nil:
		p.expiry = time.NewTimer(time.Until(p.keepTill))
		expired = p.expiry.C
	default:
		p.expiry.Reset(time.Until(p.keepTill))
		expired = p.expiry.C
	}
	select {
	case <-ctx.Done():
	case <-p.s.direct.wake:
	case <-changed:
	case <-expired:
		p.drop()
		p.minRead = smallestRead
	}
}

// drop frees the buffered messages. They are read again when the consumer can accept them.
func (p *streamPump) drop() {
	p.records.reset(p.position())
	p.batch = nil
}

// check handles an error of the pump. A message is never skipped, so the pump tries again.
func (p *streamPump) check(ctx context.Context, err error) {
	if err == nil || ctx.Err() != nil || p.records.cursor.Err() != nil {
		return
	}
	p.drop()
	p.s.a.e.logger.Error("cannot read a stream; retrying", "stream", p.records.name, "seq", p.position(), "error", err)
	wait.Sleep(ctx, unreadablePause)
}

func (p *streamPump) readSize(c credit) int {
	size := min(c.bytes, int64(min(c.messages, largestRead))*int64(p.records.averageBytes))
	return int(min(max(size, int64(p.minRead)), largestRead))
}

// selectBatch takes the next messages that match the filter from the buffer, up to the credit.
func (p *streamPump) selectBatch(c credit) error {
	c.messages, c.bytes = min(c.messages, batchMessages), min(c.bytes, batchCost)
	r, payload, evaluated := &p.records, 0, 0
	exhausted := false
	for c.any() && evaluated < batchMessages*16 {
		d, ok, err := r.take()
		if err != nil {
			return err
		}
		if !ok {
			exhausted = true
			break
		}
		p.batch = append(p.batch, d)
		last := &p.batch[len(p.batch)-1]
		if p.filter != nil {
			evaluated++
			if selected, _ := p.filter.MatchEntry(&last.Message, r.entries.Entry.Filter); !selected {
				*last, p.batch = leader.Delivery{}, p.batch[:len(p.batch)-1]
				continue
			}
		}
		c.spend(last.Cost())
		payload += last.Message.PayloadSize()
	}
	if counters := p.s.a.e.cfg.Streams.Filters; counters != nil && evaluated > 0 {
		counters.Evaluated.Add(uint64(evaluated))
		counters.Skipped.Add(uint64(evaluated - len(p.batch)))
	}
	if len(p.batch) > 0 && 2*payload < r.pinnedBytes() { // a stalled consumer must not keep much more memory than is counted for it
		space := make([]byte, payload)
		for i := range p.batch {
			space = p.batch[i].Message.Detach(space)
		}
	}
	if exhausted && len(p.batch) == 0 {
		p.nextBuffer()
	}
	return nil
}

// nextBuffer frees a buffer whose messages have all been delivered or skipped.
func (p *streamPump) nextBuffer() {
	p.records.reset(p.records.next)
	p.minRead = min(2*p.minRead, usualRead)
}

// deliver passes the consumer as much of the batch as its credit and memory allow.
func (p *streamPump) deliver() {
	s, a := p.s, p.s.a
	a.events.Lock()
	a.mu.Lock()
	n := p.admit()
	if n > 0 {
		s.delivered(p.batch[:n], nil)
		s.advance(s.next, n)
	}
	a.mu.Unlock()
	if n > 0 {
		s.sink.Deliver(p.batch[:n])
	}
	a.events.Unlock()
	if n == 0 {
		return
	}
	rest := copy(p.batch, p.batch[n:])
	clear(p.batch[rest:])
	p.batch = p.batch[:rest]
	p.keepTill = p.readAt.Add(min(time.Since(p.readAt)+bufferTime, maxBufferTime))
	if rest == 0 && p.records.next >= p.records.cursor.Position() {
		p.nextBuffer()
	}
}

// admit charges the consumer's memory for the first messages of the batch, and returns their number. If not even one message fits, it
// requests the memory. The caller holds a.mu.
func (p *streamPump) admit() int {
	s := p.s
	n, cost := p.prefix(s.usableCredit(), math.MaxInt64)
	if n == 0 {
		return 0
	}
	least := p.batch[0].Cost()
	granted := s.memory.TryReserve(least, cost+int64(n-1)*deliveryOverhead)
	if granted == 0 {
		p.reserved = true
		p.awaitsMemory.Store(true)
		s.memory.Reserve(least, func() {
			p.awaitsMemory.Store(false)
			s.direct.signal()
		})
		return 0
	}
	n, cost = p.prefix(s.usableCredit(), granted)
	s.memory.Arrive(n, cost, &s.a.overdraft)
	s.memory.Unreserve()
	p.reserved = false
	return n
}

// prefix returns how many messages of the batch fit in the credit and in the reserved memory, and their cost.
func (p *streamPump) prefix(c credit, reserved int64) (n int, total int64) {
	for ; n < len(p.batch) && c.any(); n++ {
		cost := p.batch[n].Cost()
		if total+cost+int64(n)*deliveryOverhead > reserved {
			break
		}
		c.spend(cost)
		total += cost
	}
	return n, total
}

// unreserve withdraws the request for memory, or frees the memory that was granted.
func (p *streamPump) unreserve() {
	if !p.reserved {
		return
	}
	p.s.lock()
	defer p.s.a.mu.Unlock()
	p.s.memory.Unreserve()
	p.reserved = false
	p.awaitsMemory.Store(false)
}

// finishDrain completes the oldest drain request if no more deliveries must precede it, and reports whether it did.
func (p *streamPump) finishDrain(paused bool) bool {
	s, a := p.s, p.s.a
	a.events.Lock()
	defer a.events.Unlock()
	a.mu.Lock()
	target, c := s.direct.drain, s.usableCredit()
	if target == nil || s.state != consuming {
		a.mu.Unlock()
		return false
	}
	keepCredit := s.drains[0].keepCredit
	exhausted := c.messages <= 0 || paused || p.position() >= target.end
	blocked := c.bytes <= 0 || p.awaitsMemory.Load()
	if !exhausted && !(keepCredit && blocked) {
		a.mu.Unlock()
		return false
	}
	end := max(p.records.cursor.Committed(), target.end)
	result := leader.Drained{Ready: min(target.ready+end-target.end, end-min(p.position(), end))}
	if !keepCredit && s.consumer.Messages >= 0 {
		result.Unused = max(c.messages, 0)
	}
	s.direct.drain = nil
	done := s.finishDrain(result)
	a.mu.Unlock()
	done()
	return true
}
