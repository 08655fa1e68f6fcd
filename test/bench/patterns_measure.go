//go:build linux

package bench

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"golang.org/x/sys/unix"

	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	// warmUpOperations caps the warm-up of a pattern.
	warmUpOperations = 1000
	// backlogMargin is the size of a consuming pattern's backlog, relative to the expected number of operations.
	backlogMargin = 1.1
	// arrivalLimit is the time allowed for published messages to reach the queue after the last operation.
	arrivalLimit = 20 * time.Second
	// cleanupLimit caps the wait after the last operation for deferred work, such as deleting temporary queues.
	cleanupLimit = 10 * time.Second
)

// patternRun is one sample of a pattern.
type patternRun struct {
	session  *session
	pattern  *pattern
	topology Topology
	clients  []*patternClient
	length   int64 // number of messages that the queue must hold
}

func (s *session) measurePattern(ctx context.Context, w Workload, r *Result) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	t := Topology{Name: w.Name, Queues: 1, NoConsumer: true}
	template := &patternClient{
		addr: s.Processes().Nodes[t.Leader(0)].AMQP, queue: t.Queue(0), queueType: classicQueue, fail: fail, aborted: ctx.Done(),
		message: amqp.Publishing{DeliveryMode: amqp.Persistent, Body: make([]byte, w.Size)},
	}
	rand.Read(template.message.Body) // never fails
	if s.broker == IDRabbitMQ {      // Warren gets the declarations of a classic queue's clients, and replicates the queue anyway
		template.queueType = quorumQueue
	}
	if err := onNewConnection((*patternClient).declare)(template); err != nil {
		return fmt.Errorf("declare queue %s: %w", template.queue, err)
	}
	if err := s.awaitLeaders(ctx, t); err != nil {
		return err
	}
	run := &patternRun{session: s, pattern: w.pattern, topology: t}
	err := run.connect(template, w.Clients)
	if err == nil {
		err = run.measure(ctx, w, r)
	}
	if err := errors.Join(err, wait.Parallel(len(run.clients), func(i int) error { return run.clients[i].conn.Close() })); err != nil {
		return err
	}
	return errors.Join(s.checkLeaders(ctx, t), s.delete(ctx, t))
}

func (p *patternRun) connect(template *patternClient, clients int) error {
	for id := range clients {
		c, err := template.dial()
		if err != nil {
			return err
		}
		c.id, p.clients = id, append(p.clients, c)
		if p.pattern.prepare != nil {
			if err := p.pattern.prepare(c); err != nil {
				return fmt.Errorf("prepare a client: %w", err)
			}
		}
	}
	return nil
}

// measure runs the pattern for w.Measure in total. A consuming pattern gets a backlog that fits its latest rate. If it uses up the backlog,
// the clocks stop while the queue is filled again.
func (p *patternRun) measure(ctx context.Context, w Workload, r *Result) error {
	latest, err := p.phase(ctx, w.Warm, warmUpOperations)
	if err != nil {
		return fmt.Errorf("warm-up: %w", err)
	}
	for r.Seconds < w.Measure.Seconds() {
		left, limit := w.Measure.Seconds()-r.Seconds, int64(math.MaxInt64)
		if p.pattern.effect == takesMessage {
			limit = int64(backlogMargin*left*float64(latest.Count)/latest.Seconds) + warmUpOperations
		}
		if latest, err = p.phase(ctx, time.Duration(left*float64(time.Second)), limit); err != nil {
			return err
		}
		r.add(latest)
	}
	return nil
}

// phase measures up to `limit` operations. The time includes the arrival of all published messages, and the CPU time includes deferred work.
func (p *patternRun) phase(ctx context.Context, duration time.Duration, limit int64) (r Result, err error) {
	if p.pattern.effect == takesMessage {
		if err := p.fill(ctx, limit+int64(len(p.clients))); err != nil { // each client may hold a prefetched message
			return r, fmt.Errorf("fill the queue: %w", err)
		}
	}
	s := p.session
	if _, err := awaitQuiet(ctx, tailLimit, s); err != nil {
		return r, err
	}
	cpuBefore, err := s.meter.CPU()
	if err != nil {
		return r, err
	}
	s.delayed()
	clientBefore, start := cpuClock(unix.CLOCK_PROCESS_CPUTIME_ID), time.Now()
	if r.Count, err = p.operate(ctx, start.Add(duration), limit); err != nil {
		return r, err
	}
	switch p.pattern.effect {
	case takesMessage:
		p.length -= r.Count
	case addsMessage:
		p.length += r.Count
		if err := p.awaitLength(ctx); err != nil {
			return r, err
		}
	}
	r.Seconds = time.Since(start).Seconds()
	r.ClientCPU = micros(cpuClock(unix.CLOCK_PROCESS_CPUTIME_ID)-clientBefore) / float64(r.Count)
	cpuAfter, err := awaitQuiet(ctx, cleanupLimit, s)
	if err != nil {
		return r, err
	}
	r.CPU = micros(cpuAfter-cpuBefore) / float64(r.Count)
	r.Packets, r.Syncs = s.delayed()
	r.NodeRSS, err = s.meter.RSS()
	return r, err
}

// operate runs all clients until the deadline or the limit, and returns the number of operations, which is at least 1.
func (p *patternRun) operate(ctx context.Context, deadline time.Time, limit int64) (int64, error) {
	var claimed atomic.Int64
	var clients sync.WaitGroup
	for _, c := range p.clients {
		clients.Go(func() {
			for more := true; more && claimed.Add(1) <= limit; more = ctx.Err() == nil && time.Now().Before(deadline) {
				if err := p.pattern.operate(c); err != nil {
					c.fail(err)
				}
			}
		})
	}
	clients.Wait()
	return min(claimed.Load(), limit), context.Cause(ctx)
}

// fill publishes confirmed messages until the queue has the given length.
func (p *patternRun) fill(ctx context.Context, length int64) error {
	w := Workload{Size: len(p.clients[0].message.Body), Publishers: 1, Window: openWindow}
	return withLoad(ctx, p.session, w, p.topology, func(ctx context.Context, l *load) error {
		if err := l.publish(ctx, math.MaxInt64, int(length-p.length)); err != nil {
			return err
		}
		p.length += l.published.Load()
		return l.drain(ctx)
	})
}

// awaitLength verifies that the queue holds exactly as many messages as were published.
func (p *patternRun) awaitLength(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, arrivalLimit)
	defer cancel()
	c := p.clients[0]
	return wait.Poll(ctx, 2*time.Millisecond, func() error {
		q, err := c.ch.QueueDeclarePassive(c.queue, true, false, false, false, nil)
		if err == nil && int64(q.Messages) != p.length {
			return fmt.Errorf("the queue holds %d messages, but %d were published", q.Messages, p.length)
		}
		return err
	})
}
