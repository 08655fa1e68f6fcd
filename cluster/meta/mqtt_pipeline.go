package meta

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/internal/wait"
	pb "github.com/warrenmq/warren/proto"
)

const (
	// maxQueuedMQTT and maxQueuedMQTTBytes limit the MQTT commands waiting to be sent. Close and Abort commands are exempt, because losing
	// one would leave its session connected forever. They are bounded anyway, at one per connection.
	maxQueuedMQTT      = 1 << 17
	maxQueuedMQTTBytes = 64 << 20
	// maxMQTTCommandBytes is the size limit of a meta command, minus room for the MQTT batch header.
	maxMQTTCommandBytes = maxCommandBytes - 4096
	// maxAwaitingVisibility limits how many locally applied batches may wait for other nodes to apply them. At the limit, sending blocks.
	maxAwaitingVisibility = 256
)

var errMQTTStopped = errors.New("this node is shutting down")

// mqttPipeline sends a node's MQTT commands to the meta group. It combines all queued commands into one batch, so sessions share commits.
// To preserve order, only one batch is in flight at a time. applyMQTT rejects a timed-out batch if a later batch has overtaken it.
type mqttPipeline struct {
	cfg        *Config
	local      *localState
	proposer   *proposer
	visibility *visibility
	process    mqttstate.Process
	wake       chan struct{} // signals that requests are queued
	applied    chan appliedMQTT

	mu      sync.Mutex
	queue   []mqttRequest
	bytes   int // total size of queue
	stopped bool
}

type mqttRequest struct {
	encoded    []byte
	done       func(mqttstate.Result, error)
	queued     time.Time
	retry      bool             // resend until applied; a lost Close or Abort would leave its session connected forever
	everywhere bool             // complete the request only once it is visible on every node
	abort      *mqttstate.Abort // sent to undo an Open whose outcome is unknown, so that the session is not left marked as connected
}

// appliedMQTT is a batch of MQTT requests that this node has applied. The requests complete once it is visible on every node.
type appliedMQTT struct {
	index    uint64
	requests []mqttRequest
	outcomes []mqttstate.Outcome
}

func newMQTTRequest(c mqttstate.Command, done func(mqttstate.Result, error)) mqttRequest {
	r := mqttRequest{encoded: mqttstate.AppendCommand(make([]byte, 0, 64), c), done: done, queued: time.Now()}
	switch c := c.(type) {
	case mqttstate.Open:
		r.everywhere, r.abort = true, new(abortOf(c))
	case mqttstate.Remove, mqttstate.Retain, mqttstate.RestoreRetained, mqttstate.RestoreSession, mqttstate.MoveRetained:
		r.everywhere = true
	case mqttstate.Close, mqttstate.Abort:
		r.retry = true
	}
	return r
}

func abortOf(o mqttstate.Open) mqttstate.Abort {
	return mqttstate.Abort{Key: o.Key, Connection: o.Connection}
}

func (r *mqttRequest) finish(result mqttstate.Result, err error) {
	if r.done != nil {
		r.done(result, err)
	}
}

func failAll(requests []mqttRequest, err error) {
	for _, r := range requests {
		r.finish(mqttstate.Result{}, err)
	}
}

// Submit implements mqttstate.Store.
func (p *mqttPipeline) Submit(c mqttstate.Command, done func(mqttstate.Result, error)) {
	r := newMQTTRequest(c, done)
	if err := p.enqueue(r); err != nil {
		r.finish(mqttstate.Result{}, err)
	}
}

func (p *mqttPipeline) enqueue(r mqttRequest) error {
	if len(r.encoded) > maxMQTTCommandBytes {
		return fmt.Errorf("%w: about %d bytes; the limit for a retained message or will is %d", mqttstate.ErrTooLarge, len(r.encoded), mqttstate.MaxMessageBytes)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.stopped:
		return mqttUnavailable(errMQTTStopped)
	case !r.retry && (len(p.queue) >= maxQueuedMQTT || p.bytes >= maxQueuedMQTTBytes):
		return fmt.Errorf("%w: %d changes with %d bytes are already pending", mqttstate.ErrUnavailable, len(p.queue), p.bytes)
	}
	p.queue, p.bytes = append(p.queue, r), p.bytes+len(r.encoded)
	wait.Signal(p.wake)
	return nil
}

// run sends batches until ctx ends, and then fails the remaining requests.
func (p *mqttPipeline) run(ctx context.Context) {
	var visibility sync.WaitGroup
	visibility.Go(func() { p.awaitVisibility(ctx) })
	for ctx.Err() == nil {
		if requests := p.take(); len(requests) > 0 {
			p.send(ctx, requests)
			continue
		}
		wait.On(ctx, p.wake)
	}
	close(p.applied)
	visibility.Wait()
	p.mu.Lock()
	left := p.queue
	p.queue, p.stopped = nil, true
	p.mu.Unlock()
	failAll(left, mqttUnavailable(errMQTTStopped))
}

// take removes and returns as many waiting MQTT requests as fit in one batch.
func (p *mqttPipeline) take() []mqttRequest {
	p.mu.Lock()
	defer p.mu.Unlock()
	n, size := 0, 0
	for ; n < len(p.queue) && (n == 0 || size+len(p.queue[n].encoded) <= maxBatchBytes); n++ {
		size += len(p.queue[n].encoded)
	}
	taken := slices.Clone(p.queue[:n])
	clear(p.queue[:n])
	p.queue, p.bytes = p.queue[n:], p.bytes-size
	if len(p.queue) == 0 {
		p.queue = nil
	}
	return taken
}

func (p *mqttPipeline) send(ctx context.Context, requests []mqttRequest) {
	if p.local.Level() < level.Second { // below this level, some nodes may not understand MQTT commands
		failAll(requests, mqttstate.ErrUnsupported)
		return
	}
	header := mqttstate.Header{Now: p.cfg.Clock.Now(), Process: p.process, Limits: p.cfg.MQTTLimits.WithDefaults()}
	rand.Read(header.Seed[:])
	batch := mqttstate.AppendHeader(nil, header)
	for _, r := range requests {
		batch = append(batch, r.encoded...)
	}
	out := p.proposer.proposeUnlessFrozen(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_Mqtt{Mqtt: batch}})
	if out.err != nil {
		failAll(p.requeue(requests), mqttUnavailable(out.err))
		wait.Sleep(ctx, retryPause)
		return
	}
	waiting := appliedMQTT{index: out.index}
	for i, r := range requests {
		if o := out.mqtt[i]; r.everywhere && o.Err == nil {
			r.encoded = nil
			waiting.requests, waiting.outcomes = append(waiting.requests, r), append(waiting.outcomes, o)
		} else {
			r.finish(o.Result, o.Err)
		}
	}
	if len(waiting.requests) > 0 {
		p.applied <- waiting
	}
}

// requeue handles a batch with an unknown outcome. It schedules the batch's retryable requests to be sent first, and adds an Abort for each
// Open, in case the Open was applied. It returns the requests that the caller must fail: the rest of the batch, and any that timed out
// while waiting to be sent.
func (p *mqttPipeline) requeue(sent []mqttRequest) (failed []mqttRequest) {
	var queue []mqttRequest
	for _, r := range sent {
		if r.retry {
			queue = append(queue, r)
			continue
		}
		failed = append(failed, r)
		if r.abort != nil {
			queue = append(queue, newMQTTRequest(*r.abort, nil))
		}
	}
	oldest := time.Now().Add(-p.cfg.ApplyTimeout)
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, r := range p.queue {
		if r.retry || r.queued.After(oldest) {
			queue = append(queue, r)
		} else {
			failed = append(failed, r)
		}
	}
	p.queue, p.bytes = queue, 0
	for _, r := range queue {
		p.bytes += len(r.encoded)
	}
	return failed
}

// awaitVisibility completes requests once they are visible on every node. It runs separately from the send loop, so that a
// slow node does not delay session updates.
func (p *mqttPipeline) awaitVisibility(ctx context.Context) {
	for waiting := range p.applied {
		for range len(p.applied) { // collect all queued batches, so that they share one wait
			next := <-p.applied
			waiting = appliedMQTT{next.index, append(waiting.requests, next.requests...), append(waiting.outcomes, next.outcomes...)}
		}
		err := mqttUnavailable(cmp.Or(ctx.Err(), p.visibility.AwaitVisible(ctx, waiting.index)))
		for i, r := range waiting.requests {
			r.finish(waiting.outcomes[i].Result, err)
		}
	}
}
