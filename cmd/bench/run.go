package bench

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// connectsMax is the maximum number of concurrent connection attempts.
	connectsMax = 16
	// abortWait is the timeout for closing a connection after a failed or interrupted run.
	abortWait = time.Second
)

// ErrInterrupted means that the context ended before the run reached Config.Duration or Config.Count.
var ErrInterrupted = errors.New("interrupted")

// run is the state of one call of Run.
type run struct {
	cfg        Config
	endpoints  []endpoint
	log        io.Writer
	dial       func(ctx context.Context, network, address string) (net.Conn, error)
	newSleeper func() (sleeper, error)

	id     uint32 // marks this run's messages
	epoch  time.Time
	body   []byte // read-only
	queues []string

	// The fields below belong to the goroutine that called Run.
	created    []createdQueue
	backlog    int64 // number of messages already in the queues when the run started
	existing   bool  // whether any queue in Config.QueueNames existed before the run
	publishers []*publisher
	consumers  []*subscriber
	start, end time.Duration // when the load started and ended; start has the value "never" until the clients are ready
	cpu        time.Duration // CPU time used by this process between start and end

	stats         stats
	subscriptions atomic.Int64 // number of subscriptions that the broker has not confirmed yet
	publishing    atomic.Int64 // number of publishers still sending
	failed        chan error   // receives the first error from any client
	goroutines    sync.WaitGroup
}

// Run creates the queues, generates the load and deletes the queues. The load stops when cfg.Duration or cfg.Count is reached, or when ctx
// ends. Run writes one progress line per second to log.
//
// The result is nil if the load never started. Otherwise the result is valid even if there is an error.
func Run(ctx context.Context, cfg Config, log io.Writer) (*Result, error) {
	r, err := newRun(cfg, log)
	if err != nil {
		return nil, err
	}
	return r.execute(ctx)
}

func newRun(cfg Config, log io.Writer) (*run, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	endpoints, err := cfg.endpoints()
	if err != nil {
		return nil, err
	}
	r := &run{
		cfg: cfg, endpoints: endpoints, log: log, dial: new(net.Dialer).DialContext, newSleeper: newSleeper,
		epoch: time.Now(), queues: queueNames(&cfg), start: never, failed: make(chan error, 1),
	}
	for i, e := range endpoints {
		for _, warning := range e.uri.Warnings() {
			r.logf("Warning: URL %d: %s", i+1, warning)
		}
	}
	// Use random bodies, so that file system or network compression cannot inflate the result.
	random := make([]byte, 4+cfg.SizeBytes)
	rand.Read(random)
	r.id, r.body = binary.BigEndian.Uint32(random), random[4:]
	r.stats.setPeriod(never, never)
	return r, nil
}

func (r *run) now() time.Duration { return time.Since(r.epoch) }

func (r *run) logf(format string, args ...any) { fmt.Fprintf(r.log, format+"\n", args...) }

func (r *run) execute(ctx context.Context) (*Result, error) {
	err := r.load(ctx)
	interrupted := ctx.Err() != nil && (errors.Is(err, ctx.Err()) || errors.Is(err, context.Cause(ctx)))
	r.end, r.cpu = r.now(), cpuTime()-r.cpu
	if err != nil && r.start != never {
		r.logf("Stopping early and cleaning up.") // tell the user, because cleanup can take the full timeout if the broker hangs
	}
	err = errors.Join(err, r.closeClients(err == nil))
	var cleanupErr error
	if !r.cfg.KeepQueues {
		cleanupErr = r.deleteQueues(context.WithoutCancel(ctx))
	} else if len(r.created) > 0 {
		r.logf("Kept queues: %s", listQueues(r.remainingQueues()))
	}
	r.goroutines.Wait()

	if interrupted {
		err = ErrInterrupted
	}
	if r.start == never {
		return nil, errors.Join(err, cleanupErr)
	}
	if interrupted && r.cfg.Duration == 0 && r.cfg.Count == 0 {
		err = nil // an interrupt is the normal way to end an unlimited run
	}
	result := r.result()
	err = errors.Join(err, result.Messages.rejected(), cleanupErr)
	result.setStatus(err)
	return result, err
}

// load generates the load until the run completes, fails or is interrupted.
func (r *run) load(ctx context.Context) error {
	if err := r.declareQueues(ctx); err != nil {
		return err
	}
	if err := r.connectClients(ctx); err != nil {
		return err
	}
	if r.cfg.Publishers == 0 {
		r.begin() // start the clock now, because deliveries begin as soon as one consumer subscribes
	}
	if err := r.subscribe(ctx); err != nil {
		return err
	}
	if r.cfg.Publishers > 0 {
		r.begin()
	}
	return r.supervise(ctx)
}

// connectClients connects all publishers and consumers, and starts their read loops.
func (r *run) connectClients(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	r.publishers, r.consumers = make([]*publisher, r.cfg.Publishers), make([]*subscriber, r.cfg.Consumers)
	clients := r.cfg.Publishers + r.cfg.Consumers
	var next atomic.Int64
	var workers sync.WaitGroup
	for range min(clients, connectsMax) {
		workers.Go(func() {
			for i := int(next.Add(1)) - 1; i < clients && ctx.Err() == nil; i = int(next.Add(1)) - 1 {
				if err := r.connectClient(ctx, i); err != nil {
					cancel(err)
				}
			}
		})
	}
	workers.Wait()
	return context.Cause(ctx)
}

// connectClient connects client i. Publishers are numbered before consumers, and endpoints are assigned round-robin.
func (r *run) connectClient(ctx context.Context, i int) error {
	e, consumerIndex := r.endpoints[i%len(r.endpoints)], i-r.cfg.Publishers
	name := fmt.Sprintf("publisher %d", i+1)
	if consumerIndex >= 0 {
		name = fmt.Sprintf("consumer %d", consumerIndex+1)
	}
	if e.stream {
		return r.connectStreamClient(ctx, e, name, i)
	}
	c, err := r.connect(ctx, e, name)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	var handle func(wire.Frame) error
	if consumerIndex < 0 {
		var p *amqpPublisher
		if p, err = newAMQPPublisher(c, share(r.queues, i, r.cfg.Publishers)); err == nil {
			r.publishers[i], handle = p.publisher, p.handle
		}
	} else {
		var k *consumer
		if k, err = newConsumer(c, share(r.queues, consumerIndex, r.cfg.Consumers)); err == nil {
			r.consumers[consumerIndex], handle = &subscriber{c.link, k.start}, k.handle
		}
	}
	if err != nil {
		c.close()
		return fmt.Errorf("%s on %v: %w", name, e, err)
	}
	r.goroutines.Go(func() {
		if err := c.serve(handle); err != nil {
			r.fail(fmt.Errorf("%s on %v: %w", name, e, err))
		}
	})
	return nil
}

// fail ends the run with err. Only the first error is kept, because later errors are usually its consequences.
func (r *run) fail(err error) {
	wait.TrySend(r.failed, err)
}

// begin starts the clock and the publishers.
func (r *run) begin() {
	r.logf("%s", r.describe())
	r.start, r.cpu = r.now(), cpuTime()
	from, deadline := r.start+r.cfg.Warmup, never
	if r.cfg.Duration > 0 {
		deadline = from + r.cfg.Duration
	}
	r.stats.setPeriod(from, deadline)
	r.publishing.Store(int64(len(r.publishers)))
	for i, p := range r.publishers {
		p.plan(i, r.start, deadline)
		r.goroutines.Go(func() {
			if err := p.publish(); err != nil {
				r.fail(err)
			}
			r.publishing.Add(-1)
		})
	}
}

// closeClients closes all connections. After a complete run, a missing close-ok is an error. Only that reply proves that the broker
// received the last acks, and the last publishes if confirms are off.
func (r *run) closeClients(complete bool) error {
	var closing sync.WaitGroup
	firstErr := make(chan error, 1)
	closeOne := func(c *link, mustBeClean bool, unanswered string) {
		if !complete || !mustBeClean {
			_ = c.disconnect(abortWait)
		} else if err := c.disconnect(r.cfg.Timeout); err != nil {
			wait.TrySend(firstErr, fmt.Errorf("the last %s may not have reached %v: %w", unanswered, c.endpoint, err))
		}
	}
	for _, p := range r.publishers {
		if p != nil {
			closing.Go(func() {
				closeOne(p.link, r.cfg.ConfirmWindow == 0, "messages")
				if p.sleeper != nil {
					_ = p.sleeper.Close() // Close is called only to wake the publisher, so ignore the error
				}
			})
		}
	}
	for _, k := range r.consumers {
		if k != nil {
			closing.Go(func() { closeOne(k.link, !r.cfg.AutoAck && !k.endpoint.stream, "acknowledgements") })
		}
	}
	closing.Wait()
	close(firstErr)
	return <-firstErr
}
