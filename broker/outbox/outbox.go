// Package outbox publishes the messages that the broker itself generates: events to amq.rabbitmq.event, firehose traces to
// amq.rabbitmq.trace, and copies of published messages to tail queues.
//
// These messages are delivered at most once and never block the operation that caused them. They wait in a bounded buffer. When the buffer
// is full, new messages are dropped and counted. No messages are built for an exchange without bindings.
//
// # Locks
//
// Callers may hold any lock. tail.mu is taken before buffer.mu.
package outbox

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// bufferBytes limits the total size of the messages in a buffer. A single larger message is accepted if the buffer is
	// empty.
	bufferBytes = 32 << 20
	// messageOverhead is a buffered message's size, excluding its properties and body.
	messageOverhead = 512
	// batchTimeout limits a batch's wait for congested queues. After the timeout, messages for those queues are dropped to avoid delaying
	// other messages.
	batchTimeout = time.Second
)

// Target is where messages go.
type Target struct {
	// Route returns the queues that a message is routed to.
	Route     func(vhost string, m *queue.Message) []queue.ID
	Publisher core.Publisher
	// Blocked, if set, reports whether a message for these queues must be dropped because of a resource alarm.
	Blocked func(to []queue.ID) bool
}

// buffer holds messages until Run publishes them.
type buffer struct {
	wake               chan struct{}
	published, dropped atomic.Uint64
	bytes              atomic.Int64 // size of the messages being built, queued or published

	mu      sync.Mutex
	waiting []pending
}

type pending struct {
	vhost   string
	message queue.Message
	cost    int64
}

// add builds a message and buffers it. It drops the message if the buffer has no space for the estimated size, or if build fails.
func (b *buffer) add(vhost string, size int, build func() (m queue.Message, ok bool)) {
	cost := int64(size + messageOverhead)
	if total := b.bytes.Add(cost); total <= bufferBytes || total == cost {
		if m, ok := build(); ok {
			m.TTL = queue.NoTTL
			b.mu.Lock()
			b.waiting = append(b.waiting, pending{vhost, m, cost})
			b.mu.Unlock()
			wait.Signal(b.wake)
			return
		}
	}
	b.bytes.Add(-cost)
	b.dropped.Add(1)
}

// Run publishes the buffered messages in order until ctx ends.
func (b *buffer) Run(ctx context.Context, to Target) error {
	for {
		select {
		case <-b.wake:
			b.flush(ctx, to)
		case <-ctx.Done():
			b.flush(ctx, to) // publish the connection.closed events caused by the shutdown, without blocking
			return nil
		}
	}
}

func (b *buffer) flush(ctx context.Context, to Target) {
	b.mu.Lock()
	batch := b.waiting
	b.waiting = nil
	b.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, batchTimeout)
	defer cancel()
	receipt := confirm.Receipt{Confirms: outcomes{b}, Tag: 1, MayFail: true}
	for i := range batch {
		p := &batch[i]
		switch queues := to.Route(p.vhost, &p.message); {
		case len(queues) == 0: // no binding matches the routing key
		case to.Blocked != nil && to.Blocked(queues), to.Publisher.Publish(ctx, queues, &p.message, receipt) != nil:
			b.dropped.Add(1)
		}
		b.bytes.Add(-p.cost)
		*p = pending{}
	}
}

// Counts returns the numbers of published and dropped messages. A message counts as published once all its queues have stored it.
func (b *buffer) Counts() (published, dropped uint64) { return b.published.Load(), b.dropped.Load() }

// outcomes receives the confirms for a buffer's messages. It implements confirm.Listener.
type outcomes struct{ b *buffer }

func (o outcomes) Confirmed(tags []uint64, err error) {
	if err == nil {
		o.b.published.Add(uint64(len(tags)))
	} else {
		o.b.dropped.Add(uint64(len(tags)))
	}
}
