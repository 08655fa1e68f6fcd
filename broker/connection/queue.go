package connection

import (
	"context"
	"crypto/rand"
	"errors"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
)

func (ch *channel) queueMethod(ctx context.Context, m wire.Method) error {
	if m, ok := m.(*wire.QueuePurge); ok {
		return ch.purge(ctx, m)
	}
	if err := ch.requireLease(ctx); err != nil {
		switch m := m.(type) {
		case *wire.QueueDeclare:
			return about(ch.c.vhost, m.Queue, err)
		case *wire.QueueDelete:
			return about(ch.c.vhost, m.Queue, err)
		}
		return err
	}
	switch m := m.(type) {
	case *wire.QueueDeclare:
		return ch.declareQueue(ctx, m)
	case *wire.QueueBind:
		b, err := ch.queueBinding(m.Queue, m.Exchange, m.RoutingKey, m.Arguments)
		if err != nil {
			return err
		}
		if err := ch.bind(ctx, b, topology.Bind{Binding: b, Connection: ch.c.id}); err != nil {
			return err
		}
		ch.answer(m.NoWait, &wire.QueueBindOk{})
	case *wire.QueueUnbind:
		b, err := ch.queueBinding(m.Queue, m.Exchange, m.RoutingKey, m.Arguments)
		if err != nil {
			return err
		}
		if err := ch.bind(ctx, b, topology.Unbind{Binding: b, Connection: ch.c.id}); err != nil {
			return err
		}
		ch.send(&wire.QueueUnbindOk{})
	case *wire.QueueDelete:
		return ch.deleteQueue(ctx, m)
	}
	return nil
}

// queueName is what a client means by a queue's name: none is the queue that the
// channel declared last (E8).
func (ch *channel) queueName(name string) (string, error) {
	if name != "" {
		return topology.CleanName(name), nil
	}
	if ch.lastQueue == "" {
		return "", fault(wire.NotFound, "no previously declared queue")
	}
	return ch.lastQueue, nil
}

// findQueue finds a queue that the connection may use, as far as this node knows.
func (ch *channel) findQueue(name string) (q *topology.Queue, err error) {
	err = ch.view(func(t *topology.Topology) (err error) {
		q, err = t.FindQueue(ch.c.vhost, name, ch.c.id)
		return err
	})
	return q, err
}

// queueNamed is findQueue for a client: what it refuses is so.
func (ch *channel) queueNamed(ctx context.Context, name string) (q *topology.Queue, err error) {
	err = ch.surely(ctx, func(t *topology.Topology) (err error) {
		q, err = t.FindQueue(ch.c.vhost, name, ch.c.id)
		return err
	})
	return q, err
}

func (ch *channel) queueBinding(name, exchange, key string, args wire.Table) (topology.Binding, error) {
	q, err := ch.queueName(name)
	if err != nil {
		return topology.Binding{}, err
	}
	if topology.IsReplyQueue(q) {
		return topology.Binding{}, fault(wire.AccessRefused, "cannot bind or unbind to a volatile (direct reply-to) queue")
	}
	if name == "" && key == "" {
		key = q
	}
	return topology.Binding{
		VHost: ch.c.vhost, Source: topology.CleanName(exchange), Destination: q, RoutingKey: key, Arguments: args,
	}, nil
}

// declareQueue runs queue.declare (E1 to E10).
func (ch *channel) declareQueue(ctx context.Context, m *wire.QueueDeclare) error {
	find := ch.declaredQueue
	switch {
	case m.Queue == topology.ReplyTo:
		ch.answer(m.NoWait, &wire.QueueDeclareOk{Queue: topology.ReplyTo, ConsumerCount: 1})
		return nil
	case topology.IsReplyQueue(m.Queue):
		find = ch.replyQueue
	case m.Passive:
		find = ch.passiveQueue
	}
	var ok wire.QueueDeclareOk
	var q *topology.Queue
	for began, missed := time.Now(), queue.ID(0); ; {
		var created bool
		var err error
		if q, created, err = find(ctx, m); err != nil {
			return err
		}
		if !created {
			if err := ch.vouch(ctx); err != nil {
				return about(q.VHost, q.Name, err)
			}
		}
		attempt := time.Now()
		if !created && (!m.NoWait || q.AutoDelete || ch.expires(q)) { // these may be on their way out
			err = ch.count(ctx, q, &ok)
		}
		if errors.Is(err, leader.ErrNoQueue) && q.ID != missed && ch.current(ctx) {
			missed = q.ID
			continue // deleted, which this node had not heard of
		}
		if mayBeRemoved(err, began) && ch.stillLeased(ctx, attempt) && ch.outlive(ctx) {
			continue
		}
		if err != nil {
			return about(q.VHost, q.Name, err)
		}
		break
	}
	ok.Queue, ch.lastQueue = q.Name, q.Name
	ch.answer(m.NoWait, &ok)
	return nil
}

// A queue that is being deleted is gone in a moment, or is found to stay within seconds.
const dyingPause = 30 * time.Millisecond

// outlive lets a queue go that is being deleted, as an auto-delete one when its only client connects again: who declares
// it gets a new one.
func (ch *channel) outlive(ctx context.Context) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(dyingPause):
		ch.current(ctx) // if this fails, the lease is enough
		return ctx.Err() == nil
	}
}

// countTimeout is longer than another node usually needs to lead a queue whose leader has died.
const countTimeout = 3 * time.Second

// count fills in what declare-ok says of a queue that was there. One that nobody leads is there, too: its counts
// are 0 then, as in RabbitMQ, or an application could not start for one of its many queues. The exceptions are a
// transient queue, which is lost with its node, and a queue that expires unless its leader records the declare.
func (ch *channel) count(ctx context.Context, q *topology.Queue, ok *wire.QueueDeclareOk) error {
	both, cancel := context.WithTimeout(ctx, catchUpMax+countTimeout)
	defer cancel()
	ch.catchUp(both, q.ID)
	asked, cancel := context.WithTimeout(both, min(countTimeout, ch.c.cfg.CallTimeout))
	defer cancel()
	ready, consumers, err := ch.c.cfg.Queues.Counts(asked, q.ID)
	ok.MessageCount, ok.ConsumerCount = clip(ready), clip(consumers)
	if errors.Is(err, leader.ErrUnavailable) && ctx.Err() == nil && (q.Group != 0 || topology.IsReplyQueue(q.Name)) && !ch.expires(q) {
		return nil
	}
	return err
}

// passiveQueue finds a queue by its name: without one it is not the channel's last.
func (ch *channel) passiveQueue(ctx context.Context, m *wire.QueueDeclare) (*topology.Queue, bool, error) {
	name := topology.CleanName(m.Queue)
	if err := ch.allowAny(false, name); err != nil {
		return nil, false, err
	}
	if err := ch.awaitCleanup(ctx, Cleanup.AwaitQueueCleanup, name); err != nil {
		return nil, false, err
	}
	q, err := ch.queueNamed(ctx, name)
	return q, false, err
}

// declaredQueue finds an equivalent queue, which costs no change of the
// definitions, or makes one.
func (ch *channel) declaredQueue(ctx context.Context, m *wire.QueueDeclare) (*topology.Queue, bool, error) {
	declare := topology.DeclareQueue{Queue: topology.Queue{
		VHost: ch.c.vhost, Name: topology.CleanName(m.Queue),
		Durable: m.Durable, Exclusive: m.Exclusive, AutoDelete: m.AutoDelete, Arguments: m.Arguments,
		User: ch.c.identity.Name,
	}}
	q := &declare.Queue
	if q.Name == "" {
		var random [16]byte
		rand.Read(random[:])
		name, err := topology.ServerName(random, m.Arguments)
		if err != nil {
			return nil, false, err
		}
		q.Name, declare.ServerNamed = name, true
	}
	if q.Exclusive {
		q.Owner = ch.c.id
	}
	if !declare.ServerNamed && strings.HasPrefix(q.Name, "amq.") { // E9: existing or not
		return nil, false, fault(wire.AccessRefused, "queue name '%s' contains reserved prefix 'amq.*'", q.Name)
	}
	if err := ch.allow(auth.Configure, false, q.Name); err != nil {
		return nil, false, err
	}
	if err := ch.awaitCleanup(ctx, Cleanup.AwaitQueueCleanup, q.Name); err != nil {
		return nil, false, err
	}
	ch.c.cfg.Stats.AddChurn(stats.QueueDeclared, 1)
	for tries := 0; ; tries++ {
		known, now, err := ch.equivalent(ctx, q)
		if err != nil || known != nil && now == known {
			return known, false, err
		}
		if err := ch.mayDeadLetter(now); err != nil {
			return nil, false, err
		}
		var c topology.Command = declare
		if known != nil {
			c = topology.ReviseQueue{Queue: *q}
		}
		ch.c.owner = ch.c.owner || q.Exclusive // before, as the outcome of a failure is not known
		result, err := ch.change(ctx, c)
		// Meanwhile another client may have made the queue, which is to be changed then, or deleted it.
		raced := errors.Is(err, topology.ErrNotFound) && known != nil || errors.Is(err, topology.ErrPreconditionFailed) && known == nil
		if raced && ch.c.cfg.ReviseQueues && tries == 0 {
			continue
		}
		if err != nil {
			return nil, false, about(q.VHost, q.Name, err)
		}
		return result.Queue, result.Created, nil
	}
}

// equivalent finds the queue that a declaration is about, nil if there is none, and what the declaration
// makes of it: the same queue, unless declarations may change queues here. What is refused is so.
func (ch *channel) equivalent(ctx context.Context, q *topology.Queue) (known, now *topology.Queue, err error) {
	check := topology.CheckQueueEquivalent
	if ch.c.cfg.RelaxedRedeclare {
		check = topology.CheckRelaxed
	}
	err = ch.surely(ctx, func(t *topology.Topology) (err error) {
		if known, now = t.Queue(q.VHost, q.Name), q; known == nil {
			return nil
		}
		t.Complete(q)
		now, err = known, check(known, q)
		if relaxed := err == nil && ch.c.cfg.RelaxedRedeclare && known.Type() != q.Type(); ch.c.cfg.ReviseQueues && !relaxed {
			now, err = topology.Revise(known, q)
		}
		return err
	})
	return known, now, err
}

// mayDeadLetter asks for the rights that the dead-letter exchange of a queue takes that is made or changed (E20).
func (ch *channel) mayDeadLetter(q *topology.Queue) error {
	deadLetters, ok := q.Arguments["x-dead-letter-exchange"].(string)
	if !ok {
		return nil
	}
	if err := ch.allow(auth.Read, false, q.Name); err != nil {
		return err
	}
	return ch.allow(auth.Write, true, deadLetters)
}

// purge runs queue.purge (F5). Reply queues keep nothing.
func (ch *channel) purge(ctx context.Context, m *wire.QueuePurge) error {
	if topology.IsReplyQueue(m.Queue) {
		ch.answer(m.NoWait, &wire.QueuePurgeOk{})
		return nil
	}
	q, err := ch.readable(ctx, m.Queue)
	if err != nil {
		return err
	}
	if q.Stream() {
		return fault(wire.NotImplemented, "queue.purge not supported by stream queues queue '%s' in vhost '%s'", q.Name, q.VHost)
	}
	asked, cancel := ch.call(ctx)
	defer cancel()
	ch.catchUp(asked, q.ID)
	purged, err := ch.c.cfg.Queues.Purge(asked, q.ID)
	if err != nil {
		return about(q.VHost, q.Name, err)
	}
	ch.answer(m.NoWait, &wire.QueuePurgeOk{MessageCount: clip(purged)})
	return nil
}

// deleteQueue runs queue.delete (F6): a missing queue is fine.
func (ch *channel) deleteQueue(ctx context.Context, m *wire.QueueDelete) error {
	name, err := ch.queueName(m.Queue)
	if err != nil {
		return err
	}
	if err := ch.allow(auth.Configure, false, name); err != nil {
		return err
	}
	if topology.IsReplyQueue(name) { // it goes with its consumer alone
		ch.answer(m.NoWait, &wire.QueueDeleteOk{})
		return nil
	}
	q, err := ch.queueNamed(ctx, name)
	var deleted uint64
	switch {
	case errors.Is(err, topology.ErrNotFound):
	case err != nil:
		return err
	default:
		asked, cancel := ch.call(ctx)
		defer cancel()
		ch.catchUp(asked, q.ID)
		stream := q.Stream() // goes whoever reads it, and counts nothing, as in RabbitMQ
		deleted, err = ch.c.cfg.Queues.Delete(asked, *q, m.IfUnused && !stream, m.IfEmpty && !stream, ch.c.id)
		switch {
		case err == nil:
			ch.changed(topology.Change{Kind: topology.QueueRemoved, Queue: q})
		case !errors.Is(err, topology.ErrNotFound):
			return about(q.VHost, q.Name, err)
		}
		if stream {
			deleted = 0
		}
	}
	ch.answer(m.NoWait, &wire.QueueDeleteOk{MessageCount: clip(deleted)})
	return nil
}
