package forward

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/internal/backoff"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	defaultMaxBytes    = 64 << 20
	defaultStopTimeout = 10 * time.Second
	closeTimeout       = 3 * time.Second // applies to the source and the destination separately
	urgentStopTimeout  = time.Second
	urgentCloseTimeout = 400 * time.Millisecond

	firstRetryDelay   = 100 * time.Millisecond
	maxRetryDelay     = 30 * time.Second
	maxReconnectDelay = time.Minute
	idleInterval      = time.Second
)

// Run opens the destination and then the source, and forwards messages. It closes both ends before returning. It returns nil when the work
// is complete.
//
// Canceling ctx stops Run gracefully. Run cancels the consumer, forwards the prefetched messages at full speed, and returns nil. If it
// cannot finish the in-flight messages, it returns an error, and those messages may be duplicated.
func Run(ctx context.Context, from OpenSource, to OpenDestination, cfg Config) (Stats, error) {
	f := &forwarder{
		cfg: cfg, open: to, prefetch: cfg.prefetch(), maxBytes: cfg.maxBytes(),
		memory:         cfg.Memory.Account(budget.Publishing, cfg.MemoryVHost),
		demand:         make(chan struct{}, 1),
		window:         window{inFlight: make(map[uint64]*entry)},
		pacer:          pacer{messageRate: cfg.MessageRate, byteRate: cfg.ByteRate},
		retryDelay:     backoff.Exponential{First: firstRetryDelay, Limit: maxRetryDelay},
		reconnectDelay: backoff.Exponential{First: cfg.ReconnectDelay, Limit: maxReconnectDelay},
	}
	defer f.memory.Close()
	destination, err := to(ctx)
	if err != nil {
		if ctx.Err() != nil {
			return Stats{}, nil
		}
		return Stats{}, fmt.Errorf("destination: %w", err)
	}
	f.outlet = newOutlet(ctx, destination)

	// The work context outlives ctx by the stop timeout, so that messages in flight can finish.
	work, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() {
		defer cancel()
		select {
		case <-ctx.Done():
			wait.Sleep(work, f.timeout(ctx, cmp.Or(cfg.StopTimeout, defaultStopTimeout), urgentStopTimeout))
		case <-work.Done():
		}
	})

	if f.source, err = from(work, f.prefetch, cfg.AckMode == NoAck); err != nil {
		f.closeDestination(ctx)
		return Stats{}, fmt.Errorf("source: %w", err)
	}
	f.deliveries = pump(work, &wg, f.receiveCharged)
	err = f.loop(ctx, work, &wg)
	f.closeDestination(ctx)
	f.acknowledge()
	closing, done := f.closing(ctx)
	defer done()
	if err := f.source.Close(closing); err != nil {
		f.loseSource(err)
	}
	f.report()
	return f.stats, cmp.Or(err, f.sourceErr)
}

// forwarder is the state of one Run. Only Run's goroutine uses it.
type forwarder struct {
	cfg      Config
	prefetch int
	window   window
	pacer    pacer
	maxBytes int
	memory   *budget.Account
	charged  int // bytes charged to the memory account for the window

	stats, reported Stats
	started         bool // Report has been called

	source     Source
	deliveries <-chan batch[Message] // nil after the last delivery
	demand     chan struct{}         // permits one read of the source
	requested  bool                  // a read was permitted, and its batch has not arrived yet
	received   int64
	acks       []uint64
	canceled   bool
	finished   bool
	sourceErr  error
	probe      bool // the source failed and a restart would raise delivery counts, so retry one message until the destination accepts it

	open           OpenDestination
	outlet         *outlet // nil while reconnecting
	destinationErr error
	refusal        string // reason for the most recent refusal of a message
	retryDelay     backoff.Exponential
	reconnectDelay backoff.Exponential
	retryDue       <-chan time.Time
}

// finishCheck is the result of Config.Finished.
type finishCheck struct {
	finished bool
	err      error
}

func (f *forwarder) loop(ctx, work context.Context, wg *sync.WaitGroup) error {
	var idleDue <-chan time.Time
	var checked <-chan finishCheck // nil unless Config.Finished is running
	for {
		stopping := ctx.Err() != nil
		if stopping || f.finished || f.limitReached() {
			f.cancelConsumer()
		}
		f.acknowledge()
		if f.sourceErr != nil {
			f.window.abandon(f.probe)
		}
		f.releaseMemory()
		deliveries := f.deliveries
		if f.window.len() > f.prefetch || f.window.bytes >= f.maxBytes {
			deliveries = nil
		} else {
			f.requestBatch()
		}
		// When stopping, do not wait for refused (held) messages, because the destination may never accept them.
		if left := f.window.len(); deliveries == nil && (left == 0 || (stopping && left == len(f.window.held))) {
			f.stats.Complete = left == 0 && f.sourceErr == nil && (f.finished || f.limitReached())
			return nil
		}
		sendDue := f.send(stopping)
		if f.window.len() > 0 || f.canceled {
			idleDue = nil
		} else if idleDue == nil && checked == nil && f.cfg.Finished != nil {
			idleDue = time.After(idleInterval)
		}
		_, blockedChanged := f.outlet.Blocked()
		f.report()

		stop := ctx.Done()
		if stopping {
			stop = nil
		}
		var failure, err error
		select {
		case b, open := <-deliveries:
			if open {
				err = f.receive(b)
			}
		case b := <-f.outlet.confirms:
			f.confirm(b.items)
			failure = b.err
		case failure = <-f.outlet.sent:
			f.sent(failure)
		case <-f.retryDue:
			f.retryDue = nil
			f.window.retry()
		case <-idleDue:
			idleDue, checked = nil, f.checkFinished(work, wg)
		case c := <-checked:
			checked = nil
			if !f.canceled { // ignore the result after a cancel: Config.Finished is valid only while this consumer is subscribed
				f.finished, err = c.finished, c.err
			}
		case <-sendDue:
		case <-blockedChanged:
		case <-stop:
		case <-work.Done():
			return fmt.Errorf("timed out while stopping; %d unconfirmed messages may be duplicated", len(f.window.inFlight))
		}
		if failure != nil {
			err = f.reconnect(ctx, failure)
		}
		if err != nil {
			return err
		}
	}
}

// checkFinished calls Config.Finished in the background, so that the main loop can keep reading deliveries. Finished may query the source,
// and the reply cannot be read until the deliveries ahead of it have been.
func (f *forwarder) checkFinished(ctx context.Context, wg *sync.WaitGroup) <-chan finishCheck {
	checked := make(chan finishCheck, 1)
	wg.Go(func() {
		finished, err := f.cfg.Finished(ctx)
		checked <- finishCheck{finished, err}
	})
	return checked
}

func (f *forwarder) limitReached() bool { return f.cfg.Limit > 0 && f.received >= f.cfg.Limit }

func (f *forwarder) cancelConsumer() {
	if f.canceled {
		return
	}
	f.canceled = true
	if err := f.source.Cancel(); err != nil {
		f.loseSource(err)
	}
}

func (f *forwarder) loseSource(err error) {
	if f.sourceErr != nil {
		return
	}
	f.sourceErr, f.probe = fmt.Errorf("source: %w", err), f.window.anyCounted()
	f.deliveries = nil
}

func (f *forwarder) receive(b batch[Message]) error {
	f.requested = false
	f.charged += totalSize(b.items)
	for _, m := range b.items {
		if f.limitReached() && f.cfg.AckMode != NoAck {
			break // closing the source requeues the rest
		}
		f.received++
		e := &entry{Message: m, order: f.received, counted: hasDeliveryCount(&m)}
		if f.cfg.AckMode == NoAck {
			f.settle(e)
		}
		var err error
		if f.cfg.Rewrite != nil {
			err = f.cfg.Rewrite(&e.Message)
		}
		switch {
		case errors.Is(err, ErrSkip):
			f.stats.Dropped++
			f.settle(e)
		case err != nil && f.cfg.ReconnectDelay <= 0:
			return fmt.Errorf("rewrite message: %w", err)
		case err != nil: // hold only this message: failing would requeue every unacked message, and again after each restart
			e.unsendable, f.refusal = true, "a message cannot be forwarded and must be removed from the source: "+err.Error()
			f.window.held = append(f.window.held, e)
			f.window.bytes += e.size()
		default:
			f.window.waiting = append(f.window.waiting, e)
			f.window.bytes += e.size()
		}
	}
	if errors.Is(b.err, io.EOF) && f.canceled {
		f.deliveries = nil
	} else if b.err != nil {
		f.loseSource(b.err)
	}
	return nil
}

// send starts publishing the waiting messages. If rate-limited, it returns a channel that fires when it is time to resume.
func (f *forwarder) send(unlimited bool) (due <-chan time.Time) {
	o := f.outlet
	if o.sending != nil {
		return nil
	}
	var messages []Message
	for f.window.canSend() {
		if wait := f.pacer.admit(f.window.waiting[0].size()); wait > 0 && !unlimited {
			due = time.After(wait)
			break
		}
		o.lastSeq++
		e := f.window.send(o.lastSeq)
		if e.attempts > 1 {
			f.stats.Retries++
		}
		o.sending, messages = append(o.sending, e), append(messages, e.Message)
	}
	if messages != nil {
		o.send(messages)
	}
	return due
}

func (f *forwarder) sent(err error) {
	if err == nil && f.cfg.AckMode == OnPublish {
		for _, e := range f.outlet.sending {
			f.settle(e)
		}
	}
	f.outlet.sending = nil
}

func (f *forwarder) confirm(confirms []Confirm) {
	for _, c := range confirms {
		e := f.window.inFlight[c.Seq]
		if e == nil {
			continue // ignore a duplicate confirm
		}
		delete(f.window.inFlight, c.Seq)
		f.reconnectDelay.Reset()
		switch {
		case c.Outcome == Accepted:
			f.stats.Forwarded++
			f.stats.Bytes += int64(len(e.Body))
		case c.Outcome == Unroutable && !f.cfg.KeepUnroutable:
			f.stats.Dropped++
		default:
			f.hold(e, c.Outcome)
			continue
		}
		if e.attempts > 1 {
			f.retryDelay.Reset()
		}
		f.window.bytes -= e.size()
		f.settle(e)
	}
}

func (f *forwarder) hold(e *entry, outcome Outcome) {
	f.window.held = append(f.window.held, e)
	if f.retryDue != nil {
		return
	}
	f.retryDue = time.After(f.retryDelay.Next())
	f.refusal = "the destination nacked a message; a queue there may be full or unavailable"
	if outcome == Unroutable && e.AMQP10 {
		f.refusal = "the destination released a message, because its address routes to no queue"
	} else if outcome == Unroutable {
		f.refusal = fmt.Sprintf("the destination cannot route a message with exchange %q and routing key %q", e.Exchange, e.RoutingKey)
	}
}

func (f *forwarder) settle(e *entry) {
	if e.settled {
		return
	}
	e.settled = true
	if f.cfg.AckMode == NoAck {
		f.stats.Acked++
	} else {
		f.acks = append(f.acks, e.Tag)
	}
}

func (f *forwarder) acknowledge() {
	if len(f.acks) == 0 {
		return
	}
	if err := f.source.Ack(f.acks); err != nil {
		f.loseSource(err)
	} else {
		f.stats.Acked += int64(len(f.acks))
	}
	f.acks = f.acks[:0]
}

// reconnect replaces a failed destination. It returns the failure if reconnecting is disabled or ctx ends.
func (f *forwarder) reconnect(ctx context.Context, failure error) error {
	f.closeDestination(ctx)
	f.acknowledge()
	f.window.interrupt()
	for {
		f.destinationErr = fmt.Errorf("destination: %w", failure)
		if f.cfg.ReconnectDelay <= 0 {
			return f.destinationErr
		}
		f.report()
		if !wait.Sleep(ctx, f.reconnectDelay.Next()) {
			return f.destinationErr
		}
		var destination Destination
		if destination, failure = f.open(ctx); failure == nil {
			f.outlet, f.destinationErr = newOutlet(ctx, destination), nil
			if f.window.len() == 0 {
				f.reconnectDelay.Reset()
			}
			return nil
		}
	}
}

func (f *forwarder) closeDestination(ctx context.Context) {
	if f.outlet == nil {
		return
	}
	closing, done := f.closing(ctx)
	defer done()
	f.confirm(f.outlet.close(closing))
	f.outlet = nil
}

// closing returns the context for closing the source or the destination.
func (f *forwarder) closing(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), f.timeout(ctx, closeTimeout, urgentCloseTimeout))
}

func (f *forwarder) timeout(ctx context.Context, usual, urgent time.Duration) time.Duration {
	if slices.ContainsFunc(f.cfg.UrgentCauses, func(cause error) bool { return errors.Is(context.Cause(ctx), cause) }) {
		return min(usual, urgent)
	}
	return usual
}

func (f *forwarder) report() {
	s := &f.stats
	s.Pending = f.window.len()
	blocked := false
	if f.outlet != nil {
		blocked, _ = f.outlet.Blocked()
	}
	switch {
	case f.destinationErr != nil:
		s.State, s.Reason = Reconnecting, f.destinationErr.Error()
	case blocked:
		s.State, s.Reason = Blocked, "the destination has a resource alarm"
	case len(f.window.held) > 0:
		s.State, s.Reason = Retrying, f.refusal
	default:
		s.State, s.Reason = Running, ""
	}
	if f.cfg.Report != nil && (!f.started || *s != f.reported) {
		f.started, f.reported = true, *s
		f.cfg.Report(*s)
	}
}
