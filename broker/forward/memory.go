package forward

import (
	"cmp"
	"context"
)

// budgetShare limits a window to this fraction of the memory budget, so that one blocked link leaves memory for the others.
const budgetShare = 32

// maxBytes returns the size of the window at which Run stops receiving.
func (c *Config) maxBytes() int {
	limit := cmp.Or(c.MaxBytes, defaultMaxBytes)
	if c.Memory != nil {
		limit = min(limit, int(c.Memory.Status().Limit/budgetShare)+1)
	}
	return limit
}

// receiveCharged reads from the source, and counts the messages against the memory budget. It does not wait for the budget,
// because the source's connection has done that. While the window is full, it takes nothing, so that a blocked link
// does not hold another batch.
func (f *forwarder) receiveCharged(ctx context.Context) ([]Message, error) {
	select {
	case <-f.demand:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	messages, err := f.source.Receive(ctx)
	f.memory.Charge(int64(totalSize(messages)))
	return messages, err
}

// requestBatch lets receiveCharged read one batch, unless it is already doing so.
func (f *forwarder) requestBatch() {
	if !f.requested {
		f.requested = true
		f.demand <- struct{}{}
	}
}

// releaseMemory releases the memory of the messages that have left the window.
func (f *forwarder) releaseMemory() {
	if f.charged != f.window.bytes {
		f.memory.Release(int64(f.charged - f.window.bytes))
		f.charged = f.window.bytes
	}
}

func totalSize(messages []Message) (bytes int) {
	for i := range messages {
		bytes += messages[i].size()
	}
	return bytes
}
