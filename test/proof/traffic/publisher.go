package traffic

import (
	"context"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// paceEvery is how often a publisher checks whether its rate allows more messages.
const paceEvery = 2 * time.Millisecond

// Publisher publishes persistent messages to one queue at a fixed rate, with confirms. After a node failure, it connects to the next node
// and resends the unconfirmed messages with new IDs.
type Publisher struct {
	Ledger *Ledger
	Addrs  []string // tried in order
	Queue  string
	Rate   int // messages a second
	Window int // maximum number of unconfirmed messages
	Size   int // bytes of a body

	*mobile
	body  []byte
	again int // number of unconfirmed messages to resend with new IDs
}

// NewPublisher returns a publisher. Call Run to start it.
func NewPublisher(p Publisher) *Publisher {
	p.mobile = newMobile()
	return &p
}

// Run publishes until ctx ends.
func (p *Publisher) Run(ctx context.Context) error {
	nodes := &ring{addrs: p.Addrs}
	var moving *move
	for {
		c, err := nodes.connect(ctx)
		if err != nil {
			return nil // ctx has ended
		}
		addr := nodes.current()
		s, err := p.open(c)
		if err != nil {
			c.Drop()
			nodes.next()
			continue
		}
		p.node.Store(&addr)
		if moving != nil {
			close(moving.done)
		}
		moving = s.run(ctx)
		p.node.Store(nil)
		c.Drop()
		p.again += s.outstanding
		p.Ledger.unknown(s.outstanding)
		switch {
		case ctx.Err() != nil:
			return nil
		case moving != nil:
			nodes.use(moving.to)
		default:
			nodes.next()
		}
	}
}

// publishing is the state of one channel.
type publishing struct {
	*Publisher
	ch          *amqp.Channel
	session     uint32
	confirms    <-chan amqp.Confirmation
	outstanding int
}

func (p *Publisher) open(c *Conn) (*publishing, error) {
	ch, err := c.Channel()
	if err != nil {
		return nil, fmt.Errorf("channel: %w", err)
	}
	if err := ch.Confirm(false); err != nil {
		return nil, fmt.Errorf("confirm mode: %w", err)
	}
	return &publishing{
		Publisher: p, ch: ch, session: p.Ledger.begin(),
		confirms: ch.NotifyPublish(make(chan amqp.Confirmation, p.Window)), // buffers a full window, so the library's reader never blocks
	}, nil
}

// run publishes until Move is called. It then waits for the outstanding confirms and returns the move request. It returns early if the
// connection is lost or ctx ends.
func (s *publishing) run(ctx context.Context) *move {
	tick := time.NewTicker(paceEvery)
	defer tick.Stop()
	begin, sent := time.Now(), 0
	var leaving *move
	for {
		if leaving != nil && s.outstanding == 0 {
			return leaving
		}
		moves := s.moves
		if leaving != nil {
			moves = nil
		}
		select {
		case c, open := <-s.confirms:
			if !open {
				if leaving != nil { // a move is already pending
					return leaving
				}
				return nil
			}
			s.outstanding--
			s.Ledger.confirmed(ID{s.session, c.DeliveryTag}, c.Ack, time.Now())
			if !c.Ack {
				s.again++
			}
		case m := <-moves:
			leaving = &m
		case now := <-tick.C:
			if leaving != nil {
				continue
			}
			due := int(now.Sub(begin).Seconds() * float64(s.Rate))
			for (s.again > 0 || sent < due) && s.outstanding < s.Window {
				if s.again > 0 {
					s.again--
				} else {
					sent++
				}
				if s.send(ctx) != nil {
					return nil
				}
			}
			sent = max(sent, due-s.Rate/10) // after a stall, catch up by at most 0.1 s worth of messages
		case <-ctx.Done():
			return nil
		}
	}
}

func (s *publishing) send(ctx context.Context) error {
	id := s.Ledger.sending(s.session)
	s.outstanding++
	s.body = id.encode(s.body, s.Size)
	err := s.ch.PublishWithContext(ctx, "", s.Queue, false, false,
		amqp.Publishing{DeliveryMode: amqp.Persistent, Body: s.body})
	if err != nil {
		return fmt.Errorf("publish: %w", err)
	}
	return nil
}
