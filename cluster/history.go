package cluster

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/edge"
	"github.com/warrenmq/warren/internal/broker/consume"
	"github.com/warrenmq/warren/internal/inflight"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// replayTimeout is the time limit for replaying an exchange's history. The bind still succeeds if the replay times out.
	replayTimeout = 5 * time.Second
	// replayAgain is the retry delay while another bind is reading the history.
	replayAgain = 10 * time.Millisecond
)

// bind adds a binding. If the binding is new and its source is an x-recent-history exchange, bind replays the exchange's history before
// returning (row D22 in docs/internals/compatibility.md).
//
// The history is a hidden, replicated queue with a length limit. The exchange routes to it as to any other queue. The history therefore
// receives every confirmed message from every node, and survives a full cluster restart. A replay consumes the history, requeues every
// message and publishes copies. Messages do not expire in the history. A copy's TTL starts over in the destination queue.
func (d *Definitions) bind(ctx context.Context, c topology.Bind) (topology.Result, error) {
	r, err := d.apply(ctx, c)
	if err != nil || !r.Created {
		return r, err
	}
	var history, to queue.ID
	d.View(func(t *topology.Topology) {
		if x := t.Exchange(c.Binding.VHost, c.Binding.Source); x != nil {
			history = x.HistoryQueue
		}
		if q := t.Queue(c.Binding.VHost, c.Binding.Destination); q != nil && !c.Binding.ToExchange {
			to = q.ID
		}
	})
	if history == 0 {
		return r, nil
	}
	if err := d.replay(ctx, history, to, &c.Binding); err != nil {
		d.logger.Warn("failed to replay the messages of an x-recent-history exchange to a new binding", "vhost", c.Binding.VHost,
			"exchange", c.Binding.Source, "destination", c.Binding.Destination, "error", err)
	}
	return r, nil
}

// replay publishes the messages of a history queue to the binding's destination, which is a queue or an exchange.
func (d *Definitions) replay(ctx context.Context, history, to queue.ID, b *topology.Binding) error {
	ctx, cancel := context.WithTimeout(ctx, replayTimeout)
	defer cancel()
	kept, err := d.readHistory(ctx, history)
	if err != nil {
		return err
	}
	confirms := make(confirmed, len(kept)) // one outcome per message
	under := 0
	for i := range kept {
		queues := []queue.ID{to}
		if b.ToExchange {
			queues = d.cfg.Route(b.VHost, b.Destination, &kept[i])
		}
		if len(queues) == 0 || queues[0] == 0 {
			continue
		}
		if err := d.cfg.Edge.Publish(ctx, queues, &kept[i], confirm.Receipt{Confirms: confirms, Tag: uint64(i)}); err != nil {
			return err
		}
		under++
	}
	for range under {
		select {
		case err := <-confirms:
			if err != nil && !errors.Is(err, edge.ErrRefused) { // a full queue may reject replayed messages, which is not an error
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// confirmed receives the outcomes of publishes.
type confirmed chan error

func (c confirmed) Confirmed(tags []uint64, err error) {
	for range tags {
		c <- err
	}
}

// readHistory returns the messages of a history queue in order, by consuming and requeuing them. Only one reader may run at a time, because
// a second reader would miss the messages that the first one holds.
func (d *Definitions) readHistory(ctx context.Context, history queue.ID) ([]queue.Message, error) {
	for {
		counts, err := d.Counts(ctx, history)
		held := counts.Unacked > 0 || counts.Consumers > 0
		if err != nil || (counts.Ready == 0 && !held) {
			return nil, err
		}
		if !held {
			kept, err := d.readReady(ctx, history, int(counts.Ready))
			if !errors.Is(err, leader.ErrExclusive) {
				return kept, err
			}
		}
		if !wait.Sleep(ctx, replayAgain) {
			return nil, ctx.Err()
		}
	}
}

func (d *Definitions) readReady(ctx context.Context, history queue.ID, n int) ([]queue.Message, error) {
	r := &historyReader{left: n, done: make(chan struct{})}
	consumer := leader.Consumer{Tag: "history", Exclusive: true, Messages: n, Bytes: 1 << 40}
	s, err := d.cfg.Edge.Consume(ctx, history, consumer, inflight.Unlimited, r)
	if err != nil {
		return nil, err
	}
	defer s.Release(leader.Requeue) // requeues the unsettled messages
	if !wait.On(ctx, r.done) {
		return nil, ctx.Err()
	}
	s.Settle(leader.Unseen, r.ranges)
	return r.kept, r.err
}

// historyReader collects the messages of a history queue. Its fields do not change after the done channel is closed.
type historyReader struct {
	mu     sync.Mutex
	left   int
	kept   []queue.Message
	ranges []queue.Range
	err    error
	done   chan struct{}
}

var _ consume.Sink = (*historyReader)(nil)

func (r *historyReader) Deliver(ds []leader.Delivery) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, one := range ds {
		if r.left == 0 {
			return // more than requested
		}
		r.kept = append(r.kept, one.Message)
		r.ranges = append(r.ranges, queue.Range{First: one.Seq, Last: one.Seq})
		r.left--
		if r.left == 0 {
			close(r.done)
		}
	}
}

func (*historyReader) Overtaken(uint64, bool) {}

func (r *historyReader) Cancelled(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.left > 0 {
		r.left, r.err = 0, err
		close(r.done)
	}
}
