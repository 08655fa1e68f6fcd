package forward

import (
	"cmp"
	"context"
)

// budgetShare limits a window to 1/budgetShare of the memory budget, so that a blocked link leaves memory for other links.
const budgetShare = 32

// maxBytes returns the byte limit for unconfirmed messages. Run stops receiving at this limit.
func (c *Config) maxBytes() int {
	limit := cmp.Or(c.MaxBytes, defaultMaxBytes)
	if c.Memory != nil {
		limit = min(limit, int(c.Memory.Status().Limit/budgetShare)+1)
	}
	return limit
}

// receiveCharged reads a batch from the source, and charges it to the memory budget. The charge does not block, because the source's
// connection has already waited for memory. Each read waits for requestBatch, so that a link with a full window does not hold an extra
// batch.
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

// requestBatch lets receiveCharged read one batch. It does nothing if a requested batch has not arrived yet.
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
