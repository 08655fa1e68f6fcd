package retained

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// batchBytes limits a batch that has more than one message. It is small because reading one message from disk reads its
	// whole batch.
	batchBytes = 128 << 10
	// requestOverhead estimates the memory of a request without its message, in bytes.
	requestOverhead = 256
)

var errStopped = errors.New("this node is shutting down")

// sender sends this node's changes. It has one batch in flight, which keeps the changes in order and lets connections share
// commits. Its queue needs no limit, because a connection stops reading until its changes are stored.
type sender struct {
	store  *Store
	memory *budget.Account
	wake   chan struct{}

	// Only run uses these fields.
	moved  bool   // Store.move has succeeded in this process
	number uint64 // the number of the latest batch

	mu      sync.Mutex
	queue   []request
	stopped bool
}

type request struct {
	command mqttstate.Command
	topic   string
	bytes   int
	done    func(mqttstate.Result, error) // may be nil
}

func (r *request) finish(o mqttstate.Outcome) {
	if r.done != nil {
		r.done(o.Result, o.Err)
	}
}

func newSender(s *Store) *sender {
	return &sender{store: s, memory: s.cfg.Memory.Account(budget.Publishing, ""), wake: make(chan struct{}, 1)}
}

func (s *sender) enqueue(r request) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopped {
		return unavailable(errStopped)
	}
	s.memory.Charge(int64(r.bytes))
	s.queue = append(s.queue, r)
	wait.Signal(s.wake)
	return nil
}

// run sends batches until ctx ends, and then fails the remaining requests.
func (s *sender) run(ctx context.Context) {
	for ctx.Err() == nil {
		batch := s.take(batchBytes)
		if len(batch) > 0 {
			s.send(ctx, batch)
			continue
		}
		wait.On(ctx, s.wake)
	}
	s.mu.Lock()
	s.stopped = true
	s.mu.Unlock()
	s.failAll(nil, unavailable(errStopped))
}

// take removes requests of up to maxBytes from the queue. It always removes the first request.
func (s *sender) take(maxBytes int) []request {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := 0
	for ; n < len(s.queue) && (n == 0 || s.queue[n].bytes <= maxBytes); n++ {
		maxBytes -= s.queue[n].bytes
	}
	batch := slices.Clone(s.queue[:n])
	clear(s.queue[:n])
	s.queue = s.queue[n:]
	if len(s.queue) == 0 {
		s.queue = nil
	}
	return batch
}

func (s *sender) finish(r *request, o mqttstate.Outcome) {
	s.memory.Release(int64(r.bytes))
	r.finish(o)
}

// failAll fails a batch and all requests behind it, which would otherwise each wait for a timeout of their own.
func (s *sender) failAll(batch []request, err error) {
	for _, r := range append(batch, s.take(math.MaxInt)...) {
		s.finish(&r, mqttstate.Outcome{Err: err})
	}
}

func (s *sender) send(ctx context.Context, batch []request) {
	if s.store.cfg.Meta.Level() < level.Fourth {
		batch = s.sendToMeta(ctx, batch)
	}
	if len(batch) == 0 {
		return
	}
	statuses, err := s.sendToGroup(ctx, batch)
	if err != nil {
		s.failAll(batch, err)
		return
	}
	limits := s.store.Limits()
	for i := range batch {
		s.finish(&batch[i], mqttstate.RetainedOutcome(statuses[i], batch[i].topic, limits))
	}
}

// sendToMeta stores a batch in the meta group. It returns the requests rejected because retained messages have moved to a queue group.
func (s *sender) sendToMeta(ctx context.Context, batch []request) (tooLate []request) {
	outcomes := make([]chan mqttstate.Outcome, len(batch))
	for i := range batch {
		outcomes[i] = make(chan mqttstate.Outcome, 1)
		s.store.MQTTStore.Submit(batch[i].command, func(r mqttstate.Result, err error) { outcomes[i] <- mqttstate.Outcome{Result: r, Err: err} })
	}
	for i := range batch {
		var o mqttstate.Outcome
		select {
		case o = <-outcomes[i]:
		case <-ctx.Done():
			o.Err = unavailable(errStopped)
		}
		switch {
		case errors.Is(o.Err, mqttstate.ErrUnavailable):
			s.failAll(append(tooLate, batch[i:]...), o.Err)
			return nil
		case errors.Is(o.Err, mqttstate.ErrRetainedMoved):
			tooLate = append(tooLate, batch[i])
		default:
			s.finish(&batch[i], o)
		}
	}
	return tooLate
}

func (s *sender) sendToGroup(ctx context.Context, batch []request) ([]queue.RetainedStatus, error) {
	// Each process calls move once, even if another node has moved the messages, because move waits until no node reads them from the meta
	// group. Without that wait, this node could acknowledge an update while a lagging node still serves the old message.
	if !s.moved {
		err := s.store.move(ctx)
		if err != nil {
			return nil, err
		}
		s.moved = true
	}
	s.number++
	r := &mqttstate.RetainedRequest{Number: s.number, Commands: make([]mqttstate.Command, len(batch))}
	for i := range batch {
		r.Commands[i] = batch[i].command
	}
	reply, err := s.store.call(ctx, r)
	if err != nil {
		return nil, err
	}
	if len(reply.Statuses) != len(batch) {
		return nil, fmt.Errorf("%w: the leader returned %d results for %d retained messages", mqttstate.ErrUnavailable, len(reply.Statuses), len(batch))
	}
	return reply.Statuses, nil
}
