package workload

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/history"
)

// revertPeriod is the pause between a confirm and the same publisher's next message.
const revertPeriod = 20 * time.Millisecond

// The names of the queues that a round moves end with one of these suffixes.
const (
	movingSuffix = "-moving"
	seldomSuffix = "-moving-seldom"
)

// seldomPause exceeds the usual time between two copies.
const seldomPause = 15 * time.Second

// RevertRound is the workload for faults that revert a majority of disks. The other workloads cannot run then, because their checks assume
// that no committed change is ever lost.
//
// Each node has one publisher, which sends to all queues in turn. Every third queue has a consumer, and the others keep their messages
// until the audit. A revert may erase a declaration, so messages are mandatory, and a client declares a missing queue again.
type RevertRound struct {
	c          *Clients
	prefix     string
	moveQueues bool

	running, loading sync.WaitGroup // the consumers; the publishers and the moves
	stop, stopLoad   context.CancelFunc
	startConsumer    func(queue string, node int)
	deferred         []string
	moves            moveTracker

	mu        sync.Mutex
	queues    []string
	arguments amqp.Table              // of all queues
	confirmed map[route]time.Duration // when the newest confirmed message was sent
}

// route is a queue, and the node through which a client publishes to it.
type route struct {
	node  int
	queue string
}

// StartRevertRound starts the clients of a round that has no queues yet. The caller must call Stop.
func (c *Clients) StartRevertRound(ctx context.Context, number int, moveQueues bool) *RevertRound {
	r := &RevertRound{c: c, prefix: fmt.Sprintf("revert%d-", number), moveQueues: moveQueues, confirmed: map[route]time.Duration{}}
	r.moves.requests, r.moves.stays = map[string][]*moveRequest{}, map[string]stay{}
	ctx, r.stop = context.WithCancel(ctx)
	r.startConsumer = func(queue string, node int) { r.running.Go(func() { r.consume(ctx, queue, node) }) }
	load, stopLoad := context.WithCancel(ctx)
	r.stopLoad = stopLoad
	for node := 1; node <= len(c.hosts); node++ {
		r.loading.Go(func() { r.publish(load, node) })
	}
	if moveQueues {
		operator := c.mover(r.stays)
		operator.Seed += uint64(number)
		operator.Call = r.trackMoves
		r.loading.Go(func() { operator.Run(load) })
	}
	return r
}

// AddOneReplicaQueue declares the round's only queue, which has one replica.
func (r *RevertRound) AddOneReplicaQueue(ctx context.Context, node int) error {
	r.mu.Lock()
	r.arguments = amqp.Table{"x-queue-type": "quorum", "x-quorum-initial-group-size": int32(1)}
	r.mu.Unlock()
	return r.AddQueue(ctx, node)
}

// AddQueue declares a new queue through a node.
func (r *RevertRound) AddQueue(ctx context.Context, node int) error {
	number := len(r.listQueues()) + 1
	queue, consumed := fmt.Sprint(r.prefix, "q", number), number%3 == 0
	// With more nodes than replicas, a queue that moves constantly is rarely on two copies of one group, so a revert may erase all its
	// messages. Half of the queues therefore stay, and a quarter move seldom.
	switch {
	case !r.moveQueues:
	case len(r.c.hosts) <= history.Replicas || number%4 == 3:
		queue += movingSuffix
	case number%4 == 1:
		queue += seldomSuffix
	}
	if err := r.c.retry(ctx, func() error { return r.c.request(ctx, node, r.declaration(queue)) }); err != nil {
		return fmt.Errorf("declare %s through n%d: %w", queue, node, err)
	}
	r.c.rec.Record(history.Event{Type: history.Declare, Queue: queue, Rules: &history.Rules{Deferred: !consumed, Ordered: !consumed}})
	if consumed {
		r.startConsumer(queue, r.c.after(1, number/3))
	} else {
		r.deferred = append(r.deferred, queue)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.queues = append(r.queues, queue)
	return nil
}

func (r *RevertRound) declaration(queue string) func(*amqp.Channel) error {
	r.mu.Lock()
	arguments := r.arguments
	r.mu.Unlock()
	return func(ch *amqp.Channel) error {
		_, err := ch.QueueDeclare(queue, true, false, false, false, arguments)
		return err
	}
}

func (r *RevertRound) listQueues() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.queues)
}

func (r *RevertRound) publish(ctx context.Context, node int) {
	client, seq := fmt.Sprint(r.prefix, "n", node), 0
	r.c.reconnecting(ctx, node, func(s *session) {
		returns := s.NotifyReturn(make(chan amqp.Return, 1))
		for err := s.do(func(ch *amqp.Channel) error { return ch.Confirm(false) }); err == nil && sleep(ctx, revertPeriod); {
			if queues := r.listQueues(); len(queues) > 0 {
				seq++
				err = s.do(func(ch *amqp.Channel) error {
					return r.send(ch, returns, route{node, queues[seq%len(queues)]}, client, seq)
				})
			}
		}
	})
}

// send publishes one message and waits for the outcome.
func (r *RevertRound) send(ch *amqp.Channel, returns <-chan amqp.Return, to route, client string, seq int) error {
	sent := r.c.rec.Now()
	r.c.rec.Record(history.Event{Type: history.Publish, Client: client, Seq: seq, Node: to.node, Queues: []string{to.queue}})
	outcome, err := ch.PublishWithDeferredConfirm("", to.queue, true, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: body(client, seq)})
	acked, returned := err == nil && outcome.Wait(), false
	select {
	case _, returned = <-returns: // a return precedes its confirm
	default:
	}
	if !acked || returned {
		r.c.rec.Record(history.Event{Type: history.Unconfirmed, Client: client, Seq: seq})
		return r.declaration(to.queue)(ch) // fails if the channel is closed
	}
	r.c.rec.Record(history.Event{Type: history.Confirm, Client: client, Seq: seq})
	r.mu.Lock()
	defer r.mu.Unlock()
	r.confirmed[to] = sent
	return nil
}

func (r *RevertRound) consume(ctx context.Context, queue string, node int) {
	r.c.reconnecting(ctx, node, func(s *session) {
		if s.do(r.declaration(queue)) != nil {
			return
		}
		sub, err := r.c.subscribe(s, node, queue, OriginalName(queue), drainPrefetch, nil)
		if err != nil {
			return
		}
		for d := range sub.deliveries {
			sub.record(d)
			if d.Ack(false) != nil {
				s.drop() // the loop still records the deliveries that have arrived
			}
		}
	})
}

// AwaitConfirms waits until each of the nodes has confirmed a new message for every queue.
func (r *RevertRound) AwaitConfirms(ctx context.Context, nodes ...int) error {
	since := r.c.rec.Now()
	return r.c.retry(ctx, func() error {
		r.mu.Lock()
		defer r.mu.Unlock()
		for _, node := range nodes {
			for _, queue := range r.queues {
				if r.confirmed[route{node, queue}] <= since {
					return fmt.Errorf("n%d has confirmed no message for %s since %.3fs", node, queue, since.Seconds())
				}
			}
		}
		return nil
	})
}

// Audit stops the publishers and consumes all messages. It records a final checkpoint, which reports the missing ones.
func (r *RevertRound) Audit(ctx context.Context) error {
	r.stopLoad()
	r.loading.Wait()
	for i, queue := range r.deferred {
		r.startConsumer(queue, r.c.after(1, i))
	}
	checkpoint := history.Event{Type: history.Checkpoint, Since: r.c.rec.Now(), Final: true}
	defer r.c.rec.Record(checkpoint)
	return r.c.retry(ctx, func() error {
		if overdue := r.c.rec.Overdue(checkpoint); len(overdue) > 0 {
			return errors.Join(fmt.Errorf("%d messages are overdue", len(overdue)), r.recoverOrphans(ctx))
		}
		return r.c.request(ctx, 1, r.requireEmpty) // a queue may also hold messages that nothing has routed to it
	})
}

func (r *RevertRound) requireEmpty(ch *amqp.Channel) error {
	for _, queue := range r.listQueues() {
		state, err := ch.QueueDeclarePassive(queue, true, false, false, false, nil)
		if err != nil {
			return fmt.Errorf("count the messages in %s: %w", queue, err)
		}
		if state.Messages > 0 {
			return fmt.Errorf("%s still holds %d messages", queue, state.Messages)
		}
	}
	return nil
}

// Stop ends all clients of the round.
func (r *RevertRound) Stop() {
	r.stop()
	r.loading.Wait()
	r.running.Wait()
}

// DeleteQueues deletes the queues of a stopped round.
func (r *RevertRound) DeleteQueues(ctx context.Context) error {
	return r.c.retry(ctx, func() error {
		return r.c.request(ctx, 1, func(ch *amqp.Channel) (failed error) {
			for _, queue := range r.listQueues() {
				_, err := ch.QueueDelete(queue, false, false, false)
				failed = errors.Join(failed, err)
			}
			return failed
		})
	})
}
