package workload

import (
	"context"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/chaos/streamconn"
)

const (
	// streamWindow limits a publisher's unconfirmed entries.
	streamWindow = 16
	// streamResendAfter is the confirm timeout of a named publisher.
	streamResendAfter = 2 * time.Second

	txPublisher = "events-tx"
	txNode      = 3
)

// streamPublisher publishes over the stream protocol. A named publisher moves between nodes and resends its unconfirmed entries. An unnamed
// publisher never resends, and keeps its connection, so that a missing confirm is noticed.
//
// A restarting publisher is named, but behaves like a restarted application on each connection. It abandons its unconfirmed entries, and
// numbers new messages from the stored ID. It loses messages if an abandoned entry raises that ID later.
type streamPublisher struct {
	*streamWorkload
	name, stream string
	node         int
	period       time.Duration
	backlog      int // number of large messages that are sent first, without pauses
	named        bool
	restarting   bool
	large        bool // all messages are large
	subBatches   bool
	rng          *rand.Rand

	seq     int
	id      uint64 // the latest publishing ID, which equals seq unless the publisher is restarting
	pending []pendingEntry
}

// pendingEntry holds the messages from first to last.
type pendingEntry struct {
	streamconn.Entry
	first, last int
	sent        time.Time
}

func (p *streamPublisher) run(ctx context.Context) {
	for ok := true; ok && !p.finished(); ok = sleep(ctx, retryDelay) {
		p.noteEnd(p.name, p.node, p.withStreamConn(ctx, p.node, p.publish))
		if p.named {
			p.node = p.after(p.node, 1)
		}
		if !p.named || p.restarting {
			p.settle(history.Unconfirmed, func(uint64) bool { return true })
		}
	}
}

func (p *streamPublisher) finished() bool {
	return p.isDraining() && len(p.pending) == 0 && p.seq >= p.backlog
}

func (p *streamPublisher) publish(conn *streamconn.Conn) error {
	if err := p.declare(conn); err != nil {
		return err
	}
	for !p.finished() {
		for due := !p.isDraining(); len(p.pending) < streamWindow && (due || p.seq < p.backlog); due = false {
			if err := p.sendNew(conn); err != nil {
				return err
			}
		}
		if p.named && p.rng.IntN(12) == 0 { // leave while an entry is in flight
			return nil
		}
		if err := p.receiveUntil(conn, time.Now().Add(p.period)); err != nil {
			return err
		}
		if p.named && len(p.pending) > 0 && time.Since(p.pending[0].sent) > streamResendAfter {
			return errors.New("no confirm in time")
		}
	}
	return nil
}

// declare adds the publisher. A named publisher then resends its pending entries: either all, or those after its stored ID.
func (p *streamPublisher) declare(conn *streamconn.Conn) error {
	if !p.named {
		return conn.DeclarePublisher("", p.stream)
	}
	if p.restarting {
		return p.restart(conn)
	}
	if err := conn.DeclarePublisher(p.name, p.stream); err != nil {
		return err
	}
	stored, err := p.querySequence(conn, p.node)
	if err != nil {
		return err
	}
	if p.rng.IntN(2) == 0 {
		p.settle(history.Confirm, func(id uint64) bool { return id <= stored })
	}
	for i := range p.pending {
		p.pending[i].sent = time.Now()
		if err := conn.Publish(p.pending[i].Entry); err != nil {
			return err
		}
	}
	return nil
}

// restart declares the publisher and queries its ID, in either order, because the official clients differ in that.
func (p *streamPublisher) restart(conn *streamconn.Conn) (err error) {
	queryFirst := p.rng.IntN(2) == 0
	if queryFirst {
		p.id, err = conn.QuerySequence(p.name, p.stream)
	}
	if err == nil {
		err = conn.DeclarePublisher(p.name, p.stream)
	}
	if err == nil && !queryFirst {
		p.id, err = conn.QuerySequence(p.name, p.stream)
	}
	return err
}

func (p *streamPublisher) querySequence(conn *streamconn.Conn, node int) (uint64, error) {
	since := p.rec.Now()
	id, err := conn.QuerySequence(p.name, p.stream)
	if err == nil {
		p.rec.Record(history.Event{Type: history.StreamSequence, Target: p.stream, Client: p.name, Seq: int(id), Node: node, Since: since})
	}
	return id, err
}

func (p *streamPublisher) sendNew(conn *streamconn.Conn) (err error) {
	count, filter := 1, []string{"", filterValue, "blue"}[p.rng.IntN(3)]
	if p.subBatches && p.rng.IntN(2) == 0 {
		count, filter = 2+p.rng.IntN(3), ""
	}
	e := pendingEntry{first: p.seq + 1, sent: time.Now()}
	var messages [][]byte
	for range count {
		p.seq++
		size := p.rng.IntN(p.StreamSizes.Large / 8)
		if p.large || p.seq <= p.backlog {
			size = p.StreamSizes.Large
		}
		messages = append(messages, dataSection(streamBody(p.name, p.seq, size)))
		p.rec.Record(history.Event{Type: history.Publish, Client: p.name, Seq: p.seq, Node: p.node, Queues: streamReaders(p.stream, filter)})
	}
	e.last, p.id = p.seq, p.id+uint64(count)
	e.Entry = streamconn.Message(p.id, messages[0])
	if count > 1 {
		e.Entry, err = streamconn.SubBatch(p.id, messages, p.rng.IntN(4) > 0)
	}
	if err != nil {
		return err
	}
	e.Filter = filter
	p.pending = append(p.pending, e)
	return conn.Publish(e.Entry)
}

// dataSection returns an AMQP 1.0 message that has only a body.
func dataSection(body []byte) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{0x00, 0x53, 0x75, 0xb0}, uint32(len(body))), body...)
}

func (p *streamPublisher) receiveUntil(conn *streamconn.Conn, deadline time.Time) error {
	for {
		event, err := conn.Next(deadline)
		if err != nil || event == nil {
			return err
		}
		switch ids := event.(type) {
		case streamconn.Confirmed:
			p.settle(history.Confirm, func(id uint64) bool { return slices.Contains(ids, id) })
		case streamconn.Failed:
			if p.named {
				return errors.New("an entry got a publish error")
			}
			p.settle(history.Unconfirmed, func(id uint64) bool { return slices.Contains(ids, id) })
		}
	}
}

// settle records an outcome for the messages of the selected pending entries, and forgets those entries.
func (p *streamPublisher) settle(outcome history.Type, selected func(id uint64) bool) {
	p.pending = slices.DeleteFunc(p.pending, func(e pendingEntry) bool {
		for seq := e.first; selected(e.ID) && seq <= e.last; seq++ {
			p.rec.Record(history.Event{Type: outcome, Client: p.name, Seq: seq})
		}
		return selected(e.ID)
	})
}

// commitTransactions publishes each message to two streams in one AMQP transaction. It rolls some transactions back.
func (w *streamWorkload) commitTransactions(ctx context.Context) {
	streams, seq := []string{eventStream, partition1}, 0
	w.reconnecting(ctx, txNode, func(s *session) {
		for err := s.do((*amqp.Channel).Tx); err == nil && w.pace(ctx, 3*slowPeriod); {
			seq++
			e := history.Event{Type: history.StreamCommit, Client: txPublisher, Seq: seq, Node: txNode, Queues: streams, Outcome: history.Refused, Detail: "rolled back"}
			w.rec.Record(history.Event{Type: history.Publish, Client: txPublisher, Seq: seq, Node: txNode, Queues: append(streamReaders(eventStream, ""), partition1)})
			err = s.do(func(ch *amqp.Channel) error { return transactStreams(ch, &e, w.withTrace(nil)) })
			if err != nil {
				e.Detail = err.Error()
			}
			w.rec.Record(e)
			outcome := history.Unconfirmed
			if e.Outcome == history.OK {
				outcome = history.Confirm
			}
			w.rec.Record(history.Event{Type: outcome, Client: txPublisher, Seq: seq})
		}
		if w.isDraining() {
			<-ctx.Done()
		}
	})
}

// transactStreams runs the transaction that e describes, and stores the outcome of its commit in e.
func transactStreams(ch *amqp.Channel, e *history.Event, headers amqp.Table) error {
	m := amqp.Publishing{DeliveryMode: amqp.Persistent, Headers: headers, Body: streamBody(e.Client, e.Seq, 0)}
	for _, stream := range e.Queues {
		if err := ch.Publish("", stream, false, false, m); err != nil {
			return err
		}
	}
	if e.Seq%5 == 0 {
		return ch.TxRollback()
	}
	err := ch.TxCommit()
	e.Outcome, e.Detail = CommitOutcome(err), ""
	return err
}
