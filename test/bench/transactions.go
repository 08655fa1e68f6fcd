//go:build linux

package bench

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	// txQueues is large enough that at least two queues share a Raft group, because each node then leads more queues than groups.
	txQueues   = 5 * Nodes
	txWorkers  = 16
	txPrefetch = 4
	txMessages = 2 * txWorkers * txPrefetch
)

func withinGroup(a, b control.Queue) bool  { return a.Group == b.Group }
func acrossGroups(a, b control.Queue) bool { return a.Leader != b.Leader }

// transactions measures clients that use transactions to move messages back and forth between two queues. The callback placed selects the
// two queues by their placement. Each message body begins with the number of times that the message has been moved.
func transactions(placed func(a, b control.Queue) bool) measureFunc {
	return func(ctx context.Context, s *session, w Workload, r *Result) error {
		t := w.topology()
		if err := s.declare(ctx, t); err != nil {
			return err
		}
		pair, err := s.findPair(ctx, t, placed)
		if err != nil {
			return err
		}
		queues := [2]string{t.Queue(pair[0]), t.Queue(pair[1])}
		if err := s.withChannel(0, func(ch *amqp.Channel) error { return seed(ch, queues, w.Size) }); err != nil {
			return fmt.Errorf("fill the queues: %w", err)
		}
		var commits atomic.Int64
		move := func(duration time.Duration) error {
			ctx, cancel := context.WithTimeout(ctx, duration)
			defer cancel()
			return wait.Parallel(txWorkers, func(i int) error {
				return s.withChannel(t.Leader(pair[i%2]), func(ch *amqp.Channel) error {
					return moveMessages(ctx, ch, queues[i%2], queues[1-i%2], &commits)
				})
			})
		}
		if err := errors.Join(move(w.Warm), isolate(ctx, s)); err != nil {
			return fmt.Errorf("warm-up: %w", err)
		}
		warmUp := commits.Load()
		cpu, err := s.observe(r, func() error { return move(w.Measure) })
		if err != nil {
			return err
		}
		if r.Count = commits.Load() - warmUp; r.Count == 0 {
			return fmt.Errorf("no transaction was committed in %v; use a longer duration", w.Measure)
		}
		r.PerSec, r.CPU = float64(r.Count)/r.Seconds, micros(cpu)/float64(r.Count)
		if err := s.withChannel(0, func(ch *amqp.Channel) error { return checkMoves(ctx, ch, queues, commits.Load()) }); err != nil {
			return err
		}
		if err := errors.Join(s.checkLeaders(ctx, t), s.checkAtomic(queues[0])); err != nil {
			return err
		}
		return s.delete(ctx, t)
	}
}

// findPair returns a pair of queues from t that satisfies the placed predicate.
func (s *session) findPair(ctx context.Context, t Topology, placed func(a, b control.Queue) bool) ([2]int, error) {
	status, err := s.Processes().Nodes[0].Status(ctx)
	if err != nil {
		return [2]int{}, err
	}
	byName := map[string]control.Queue{}
	for _, q := range status.Queues {
		byName[q.Name] = q
	}
	for b := range t.Queues {
		for a := range b {
			if placed(byName[t.Queue(a)], byName[t.Queue(b)]) {
				return [2]int{a, b}, nil
			}
		}
	}
	return [2]int{}, fmt.Errorf("no two of the %d queues have the placement that the workload needs", t.Queues)
}

func seed(ch *amqp.Channel, queues [2]string, size int) error {
	if err := ch.Tx(); err != nil {
		return err
	}
	for i := range txMessages {
		m := amqp.Publishing{DeliveryMode: amqp.Persistent, MessageId: messageID(i), Body: make([]byte, size)}
		if err := ch.Publish("", queues[i%2], false, false, m); err != nil {
			return err
		}
	}
	return ch.TxCommit()
}

// moveMessages runs transactions until ctx ends. Each transaction has one publish and one acknowledgement.
func moveMessages(ctx context.Context, ch *amqp.Channel, from, to string, commits *atomic.Int64) error {
	if err := errors.Join(ch.Qos(txPrefetch, 0, false), ch.Tx()); err != nil {
		return fmt.Errorf("prepare a transactional channel: %w", err)
	}
	deliveries, err := ch.Consume(from, "", false, false, false, false, nil)
	if err != nil {
		return fmt.Errorf("consume from %s: %w", from, err)
	}
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case d, ok := <-deliveries:
			if !ok {
				return fmt.Errorf("the broker ended a consumer of %s", from)
			}
			binary.BigEndian.PutUint64(d.Body, binary.BigEndian.Uint64(d.Body)+1)
			m := amqp.Publishing{DeliveryMode: amqp.Persistent, MessageId: d.MessageId, Body: d.Body}
			if err := errors.Join(ch.Publish("", to, false, false, m), d.Ack(false), ch.TxCommit()); err != nil {
				return fmt.Errorf("move a message from %s to %s: %w", from, to, err)
			}
			commits.Add(1)
		}
	}
	return nil
}

// checkMoves drains the queues. Each message must appear once, and the move counts must sum to the number of commits.
func checkMoves(ctx context.Context, ch *amqp.Channel, queues [2]string, commits int64) error {
	seen, moves := map[string]bool{}, int64(0)
	for len(seen) < txMessages { // repeat until all messages are found, because the broker may still be requeuing prefetched messages
		if err := wait.Sleep(ctx, quietInterval); err != nil {
			return fmt.Errorf("found %d of %d messages: %w", len(seen), txMessages, err)
		}
		for _, queue := range queues {
			for {
				d, ok, err := ch.Get(queue, true)
				if err != nil {
					return fmt.Errorf("get a message from %s: %w", queue, err)
				}
				if !ok {
					break
				}
				if seen[d.MessageId] {
					return fmt.Errorf("message %s was duplicated", d.MessageId)
				}
				seen[d.MessageId] = true
				moves += int64(binary.BigEndian.Uint64(d.Body))
			}
		}
	}
	if moves != commits {
		return fmt.Errorf("the messages were moved %d times in %d commits", moves, commits)
	}
	return nil
}

// checkAtomic publishes to an empty queue and a full one in the same transaction. The full queue rejects its message, so the whole
// transaction must fail and leave the other queue empty.
func (s *session) checkAtomic(empty string) error {
	full, m := empty+"-full", amqp.Publishing{DeliveryMode: amqp.Persistent}
	err := s.withChannel(0, func(ch *amqp.Channel) error {
		_, err := ch.QueueDeclare(full, true, false, false, false, amqp.Table{"x-max-length": 1, "x-overflow": "reject-publish"})
		err = errors.Join(err, ch.Tx(), ch.Publish("", full, false, false, m), ch.TxCommit(),
			ch.Publish("", empty, false, false, m), ch.Publish("", full, false, false, m))
		if err != nil {
			return fmt.Errorf("fill queue %s: %w", full, err)
		}
		var refusal *amqp.Error
		if err := ch.TxCommit(); !errors.As(err, &refusal) || refusal.Code != amqp.PreconditionFailed {
			return fmt.Errorf("a commit to a full queue returned %v instead of error 406", err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return s.withChannel(0, func(ch *amqp.Channel) error {
		_, stored, getErr := ch.Get(empty, true)
		if stored {
			return errors.New("atomic transactions are not in effect: a refused transaction stored a message")
		}
		_, err := ch.QueueDelete(full, false, false, false)
		return errors.Join(getErr, err)
	})
}
