package core

import (
	"context"
	"time"

	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/wait"
)

// bufferUse counts the bytes of a client's partial messages and open transactions.
type bufferUse struct {
	received uint64      // bytes that count against Config.AssemblyBytes
	need     budget.Need // memory needed, including the unused capacity of partial messages

	memory   *budget.Buffer // nil until the client has needed bufferStep bytes
	reported budget.Need    // the latest argument of memory.Resize
	short    bool           // the budget has not granted the reported need yet

	commits []runningCommit
}

// bufferStep is the granularity of a client's charges to the memory budget. Sizes are rounded down, so a small message neither takes the
// budget's lock nor waits for memory.
const bufferStep = 32 << 10

var errStalled = &Error{Kind: ResourceError,
	Text: "an incomplete message or open transaction made too little progress while other publishers waited for its memory"}

// Reserve accounts for bytes that an open transaction keeps. It fails if the client exceeds Config.AssemblyBytes. It does
// not wait, so the front end must call AwaitMemory before it handles the next frame.
func (c *Client) Reserve(bytes uint64) error {
	if err := c.addReceived(int64(bytes)); err != nil {
		return err
	}
	c.buffer.need.Transactions += int64(bytes)
	c.reportBuffered()
	return nil
}

// Unreserve undoes Reserve.
func (c *Client) Unreserve(bytes uint64) {
	c.buffer.received -= bytes
	c.buffer.need.Transactions -= int64(bytes)
	c.reportBuffered()
}

// Partial is the memory reserved for a partially received message. The zero value reserves nothing.
type Partial struct{ received, capacity int }

// ReservePartial updates a partial message's received size and buffer capacity. It fails if the client exceeds Config.AssemblyBytes. The
// front end must call AwaitMemory before it allocates the buffer.
func (c *Client) ReservePartial(p *Partial, received, capacity int) error {
	if err := c.addReceived(int64(received - p.received)); err != nil {
		return err
	}
	c.buffer.need.Partial += int64(capacity - p.capacity)
	*p = Partial{received, capacity}
	c.reportBuffered()
	return nil
}

// ReleasePartial releases the memory of a message that was published or dropped.
func (c *Client) ReleasePartial(p *Partial) {
	c.buffer.received -= uint64(p.received)
	c.buffer.need.Partial -= int64(p.capacity)
	*p = Partial{}
	c.reportBuffered()
}

// PartialCapacity returns the next buffer capacity for a partial message, between received and size. It prefers the full size, so that the
// client waits for memory only once and holds almost no memory during the wait. However, merely announcing a size must not reserve much
// memory. The buffer therefore stays small until bufferStep/2 bytes have arrived, and grows gradually if the client's unused reservations
// would exceed Config.MaxMessageBytes.
func (c *Client) PartialCapacity(received, size int) int {
	b := &c.buffer
	ahead := b.need.Partial + b.need.Transactions - int64(b.received)
	switch {
	case ahead+int64(size-received) > int64(c.cfg.MaxMessageBytes):
		return min(size, received+received/4)
	case received < bufferStep/2:
		return min(size, bufferStep/2)
	}
	return size
}

// AddBlocked adjusts the total size of blocked messages. These are complete messages kept by the front end after ErrWouldWait. An increase
// reaches the budget only in the next ReleasePartial or AwaitMemory, so a message never counts as both partial and blocked.
func (c *Client) AddBlocked(bytes int64) {
	c.buffer.need.Blocked += bytes
	if bytes < 0 {
		c.reportBuffered()
	}
}

// SetReading must be called before and after each read of the socket, so that only the client's own delays count as a stall.
func (c *Client) SetReading(reading bool) {
	c.reading.Store(reading)
	c.buffer.memory.SetReading(reading)
}

// AwaitMemory waits until the node's memory budget has granted the client's reservations. It fails only if ctx ends. During the wait it
// calls Attend, which may close any of the client's sessions.
func (c *Client) AwaitMemory(ctx context.Context) error {
	if !c.buffer.short && c.buffer.need.Blocked == 0 {
		return nil
	}
	return c.waitForMemory(ctx)
}

func (c *Client) waitForMemory(ctx context.Context) error {
	b := &c.buffer
	c.reportBuffered()
	if !b.short {
		return nil
	}
	c.watchFlow()
	c.flow.memory.Begin(new(time.Now()))
	defer c.flow.memory.End()
	c.ackClock.Pause()
	defer c.ackClock.Resume()
	for b.short {
		select {
		case <-b.memory.Ready():
			b.short = !b.memory.Resize(b.reported)
		case <-c.wake:
			if c.TakeWake() {
				c.Attend(ctx)
				c.Flush()
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func (c *Client) addReceived(bytes int64) error {
	b := &c.buffer
	total := b.received + uint64(bytes)
	if total > c.cfg.AssemblyBytes {
		return errorf(ResourceError, "more than %d bytes of unfinished messages on one connection; "+
			"use smaller transactions or raise partial_message_buffer", c.cfg.AssemblyBytes)
	}
	b.received = total
	b.memory.Progress(max(bytes, 0))
	return nil
}

// reportBuffered reports changes in the client's memory use to the budget, in units of bufferStep. It does nothing before Start, because
// the front ends accept only small frames before the login.
func (c *Client) reportBuffered() {
	const fraction = bufferStep - 1
	b := &c.buffer
	need := budget.Need{Partial: b.need.Partial &^ fraction, Transactions: b.need.Transactions &^ fraction, Blocked: b.need.Blocked &^ fraction}
	if need == b.reported || !c.started.Load() {
		return
	}
	if b.memory == nil {
		b.memory = c.b.buffers.Buffer(c.Info.VHost, func() { c.Disconnect(errStalled) })
	}
	b.reported, b.short = need, !b.memory.Resize(need)
}

// runningCommit is a commit that continues after its session or its connection has ended. Its messages stay reserved.
// Otherwise clients that give up and reconnect could pile up commits without limit.
type runningCommit struct {
	done  <-chan struct{}
	bytes uint64
}

func (r runningCommit) ended() bool {
	return r.done == nil || wait.Closed(r.done)
}

// unreserveAfter calls Unreserve once done is closed, or at once if done is nil. It does not block.
func (c *Client) unreserveAfter(done <-chan struct{}, bytes uint64) {
	commit := runningCommit{done, bytes}
	if commit.ended() {
		c.Unreserve(bytes)
		return
	}
	c.buffer.commits = append(c.buffer.commits, commit)
	go func() {
		<-done
		c.Wake() // Attend then calls unreserveEndedCommits
	}()
}

func (c *Client) unreserveEndedCommits() {
	var running []runningCommit
	for _, commit := range c.buffer.commits {
		if commit.ended() {
			c.Unreserve(commit.bytes)
		} else {
			running = append(running, commit)
		}
	}
	c.buffer.commits = running
}

// close releases the client's memory, after its running commits have ended.
func (b *bufferUse) close() {
	memory, commits := b.memory, b.commits
	switch {
	case memory == nil:
	case len(commits) == 0:
		memory.Close()
	default:
		go func() {
			for _, commit := range commits {
				<-commit.done
			}
			memory.Close()
		}()
	}
}

// ResizeReadAhead reports whether the connection may fill a read buffer of the given size with input that it does not need yet.
// The front end must also call it after the buffer has shrunk, so that other connections can use the memory.
func (c *Client) ResizeReadAhead(size int) bool { return c.readAhead.Resize(size) }

// NewResponseShare returns the share that limits the connection's unread responses. The front end's writer owns it.
func (c *Client) NewResponseShare() budget.Share {
	return c.cfg.Memory.Share(budget.Responses, c.startedVHost)
}

// startedVHost returns the client's virtual host, or "" before Start. Any goroutine may call it.
func (c *Client) startedVHost() string {
	if !c.started.Load() {
		return ""
	}
	return c.Info.VHost
}

// ShortOfMemory reports whether the budget has yet to grant the client's latest reservation.
func (c *Client) ShortOfMemory() bool { return c.buffer.short }
