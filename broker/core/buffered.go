package core

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/internal/budget"
)

// bufferUse counts the bytes of a client's partial messages and open transactions.
type bufferUse struct {
	received uint64      // bytes that count against Config.AssemblyBytes
	need     budget.Need // also includes the unused capacity of partial messages

	memory   *budget.Buffer // nil until the client has needed bufferStep bytes
	reported budget.Need    // the latest argument of memory.Resize
	short    bool           // the budget has not granted the reported need yet

	commits []runningCommit
}

// bufferStep is the unit in which a client takes memory from the budget. Sizes are rounded down, so that a small message
// neither locks the budget nor waits for it.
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

// Partial is the memory reserved for a message that the client is still sending. The zero value has none.
type Partial struct{ received, capacity int }

// ReservePartial sets how many bytes of a message have arrived, and the capacity of its buffer. It fails if the client
// exceeds Config.AssemblyBytes. The front end must call AwaitMemory before it allocates the buffer.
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

// PartialCapacity returns the next capacity for a message's buffer, which must hold the received bytes and need not exceed
// size. A client that waits for the whole size at once holds no memory meanwhile. However, a client cannot reserve much memory
// just by announcing sizes, nor for more than one largest message ahead of its data.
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

// AddBlocked changes the bytes of complete messages that the front end keeps after ErrWouldWait. The budget learns of an
// increase only in the next ReleasePartial or AwaitMemory, so that a message is never counted as both partial and blocked.
func (c *Client) AddBlocked(bytes int64) {
	c.buffer.need.Blocked += bytes
	if bytes < 0 {
		c.reportBuffered()
	}
}

// SetReading must be called before and after each read of the socket, so that only the client's own delays count as a stall.
func (c *Client) SetReading(reading bool) { c.buffer.memory.SetReading(reading) }

// AwaitMemory waits until the node's memory budget has granted the client's reservations, and fails only if ctx ends.
// It calls Attend while it waits, which may close any of the client's sessions.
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

// reportBuffered passes the client's need to the budget if it has changed by a whole step. Before the login, the front
// ends accept only small frames.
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
	select {
	case <-r.done:
		return true
	default:
		return r.done == nil
	}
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
