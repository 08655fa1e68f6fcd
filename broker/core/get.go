package core

import (
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/inflight"
	"github.com/warrenmq/warren/internal/wait"
)

// ErrAwaitsMemory means that a queue has a message, but the node's memory budget has no room for it yet.
var ErrAwaitsMemory = errors.New("the node's memory budget for deliveries is used up; try again later")

// PendingGet takes one message from a queue. It can wait for memory, or for its turn under the queue's delivery rate, without blocking the
// client's goroutine, so that the client's acknowledgements are still read. Only that goroutine may use it.
type PendingGet struct {
	s        *Session
	name     string
	noAck    bool
	memory   *inflight.Holder
	reserved chan struct{}   // closed when the memory is reserved; nil until the get has had to wait
	until    time.Time       // when the wait for the turn ends; zero until the first such wait
	turn     *rateLimitedGet // nil unless the get waits for its turn
}

// PrepareGet prepares a get. The message is charged to memory, or to the connection if memory is nil.
func (s *Session) PrepareGet(name string, noAck bool, memory *inflight.Holder) *PendingGet {
	if memory == nil {
		memory = s.c.deliveries.Holder(1)
	}
	return &PendingGet{s: s, name: name, noAck: noAck, memory: memory}
}

// Try takes the next message. ok is false if none is ready. After ErrAwaitsMemory or ErrAwaitsTurn, the client is woken once
// the wait is over, and the caller must call Try, Await or Cancel later.
func (g *PendingGet) Try(ctx context.Context) (f Fetched, ok bool, err error) {
	if g.reserved != nil {
		if !wait.Closed(g.reserved) {
			return f, false, ErrAwaitsMemory
		}
	}
	f, ok, err = g.fetch(ctx)
	if errors.Is(err, ErrAwaitsTurn) {
		return f, false, err
	}
	if short, is := errors.AsType[*inflight.Shortage](err); is {
		reserved := make(chan struct{})
		g.reserved = reserved
		g.s.waitingGet.Store(g)
		g.memory.Reserve(short.Cost, func() {
			close(reserved)
			g.s.c.Wake()
		})
		return f, false, ErrAwaitsMemory
	}
	g.Cancel()
	f.Memory = g.memory
	return f, ok, err
}

// fetch makes one attempt to take the next message, or continues an attempt that waits for its turn.
func (g *PendingGet) fetch(ctx context.Context) (f Fetched, ok bool, err error) {
	s := g.s
	if turn := g.turn; turn != nil {
		if !wait.Closed(turn.done) {
			return f, false, ErrAwaitsTurn
		}
		g.turn = nil
		turn.fetched.Source = s.c.source(turn.fetched.Queue) // the settings may have changed during the wait
		return s.finishGet(turn.fetched, turn.ok, g.noAck, turn.err)
	}
	from, err := s.getSource(ctx, g.name)
	if err != nil {
		return f, false, err
	}
	call, cancel := s.c.CallContext(ctx)
	defer cancel()
	s.catchUp(call, from.Queue.ID)
	request := inflight.Get{NoAck: g.noAck, Memory: g.memory}
	if from.rateLimited {
		if g.until.IsZero() {
			g.until = s.c.turnDeadline(ctx)
		}
		request.RateDeadline = g.until
		g.turn = s.c.startRateLimitedGet(ctx, from, request)
		return f, false, ErrAwaitsTurn
	}
	f, ok, err = s.c.take(call, from, request)
	return s.finishGet(f, ok, g.noAck, err)
}

// Await is like Try, but blocks until the get's turn and until memory is available. It cancels the get if ctx ends, or if timeout fires
// during a wait for memory. If timeout fires, the error is ErrAwaitsMemory. A nil timeout never fires.
func (g *PendingGet) Await(ctx context.Context, timeout <-chan time.Time) (f Fetched, ok bool, err error) {
	g.s.c.ackClock.Pause()
	defer g.s.c.ackClock.Resume()
	for {
		f, ok, err = g.Try(ctx)
		if errors.Is(err, ErrAwaitsTurn) {
			if !wait.On(ctx, g.turn.done) {
				g.turn.cancel()
				<-g.turn.done
			}
			continue
		}
		if !errors.Is(err, ErrAwaitsMemory) {
			return f, ok, err
		}
		select {
		case <-g.reserved:
		case <-timeout:
			g.Cancel()
			return f, false, err
		case <-ctx.Done():
			g.Cancel()
			return f, false, &Error{Kind: ResourceError, Text: err.Error(), Cause: ctx.Err()}
		}
	}
}

// Cancel stops waiting.
func (g *PendingGet) Cancel() {
	if g.turn != nil {
		if taken := g.turn.abandon(); taken {
			g.memory.Release(g.turn.fetched.Delivery.Cost())
		}
		g.turn = nil
	}
	g.s.waitingGet.Store(nil)
	g.memory.End()
}

// ErrAwaitsTurn means that a get is waiting for its turn under the queue's delivery rate.
var ErrAwaitsTurn = errors.New("the get is waiting for its turn under the queue's delivery rate")

// rateLimitedGet is a Consumption.Fetch that the queue's leader may hold until the get's turn. It has its own goroutine, so that the
// client's other channels keep working.
type rateLimitedGet struct {
	cancel context.CancelFunc
	done   chan struct{}

	// Set before done is closed.
	fetched Fetched
	ok      bool
	err     error
}

// turnDeadline returns when a get that starts now stops waiting for its turn. If ctx has a deadline, the wait leaves time for the call
// itself, because a caller that runs out of time loses the no-ack messages that it has taken.
func (c *Client) turnDeadline(ctx context.Context) time.Time {
	until := time.Now().Add(leader.MaxRateWait)
	if end, limited := ctx.Deadline(); limited && end.Add(-c.cfg.CallTimeout).Before(until) {
		return end.Add(-c.cfg.CallTimeout)
	}
	return until
}

// startRateLimitedGet starts the call, and wakes the client when the call has returned.
func (c *Client) startRateLimitedGet(ctx context.Context, from Source, r inflight.Get) *rateLimitedGet {
	ctx, cancel := context.WithTimeout(ctx, max(time.Until(r.RateDeadline), 0)+c.cfg.CallTimeout)
	g := &rateLimitedGet{cancel: cancel, done: make(chan struct{})}
	go func() {
		defer cancel()
		g.fetched, g.ok, g.err = c.take(ctx, from, r)
		close(g.done)
		c.Wake()
	}()
	return g
}

// abandon ends the call. It reports whether the call had taken a message, which is requeued unless it is no-ack.
func (g *rateLimitedGet) abandon() (taken bool) {
	g.cancel()
	<-g.done
	if g.fetched.Subscription != nil {
		g.fetched.Subscription.Release(leader.Interrupt)
	}
	return g.ok
}

const (
	// heldGetBytes is the memory for one unacknowledged message from a get. Each such message has its own subscription.
	heldGetBytes = 2 << 10
	// freeGets is the number of unacknowledged gets that a session may hold even if the memory budget is exhausted.
	freeGets = 8
)

// HeldGets charges a session's unacknowledged messages from gets to the memory budget. The zero value is ready.
// Only the client's goroutine may use it.
type HeldGets struct {
	broker  *Broker
	account *budget.Account // nil until the first message
	count   int
}

// Check returns an error if the session may not get another message. It does not wait for acknowledgements to free memory, because most
// clients cannot acknowledge anything while their get is pending.
func (g *HeldGets) Check(noAck bool) error {
	if noAck || g.count < freeGets || g.recordsAreFew() {
		return nil
	}
	fits := g.account.TryAcquire(heldGetBytes)
	if !fits {
		return errorf(PreconditionFailed,
			"%v: the channel holds %d unacknowledged messages from basic.get; get fewer at a time, or use a consumer", budget.ErrFull, g.count)
	}
	g.account.Release(heldGetBytes) // this was only a probe; Add charges the memory if the get returns a message
	return nil
}

// recordsAreFew reports whether the node's unacknowledged messages use too little memory to justify refusing a get. A refusal closes the
// channel, so it must not happen just because other work has briefly exhausted the budget.
func (g *HeldGets) recordsAreFew() bool {
	status := g.broker.cfg.Memory.Status()
	// Gets have their own share, so that consumers without a prefetch limit cannot make an ordinary batch of gets fail.
	few := g.count*heldGetBytes < budget.SmallBytes || g.broker.heldGets.Load()*heldGetBytes < status.Limit/8
	return few && status.Uses[budget.Unacked].Bytes <= status.Limit/4*3 // the consumers of a single virtual host cannot reach this ceiling
}

// Add charges the memory of a message that the session now holds.
func (g *HeldGets) Add(s *Session) {
	if g.account == nil {
		g.broker = s.c.b
		g.account = s.c.cfg.Memory.Account(budget.Unacked, s.vhost())
	}
	g.count++
	g.broker.heldGets.Add(1)
	g.account.Charge(heldGetBytes)
}

// Remove releases the memory of a settled message.
func (g *HeldGets) Remove() {
	if g.count == 0 { // Close has already released the message
		return
	}
	g.count--
	g.broker.heldGets.Add(-1)
	g.account.Release(heldGetBytes)
}

// Close releases the memory of all messages.
func (g *HeldGets) Close() {
	if g.count > 0 {
		g.broker.heldGets.Add(-int64(g.count))
		g.count = 0
	}
	g.account.Close()
}
