package dualread

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/forward"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/xslices"
)

// streamTimeout is the timeout for reading a message a second time, over the other protocol.
const streamTimeout = 30 * time.Second

// Stream reads a stream queue over AMQP 1.0, starting at offset. If a message's original protocol is uncertain, a second consumer also
// reads the message over AMQP 0-9-1.
func Stream(cfg Config, offset int64) forward.OpenSource {
	open := forward.FromReceiver(func(ctx context.Context, prefetch int, _ bool) (*amqpclient.Receiver, error) {
		return cfg.dial10(ctx, offset, prefetch)
	})
	return func(ctx context.Context, prefetch int, noAck bool) (forward.Source, error) {
		source, err := open(ctx, prefetch, noAck)
		if err != nil {
			return nil, err
		}
		return &streamSource{Source: source, cfg: cfg, next: offset}, nil
	}
}

type streamSource struct {
	forward.Source
	cfg Config

	mu     sync.Mutex // serializes Receive and Close
	next   int64
	second forward.Source // the AMQP 0-9-1 consumer; nil until first needed
	ahead  []forward.Message
	only10 bool // set once the AMQP 0-9-1 consumer has ended
}

func (s *streamSource) Receive(ctx context.Context) ([]forward.Message, error) {
	messages, err := s.Source.Receive(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, m := range messages {
		d := parse10(m.Tag, m.Body)
		if err := s.complete(ctx, &d); err != nil {
			return messages[:i], fmt.Errorf("cannot read offset %d: %w", d.offset, err)
		}
		messages[i], s.next = d.Message, d.offset+1
	}
	return messages, err
}

func (s *streamSource) complete(ctx context.Context, d *delivery) error {
	d.offset = max(d.offset, s.next) // an unparsable message has no offset, so use the next expected offset
	if d.origin != native && !s.only10 {
		m, err := s.read091(ctx, d.offset)
		if err == nil {
			m.Tag = d.Tag
			d.Message = m
			if d.origin == doubtful {
				return resolveDoubt(&d.Message, d.head, d.offset)
			}
			return nil
		}
		// RabbitMQ ends the AMQP 0-9-1 consumer with INTERNAL_ERROR if it cannot convert a later message. After that error, read over AMQP
		// 1.0 only. Nothing is lost, because RabbitMQ's streams store messages in AMQP 1.0 format.
		s.only10 = s.cfg.RabbitMQ && amqpclient.HasCode(err, wire.InternalError)
		if !s.only10 {
			return err
		}
	}
	return wrap(&d.Message, slices.Concat(d.head, d.Body), d.offset)
}

func (s *streamSource) read091(ctx context.Context, offset int64) (m forward.Message, err error) {
	for {
		if len(s.ahead) == 0 {
			if err := s.readAhead(ctx, offset); err != nil {
				return m, err
			}
		}
		m, s.ahead = s.ahead[0], s.ahead[1:]
		view, err := wire.ViewProperties(m.Properties)
		if err != nil {
			return m, err
		}
		header, _ := view.Header(streamOffset)
		if at, _ := topology.Integer(header); at == offset {
			return m, nil
		} else if at > offset {
			return m, errors.New("retention has just removed it; migrate again")
		}
	}
}

func (s *streamSource) readAhead(ctx context.Context, offset int64) (err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, streamTimeout, errors.New("the source stopped delivering"))
	defer cancel()
	if s.second == nil {
		if s.second, err = s.cfg.dial091(ctx, wire.Table{streamOffset: offset}, forward.DefaultPrefetch); err != nil {
			return err
		}
	}
	if s.ahead, err = s.second.Receive(ctx); err != nil {
		return err
	}
	tags := xslices.Map(s.ahead, func(m forward.Message) uint64 { return m.Tag })
	return s.second.Ack(tags)
}

func (s *streamSource) Close(ctx context.Context) error {
	err := s.Source.Close(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.only10 = true
	if s.second != nil {
		_ = s.second.Close(ctx) // ignore the error: acknowledgements remove nothing from a stream, so losing them is harmless
	}
	return err
}

// LastOffset returns the last offset of a non-empty stream, by reading its last chunk over AMQP 1.0.
func LastOffset(ctx context.Context, cfg Config) (int64, error) {
	r, err := cfg.dial10(ctx, "last", 0)
	if err != nil {
		return 0, err
	}
	last := int64(-1)
	err = r.Fetch(ctx, math.MaxUint16, func(transfers []amqpclient.Transfer) error {
		last = parse10(0, transfers[len(transfers)-1].Payload).offset
		return nil
	})
	if err == nil && last < 0 {
		err = errors.New("the source delivers no valid message over AMQP 1.0")
	}
	return last, errors.Join(err, r.Close(ctx))
}
