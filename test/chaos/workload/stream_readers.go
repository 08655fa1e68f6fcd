package workload

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/chaos/streamconn"
	"github.com/warrenmq/warren/test/streamclient"
)

const (
	// streamCredit is a subscription's credit, in chunks.
	streamCredit = 4
	// A reader that moves between nodes stays on each one for a random time up to this limit.
	longestStay = 12 * time.Second
)

// streamSubscription records the reads of one subscription.
type streamSubscription struct {
	*streamWorkload
	start history.Event
	next  int64 // the offset after the last read
	reads int
}

// newSubscription takes a StreamSubscribe event with its reader, stream, node and position. Call it before sending the request.
func (w *streamWorkload) newSubscription(e history.Event) *streamSubscription {
	e.Type, e.Subscription, e.Since = history.StreamSubscribe, int(w.subscriptions.Add(1)), w.rec.Now()
	return &streamSubscription{streamWorkload: w, start: e, next: e.Offset}
}

// subscribe subscribes over the stream protocol.
func (s *streamSubscription) subscribe(conn *streamconn.Conn, properties streamclient.Map) error {
	start := streamclient.Offset(s.start.Offset)
	switch s.start.From {
	case history.FromFirst:
		start = streamclient.First
	case history.FromNext:
		start = streamclient.Next
	case history.FromTime:
		start = streamclient.Timestamp(s.start.Timestamp)
	}
	err := conn.Subscribe(s.start.Target, start, streamCredit, properties)
	if err == nil {
		s.rec.Record(s.start)
	}
	return err
}

// consume subscribes over AMQP 0-9-1. It reads until the deadline or until it has read limit messages, unless limit is 0.
func (s *streamSubscription) consume(ctx context.Context, deadline time.Time, limit int) error {
	args := amqp.Table{"x-stream-offset": string(s.start.From)}
	switch s.start.From {
	case history.FromOffset:
		args["x-stream-offset"] = s.start.Offset
	case history.FromTime:
		args["x-stream-offset"] = time.UnixMilli(s.start.Timestamp)
	case history.FromStored:
		args["x-stream-offset"], args["x-stream-consumer-name"] = "first", s.start.Queue
	}
	session, err := s.dial(ctx, s.start.Node)
	if err != nil {
		return err
	}
	defer session.drop()
	sub, err := s.Clients.subscribe(session, s.start.Node, s.start.Target, s.start.Queue, prefetch, args)
	if err != nil {
		return err
	}
	s.rec.Record(s.start)
	defer time.AfterFunc(time.Until(deadline), session.drop).Stop()
	for d := range sub.deliveries {
		offset, _ := d.Headers["x-stream-offset"].(int64)
		s.record(offset, 0, d.Body)
		if s.start.From == history.FromStored {
			s.recordStore()
		}
		if err := d.Ack(false); err != nil || s.reads == limit {
			return err
		}
	}
	return nil
}

func (s *streamSubscription) record(offset, timestamp int64, body []byte) {
	e := history.Event{Type: history.StreamRead, Target: s.start.Target, Queue: s.start.Queue, Node: s.start.Node, Subscription: s.start.Subscription,
		Offset: offset, Timestamp: timestamp}
	var ok bool
	if e.Client, e.Seq, ok = parseStreamBody(body); !ok {
		e.Type, e.Detail = history.Corrupt, fmt.Sprintf("offset %d through n%d: %.200q", offset, e.Node, body)
	}
	s.rec.Record(e)
	s.next, s.reads = offset+1, s.reads+1
}

func (s *streamSubscription) recordStore() {
	s.rec.Record(history.Event{Type: history.StreamStore, Target: s.start.Target, Queue: s.start.Queue, Node: s.start.Node, Offset: s.next - 1})
}

// recordChunk records a chunk's messages, and replaces its credit. Like the official clients, it drops messages before the start.
func (s *streamSubscription) recordChunk(conn *streamconn.Conn, c streamconn.Chunk) error {
	timestamp := c.Timestamp
	for i, m := range c.Messages {
		if offset := c.First + int64(i); s.reads > 0 || offset >= s.start.Offset {
			s.record(offset, timestamp, s.bodyOf(m))
		}
		timestamp = 0
	}
	return conn.Credit()
}

// bodyOf returns the body of an AMQP 1.0 message. It returns the whole message, which is no valid body, if the message is invalid or if a
// stream publisher's bytes have changed.
func (w *streamWorkload) bodyOf(encoded []byte) []byte {
	var m amqp10.Message
	if err := m.UnmarshalBinary(encoded); err != nil || len(m.Data) != 1 {
		return encoded
	}
	client, _, _ := bytes.Cut(m.Data[0], []byte(" "))
	native := slices.ContainsFunc(w.publishers, func(p *streamPublisher) bool { return p.name == string(client) })
	if native && !bytes.Equal(encoded, dataSection(m.Data[0])) {
		return encoded
	}
	return m.Data[0]
}

// queryOffset returns and records a reader's stored offset.
func (w *streamWorkload) queryOffset(conn *streamconn.Conn, node int, reader, stream string) (int64, error) {
	since := w.rec.Now()
	offset, err := conn.QueryOffset(reader, stream)
	if err == nil {
		w.rec.Record(history.Event{Type: history.StreamQuery, Target: stream, Queue: reader, Node: node, Offset: offset, Since: since})
	}
	return offset, err
}

// queryOffsets queries the stored offset of the main reader of eventStream through each node in turn.
func (w *streamWorkload) queryOffsets(ctx context.Context) {
	for node := 1; w.pace(ctx, retryDelay); node = w.after(node, 1) {
		w.noteEnd("offset queries", node, w.withStreamConn(ctx, node, func(conn *streamconn.Conn) (err error) {
			for i := 0; i < 4 && err == nil && w.pace(ctx, slowPeriod); i++ {
				_, err = w.queryOffset(conn, node, eventStream, eventStream)
			}
			return err
		}))
	}
}

// consumeByName runs a named AMQP consumer that moves between nodes.
func (w *streamWorkload) consumeByName(ctx context.Context) {
	rng := w.random(amqpReader)
	for node := 2; sleep(ctx, retryDelay); node = w.after(node, 1) {
		sub := w.newSubscription(history.Event{Target: eventStream, Queue: amqpReader, Node: node, From: history.FromStored})
		w.noteEnd(amqpReader, node, sub.consume(ctx, time.Now().Add(between(rng, time.Second, longestStay)), 0))
	}
}

// replay briefly reads from random positions, through random nodes and both protocols.
func (w *streamWorkload) replay(ctx context.Context) {
	const reads, stay = 20, time.Second
	rng := w.random("replay")
	for w.pace(ctx, 3*slowPeriod) {
		sub := w.newSubscription(w.drawReplay(rng))
		if rng.IntN(2) == 0 {
			sub.start.Timestamp -= sub.start.Timestamp % 1000 // AMQP 0-9-1 has only seconds
			w.noteEnd(sub.start.Queue, sub.start.Node, sub.consume(ctx, time.Now().Add(stay), reads))
			continue
		}
		w.noteEnd(sub.start.Queue, sub.start.Node, w.withStreamConn(ctx, sub.start.Node, func(conn *streamconn.Conn) error {
			return sub.readWhile(conn, time.Now().Add(stay), func() bool { return sub.reads < reads })
		}))
	}
}

func (w *streamWorkload) drawReplay(rng *rand.Rand) history.Event {
	w.mu.Lock()
	defer w.mu.Unlock()
	e := history.Event{Target: eventStream, Node: 1 + rng.IntN(len(w.hosts)), From: history.FromFirst}
	switch n := rng.IntN(8); {
	case n == 0 || len(w.chunks) == 0:
	case n == 1:
		e.Target = retainedStream
	case n == 2:
		e.From = history.FromNext
	case n < 6:
		e.From, e.Offset = history.FromOffset, rng.Int64N(w.chunks[len(w.chunks)-1].offset+1)
	default:
		e.From, e.Timestamp = history.FromTime, w.chunks[rng.IntN(len(w.chunks))].timestamp
	}
	e.Queue = e.Target + "/replay"
	return e
}

// readWhile subscribes over the stream protocol, and reads until the deadline or until more returns false.
func (s *streamSubscription) readWhile(conn *streamconn.Conn, deadline time.Time, more func() bool) error {
	err := s.subscribe(conn, nil)
	for err == nil && more() {
		var event any
		event, err = conn.Next(deadline)
		chunk, ok := event.(streamconn.Chunk)
		if !ok || err != nil {
			break
		}
		err = s.recordChunk(conn, chunk)
	}
	return err
}
