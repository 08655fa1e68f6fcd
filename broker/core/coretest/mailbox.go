package coretest

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/inflight"
	"github.com/warrenmq/warren/internal/xslices"
)

// mailbox is a queue. The broker's mutex guards it.
type mailbox struct {
	b     *Broker
	def   *topology.Queue
	next  uint64
	ready []leader.Delivery // in sequence order
	subs  []*sub
	used  bool // had a consumer

	skipped int
}

// sub is a consumer, or the owner of a message fetched with basic.get.
type sub struct {
	memory   *inflight.Holder
	q        *mailbox
	consumer leader.Consumer
	sink     core.Deliveries // nil for basic.get
	messages int
	bytes    int64
	held     map[uint64]leader.Delivery
	active   bool
	drains   []drain
}

func (q *mailbox) add(m queue.Message) {
	q.ready = append(q.ready, leader.Delivery{Seq: q.next, Message: m})
	q.next++
	q.dispatch()
}

// dispatch delivers ready messages round-robin to the consumers with the highest priority.
func (q *mailbox) dispatch() {
	defer q.finishDrains()
	for len(q.ready) > 0 {
		var best *sub
		for _, s := range q.subs {
			if s.active && s.bytes > 0 && (s.consumer.Messages < 0 || s.messages > 0) && (best == nil || s.consumer.Priority > best.consumer.Priority) {
				best = s
			}
		}
		if best == nil {
			return
		}
		q.subs = append(slices.DeleteFunc(q.subs, func(s *sub) bool { return s == best }), best)
		d := q.ready[0]
		q.ready = q.ready[1:]
		best.messages--
		best.bytes -= d.Cost()
		if !best.consumer.NoAck {
			best.held[d.Seq] = d
		}
		sink := best.sink
		q.b.later(func() {
			best.memory.Arrive(1, d.Cost(), new(atomic.Int64))
			sink.Deliver([]leader.Delivery{d})
		})
	}
}

func (q *mailbox) consumers() int {
	return xslices.Count(q.subs, func(s *sub) bool { return s.active && s.sink != nil })
}

func (q *mailbox) removed() {
	for _, s := range q.subs {
		if s.active && s.sink != nil {
			s.active = false
			sink := s.sink
			q.b.later(func() { sink.Cancelled(leader.ErrNoQueue) })
		}
	}
}

// unused deletes an auto-delete queue once its last consumer is gone.
func (q *mailbox) unused() {
	if !q.b.lazy && q.def.AutoDelete && q.used && q.consumers() == 0 && q.b.queues[q.def.ID] == q {
		q.b.apply(topology.DeleteQueue{VHost: q.def.VHost, Name: q.def.Name, ID: q.def.ID})
	}
}

// Subscribe adds a consumer.
func (b *Broker) Subscribe(ctx context.Context, id queue.ID, c leader.Consumer, sink core.Deliveries) (core.Subscription, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	q := b.queues[id]
	if q == nil {
		return nil, leader.ErrNoQueue
	}
	for _, s := range q.subs {
		if s.active && s.sink != nil && (s.consumer.Exclusive || c.Exclusive) {
			return nil, leader.ErrExclusive
		}
	}
	s := &sub{q: q, consumer: c, sink: sink, messages: c.Messages, bytes: c.Bytes, held: make(map[uint64]leader.Delivery), active: true}
	q.subs = append(q.subs, s)
	q.used, s.memory = true, inflight.HolderOf(ctx)
	q.dispatch()
	return handle{b, s}, nil
}

// Get takes one message.
func (b *Broker) Get(ctx context.Context, id queue.ID, noAck bool) (d leader.Delivery, remaining uint64, held core.Subscription, ok bool, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	q := b.queues[id]
	if q == nil {
		return d, 0, nil, false, leader.ErrNoQueue
	}
	if len(q.ready) == 0 {
		return d, 0, nil, false, nil
	}
	d = q.ready[0]
	memory := inflight.HolderOf(ctx)
	reserved := memory.TryReserve(d.Cost(), d.Cost())
	if reserved == 0 {
		return leader.Delivery{}, 0, nil, false, &inflight.Shortage{Cost: d.Cost()}
	}
	memory.Arrive(1, d.Cost(), new(atomic.Int64))
	q.ready = q.ready[1:]
	if noAck {
		return d, uint64(len(q.ready)), nil, true, nil
	}
	s := &sub{q: q, held: map[uint64]leader.Delivery{d.Seq: d}}
	q.subs = append(q.subs, s)
	return d, uint64(len(q.ready)), handle{b, s}, true, nil
}

// Purge drops the ready messages.
func (b *Broker) Purge(_ context.Context, id queue.ID) (uint64, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	q := b.queues[id]
	if q == nil {
		return 0, leader.ErrNoQueue
	}
	n := len(q.ready)
	q.ready = nil
	return uint64(n), nil
}

// Counts counts ready messages and consumers.
func (b *Broker) Counts(_ context.Context, id queue.ID) (ready uint64, consumers int, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	q := b.queues[id]
	if q == nil {
		return 0, 0, leader.ErrNoQueue
	}
	return uint64(len(q.ready)), q.consumers(), nil
}

// Delete deletes a queue.
func (b *Broker) Delete(_ context.Context, def topology.Queue, ifUnused, ifEmpty bool, connectionID string) (uint64, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	q := b.queues[def.ID]
	switch {
	case q == nil:
		return 0, nil
	case ifUnused && q.consumers() > 0:
		return 0, topology.QueueInUse(&def)
	case ifEmpty && len(q.ready) > 0:
		return 0, topology.QueueNotEmpty(&def)
	}
	n := len(q.ready)
	_, err := b.apply(topology.DeleteQueue{VHost: def.VHost, Name: def.Name, ID: def.ID, Connection: connectionID})
	return uint64(n), err
}

// Queue finds a queue's definition.
func (b *Broker) Queue(vhost, name string) *topology.Queue {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.topology.Queue(vhost, name)
}

// Put puts a message into a queue, as if another node's client had published it.
func (b *Broker) Put(vhost, name, body string) {
	id := b.Queue(vhost, name).ID
	b.mu.Lock()
	defer b.mu.Unlock()
	b.queues[id].add(queue.Message{RoutingKey: name, Properties: []byte{0, 0}, Body: []byte(body)})
}

// FlagRedelivered marks a queue's ready messages as redelivered, as a new leader does for possibly delivered messages.
func (b *Broker) FlagRedelivered(vhost, name string) {
	id := b.Queue(vhost, name).ID
	b.mu.Lock()
	defer b.mu.Unlock()
	for i := range b.queues[id].ready {
		b.queues[id].ready[i].Redelivered = true
	}
}

// Skipped returns the number of a queue's messages that were settled with leader.Skip.
func (b *Broker) Skipped(vhost, name string) int {
	id := b.Queue(vhost, name).ID
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.queues[id].skipped
}

// Failures returns the sum of the failed deliveries of a queue's ready messages.
func (b *Broker) Failures(vhost, name string) (n uint32) {
	id := b.Queue(vhost, name).ID
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, d := range b.queues[id].ready {
		n += d.Failed
	}
	return n
}

// Held counts a queue's unacknowledged messages.
func (b *Broker) Held(vhost, name string) (n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	def := b.topology.Queue(vhost, name)
	if def == nil {
		return 0
	}
	for _, s := range b.queues[def.ID].subs {
		n += len(s.held)
	}
	return n
}

// handle implements core.Subscription for a sub.
type handle struct {
	b *Broker
	s *sub
}

func (h handle) Settle(answer leader.Outcome, ranges []queue.Range) {
	h.b.mu.Lock()
	defer h.b.mu.Unlock()
	for _, r := range ranges {
		for seq := r.First; seq <= r.Last; seq++ {
			h.s.settle(seq, answer)
		}
	}
	h.s.q.dispatch()
}

func (h handle) Settled(ctx context.Context) error {
	if h.b.OnSettled != nil {
		return h.b.OnSettled(ctx)
	}
	return nil
}

func (s *sub) settle(seq uint64, answer leader.Outcome) {
	d, ok := s.held[seq]
	if !ok {
		return
	}
	delete(s.held, seq)
	if answer == leader.Skip {
		s.q.skipped++
	}
	if answer.Basic() == leader.Ack || answer == leader.Reject {
		return
	}
	if answer != leader.Unseen {
		d.Returned++
		if answer == leader.Fail || (answer == leader.Requeue && s.q.def.Type() != "quorum") {
			d.Failed++
		}
		d.Redelivered = true
	}
	at, _ := slices.BinarySearchFunc(s.q.ready, seq, func(d leader.Delivery, seq uint64) int { return cmp.Compare(d.Seq, seq) })
	s.q.ready = slices.Insert(s.q.ready, at, d)
}

func (h handle) Credit(messages int, bytes int64) {
	h.b.mu.Lock()
	defer h.b.mu.Unlock()
	h.s.messages += messages
	h.s.bytes += bytes
	h.s.q.dispatch()
}

func (h handle) Cancel(ctx context.Context) error {
	done := make(chan struct{})
	h.b.mu.Lock()
	h.s.active = false
	h.s.q.unused()
	h.b.later(func() { close(done) })
	h.b.mu.Unlock()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Active reports whether the consumer is still subscribed. Broker does not implement single active consumer.
func (h handle) Active() bool {
	h.b.mu.Lock()
	defer h.b.mu.Unlock()
	return h.s.active
}

func (h handle) Release(held leader.Outcome) {
	h.b.mu.Lock()
	defer h.b.mu.Unlock()
	s := h.s
	s.active = false
	for seq := range s.held {
		s.settle(seq, held)
	}
	s.q.subs = slices.DeleteFunc(s.q.subs, func(other *sub) bool { return other == s })
	s.q.unused()
	s.q.dispatch()
}

// Released returns immediately, because Release is synchronous in Broker.
func (h handle) Released(context.Context) error { return nil }

// drain is a Drain call that cannot finish until the consumer gets more byte credit.
type drain struct {
	keepCredit bool
	done       func(leader.Drained)
}

func (h handle) Drain(keepCredit bool, done func(leader.Drained)) {
	h.b.mu.Lock()
	defer h.b.mu.Unlock()
	h.s.drains = append(h.s.drains, drain{keepCredit, done})
	h.s.q.dispatch()
}

// finishDrains completes a consumer's pending drains once its message credit is used up or the queue is empty.
func (q *mailbox) finishDrains() {
	for _, s := range q.subs {
		if !s.active || (s.messages > 0 && len(q.ready) > 0) {
			continue
		}
		for _, d := range s.drains {
			ev := leader.Drained{Ready: uint64(len(q.ready))}
			if !d.keepCredit && s.messages > 0 {
				ev.Unused, s.messages = s.messages, 0
			}
			q.b.later(func() { d.done(ev) })
		}
		s.drains = nil
	}
}

// WatchActive does nothing, because Broker does not implement the single active consumer feature.
func (h handle) WatchActive(func(bool)) {}

// Modify annotates and settles a delivery. To simulate a delayed requeue, it leaves the message unacknowledged until m.NotBefore or until
// the consumer is released, whichever comes first.
func (h handle) Modify(outcome leader.Outcome, seq uint64, m leader.Modification) {
	if wait := time.Until(time.UnixMilli(m.NotBefore)); wait > 0 && outcome != leader.Reject {
		time.AfterFunc(wait, func() { h.Modify(outcome, seq, m) })
		return
	}
	h.b.mu.Lock()
	defer h.b.mu.Unlock()
	d, ok := h.s.held[seq]
	if !ok {
		return
	}
	if len(m.Annotations) > 0 {
		d.Message.Extensions = d.Message.Extensions.WithAnnotations(m.Annotations)
	}
	if outcome == leader.Requeue && h.s.q.def.Type() != "quorum" {
		d.Failed-- // cancel out the increment in h.s.settle, because this requeue is not a failure
	}
	h.s.held[seq] = d
	h.s.settle(seq, outcome)
	h.s.q.dispatch()
}
