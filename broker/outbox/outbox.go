// Package outbox publishes the messages that the broker itself originates: events to amq.rabbitmq.event, and the
// firehose's traces to amq.rabbitmq.trace.
//
// Both are delivered at most once. They wait in a bounded buffer and are dropped and counted when it is full, so they
// never block the operation that caused them. Nothing is built while their exchange has no binding.
package outbox

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/internal/wait"
	"github.com/warrenmq/warren/broker/queue"
)

const (
	// bufferBytes limits the total size of the messages in a buffer. A single larger message is accepted if the buffer is
	// empty.
	bufferBytes = 32 << 20
	// messageOverhead is a buffered message's size, excluding its properties and body.
	messageOverhead = 512
	// batchTimeout is how long a batch may wait for congested queues. Afterward, its messages for those queues are
	// dropped, so that they do not hold up the others.
	batchTimeout = time.Second
)

// Target is where messages go.
type Target struct {
	// Route finds the queues of a message.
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

// add calls build if there is room for about size bytes. A message that build rejects is dropped.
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
			b.flush(ctx, to) // publish the shutdown's connection.closed events without waiting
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
		case len(queues) == 0: // no binding matches its routing key
		case to.Blocked != nil && to.Blocked(queues), to.Publisher.Publish(ctx, queues, &p.message, receipt) != nil:
			b.dropped.Add(1)
		}
		b.bytes.Add(-p.cost)
		*p = pending{}
	}
}

// Counts returns how many messages were stored in all of their queues, and how many were dropped.
func (b *buffer) Counts() (published, dropped uint64) { return b.published.Load(), b.dropped.Load() }

// outcomes is the confirm.Hearer of a buffer's messages.
type outcomes struct{ b *buffer }

func (o outcomes) Confirmed(tags []uint64, err error) {
	if err == nil {
		o.b.published.Add(uint64(len(tags)))
	} else {
		o.b.dropped.Add(uint64(len(tags)))
	}
}
