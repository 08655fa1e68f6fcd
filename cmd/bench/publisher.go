package bench

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// sleepMin is a publisher's minimum sleep time. At very high rates, the publisher sends several messages per wakeup.
	sleepMin = 100 * time.Microsecond
	// catchUpTime is the grace period after the deadline, during which a publisher may still send overdue messages.
	catchUpTime = 250 * time.Millisecond
)

var errNotSent = errors.New("protocol error: the broker confirmed a message that was not sent")

// publisher sends messages on one goroutine and reads confirms on another.
type publisher struct {
	*link
	batchMax  int64                                  // most messages in one call of send
	send      func(n int64, now time.Duration) error // sends the next n messages, and calls advance for each
	sleeper   sleeper                                // nil without a fixed rate
	confirmed chan struct{}                          // signaled when the confirm window has free space again

	// Only the sending goroutine may access the fields below while it is running.
	schedule  schedule
	limit     int64         // number of messages to send
	cutoff    time.Duration // time at which sending stops
	next      int64         // number of messages sent
	lastDue   time.Duration // scheduled send time of the last message sent
	stoppedAt time.Duration

	mu        sync.Mutex
	pending   map[uint64]time.Duration // scheduled send times of unconfirmed messages, by delivery tag
	lowestTag uint64                   // lower bound for the pending delivery tags
	lastTag   uint64
}

func newPublisher(l *link) (p *publisher, err error) {
	p = &publisher{link: l, confirmed: make(chan struct{}, 1), pending: make(map[uint64]time.Duration), lowestTag: 1}
	if l.run.cfg.Rate > 0 {
		p.sleeper, err = l.run.newSleeper()
	}
	return p, err
}

// plan sets the schedule and the message limit of the publisher with the given index.
func (p *publisher) plan(index int, start, deadline time.Duration) {
	cfg := &p.run.cfg
	p.limit, p.cutoff = cmp.Or(cfg.Count, math.MaxInt64), deadline
	if cfg.Rate == 0 {
		return
	}
	// Stagger the publishers' schedules, so that the broker sees an even load instead of bursts.
	interval := float64(time.Second) / cfg.Rate
	p.schedule = schedule{first: start + time.Duration(interval*float64(index)/float64(cfg.Publishers)), interval: interval}
	if deadline != never {
		p.limit, p.cutoff = min(p.limit, p.schedule.dueBy(deadline-1)), deadline+catchUpTime
	}
}

// publish sends messages until it reaches the message limit or the cutoff time, or the connection ends.
func (p *publisher) publish() error {
	defer func() { p.stoppedAt = p.run.now() }()
	for p.next < p.limit && !p.closing.Load() {
		now := p.run.now()
		if now >= p.cutoff {
			break
		}
		n := min(p.limit-p.next, p.batchMax)
		if p.sleeper != nil {
			if n = min(n, p.schedule.dueBy(now)-p.next); n <= 0 {
				if err := p.sleeper.sleep(max(p.schedule.at(p.next)-now, sleepMin)); err != nil {
					return err
				}
				continue
			}
		}
		if n = p.reserve(n, now); n == 0 {
			select {
			case <-p.confirmed:
				continue
			case <-p.ended:
				return nil
			}
		}
		p.run.stats.count(&p.run.stats.sent, n, now)
		if p.send(n, now) != nil {
			break // the read loop reports the broken connection, including any reason given by the broker
		}
		p.run.stats.written.Add(n)
	}
	return nil
}

// due returns the time from which message i's latency is measured: its scheduled send time, or now if there is no fixed rate.
func (p *publisher) due(i int64, now time.Duration) time.Duration {
	if p.sleeper == nil {
		return now
	}
	return min(p.schedule.at(i), now)
}

// reserve adds up to n messages to the confirm window and returns the number added.
func (p *publisher) reserve(n int64, now time.Duration) int64 {
	window := p.run.cfg.ConfirmWindow
	if window == 0 {
		return n
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	n = min(n, int64(window-len(p.pending)))
	for i := range n {
		p.lastTag++
		p.pending[p.lastTag] = p.due(p.next+i, now)
	}
	return n
}

// advance moves on to the next message, and writes its timestamp to the start of its body.
func (p *publisher) advance(body []byte, now time.Duration) {
	r := p.run
	p.lastDue = p.due(p.next, now)
	if r.cfg.timestamped() {
		putStamp(body, r.id, p.lastDue)
	}
	if p.sleeper != nil {
		r.stats.observe(&r.stats.sendDelay, p.lastDue, now)
	}
	p.next++
}

// settle removes a confirmed or nacked message from the window, and returns the number removed. Brokers may confirm out of order. The
// caller holds p.mu.
func (p *publisher) settle(tag uint64, confirmed bool, now time.Duration) int64 {
	due, ok := p.pending[tag]
	if !ok {
		return 0
	}
	delete(p.pending, tag)
	if confirmed {
		p.run.stats.observe(&p.run.stats.confirmLatency, due, now)
	}
	return 1
}

// countSettled counts the messages that settle has removed, and wakes the sender.
func (p *publisher) countSettled(n int64, confirmed bool, now time.Duration) {
	if s := &p.run.stats; confirmed {
		s.count(&s.confirmed, n, now)
	} else {
		s.nacked.Add(n)
	}
	wait.Signal(p.confirmed)
}

// recordWaiting records the latency of the messages still unconfirmed or overdue at the end of the run. It returns the number of overdue,
// unsent messages. Both of the publisher's goroutines must have exited.
func (p *publisher) recordWaiting(end time.Duration) (unsent int64) {
	s, cfg := &p.run.stats, &p.run.cfg
	for _, due := range p.pending {
		s.observe(&s.confirmLatency, due, end)
	}
	if p.sleeper == nil {
		return 0
	}
	stopped := min(p.stoppedAt, end)
	due := min(p.schedule.dueBy(stopped), p.limit)
	if unsent = due - p.next; unsent <= 0 {
		return 0
	}
	record := func(l *latencies) { s.observeWaiting(l, unsent, p.schedule.at(due-1), p.schedule.interval, stopped) }
	record(&s.sendDelay)
	if cfg.ConfirmWindow > 0 {
		record(&s.confirmLatency)
	}
	if cfg.endToEnd() && cfg.timestamped() {
		record(&s.endToEndLatency)
	}
	return unsent
}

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

// schedule defines when each of a publisher's messages should be sent. Sending one late does not shift the later ones.
type schedule struct {
	first    time.Duration
	interval float64 // nanoseconds
}

// at returns the scheduled send time of message i. The first message has index 0.
func (s schedule) at(i int64) time.Duration {
	return s.first + time.Duration(math.Ceil(float64(i)*s.interval))
}

// dueBy returns how many messages are due at or before t.
func (s schedule) dueBy(t time.Duration) int64 {
	if t < s.first {
		return 0
	}
	return int64(float64(t-s.first)/s.interval) + 1
}

// sleeper paces one publisher.
type sleeper interface {
	// sleep blocks for d or until the sleeper is closed. d must be positive.
	sleep(d time.Duration) error
	Close() error
}

// timerSleeper uses the Go runtime's timers. It is closed by closing the channel.
type timerSleeper chan struct{}

func newTimerSleeper() (sleeper, error) { return make(timerSleeper), nil }

func (s timerSleeper) sleep(d time.Duration) error {
	wait.Within(d, s)
	return nil
}

func (s timerSleeper) Close() error {
	close(s)
	return nil
}
