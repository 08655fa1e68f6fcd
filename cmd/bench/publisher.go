package bench

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/cmd/internal/wait"
)

const (
	// batchBytes is the size at which a publisher stops adding messages to one write.
	batchBytes = 64 << 10
	// sleepMin is a publisher's minimum sleep time. At very high rates, the publisher sends several messages per wakeup.
	sleepMin = 100 * time.Microsecond
	// catchUpTime is the grace period after the deadline, during which a publisher may still send overdue messages.
	catchUpTime = 250 * time.Millisecond
)

// publisher sends messages on one goroutine and reads confirms on another.
type publisher struct {
	*conn
	sleeper   sleeper       // nil without a fixed rate
	confirmed chan struct{} // signaled when the confirm window has free space again

	// Only the sending goroutine may access the fields below while it is running.
	methods    [][]byte // an encoded basic.publish for each of the publisher's queues
	properties []byte
	buf        []byte
	schedule   schedule
	limit      int64         // number of messages to send
	cutoff     time.Duration // time at which sending stops
	next       int64         // number of messages sent
	lastDue    time.Duration // scheduled send time of the last message sent
	stoppedAt  time.Duration

	mu        sync.Mutex
	pending   map[uint64]time.Duration // scheduled send times of unconfirmed messages, by delivery tag
	lowestTag uint64                   // lower bound for the pending delivery tags
	lastTag   uint64
}

func newPublisher(c *conn, queues []string) (*publisher, error) {
	cfg := &c.run.cfg
	p := &publisher{conn: c, confirmed: make(chan struct{}, 1), pending: make(map[uint64]time.Duration), lowestTag: 1}
	p.properties = []byte(persistentProperties)
	if cfg.QueueType == "transient" {
		p.properties = []byte(transientProperties)
	}
	for _, queue := range queues {
		p.methods = append(p.methods, wire.AppendMethodFrame(nil, channelID, &wire.BasicPublish{RoutingKey: queue, Mandatory: true}))
	}
	var err error
	if cfg.ConfirmWindow > 0 {
		if _, err = call[*wire.ConfirmSelectOk](c, channelID, &wire.ConfirmSelect{}); err != nil {
			return nil, fmt.Errorf("cannot enable confirms (--confirm 0 runs without them): %w", err)
		}
	}
	if cfg.Rate > 0 {
		if p.sleeper, err = c.run.newSleeper(); err != nil {
			return nil, err
		}
	}
	return p, nil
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
	batchMax := int64(max(batchBytes/(len(p.methods[0])+bodyOffset+len(p.run.body)), 1))
	for p.next < p.limit && !p.closing.Load() {
		now := p.run.now()
		if now >= p.cutoff {
			break
		}
		n := min(p.limit-p.next, batchMax)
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
		if p.sendBatch(n, now) != nil {
			break // the read loop reports the broken connection, including any reason given by the broker
		}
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

func (p *publisher) sendBatch(n int64, now time.Duration) error {
	r := p.run
	p.buf = p.buf[:0]
	for range n {
		p.lastDue = p.due(p.next, now)
		p.buf = append(p.buf, p.methods[p.next%int64(len(p.methods))]...)
		content := len(p.buf)
		p.buf = wire.AppendContent(p.buf, channelID, p.frameMax, wire.ClassBasic, p.properties, r.body)
		if r.cfg.timestamped() {
			putStamp(p.buf[content+bodyOffset:], r.id, p.lastDue)
		}
		if p.sleeper != nil {
			r.stats.observe(&r.stats.sendDelay, p.lastDue, now)
		}
		p.next++
	}
	r.stats.count(&r.stats.sent, n, now)
	if err := p.write(p.buf); err != nil {
		return err
	}
	r.stats.written.Add(n)
	return nil
}

// handle processes one frame from the broker.
func (p *publisher) handle(f wire.Frame) error {
	if f.Type == wire.FrameMethod && wire.PeekMethod(f.Payload) == wire.KeyBasicAck {
		var ack wire.BasicAck
		if err := ack.Decode(f.Payload); err != nil {
			return fmt.Errorf("protocol error: %w", err)
		}
		return p.settle(ack.DeliveryTag, ack.Multiple, true)
	}
	method, err := p.parse(f)
	switch m := method.(type) {
	case nil:
		return err
	case *wire.BasicNack:
		return p.settle(m.DeliveryTag, m.Multiple, false)
	case *wire.BasicReturn:
		p.run.stats.returned.Add(1)
		_, err := p.readContent(nil)
		return err
	}
	return unexpected(method)
}

// settle removes confirmed or nacked messages from the window. Brokers may confirm out of order.
func (p *publisher) settle(tag uint64, multiple, confirmed bool) error {
	s := &p.run.stats
	p.mu.Lock()
	defer p.mu.Unlock()
	if multiple && tag == 0 { // all outstanding messages
		tag = p.lastTag
	}
	if tag > p.lastTag {
		return errors.New("protocol error: the broker confirmed a message that was not sent")
	}
	first := tag
	if multiple {
		first, p.lowestTag = p.lowestTag, max(p.lowestTag, tag+1)
	}
	var n int64
	for t := first; t <= tag; t++ {
		if due, ok := p.pending[t]; ok {
			delete(p.pending, t)
			n++
			if confirmed {
				s.observe(&s.confirmLatency, due, p.readAt)
			}
		}
	}
	if confirmed {
		s.count(&s.confirmed, n, p.readAt)
	} else {
		s.nacked.Add(n)
	}
	wait.Signal(p.confirmed)
	return nil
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
