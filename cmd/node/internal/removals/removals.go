// Package removals produces metrics and warnings about messages removed from queues. Each node covers the queues that it leads.
//
// The counts come from each queue's ledger, a set of replicated counters. A ledger is deleted with its queue, but this package's totals
// still include deleted queues. The totals reset to zero when the process restarts, as Prometheus expects.
package removals

import (
	"context"
	"log/slog"
	"math"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/metrics"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
)

// unroutableAfterDelay is the removal reason used when a delayed message exchange releases a message and no queue matches.
const unroutableAfterDelay = "unroutable_after_delay"

// Recorder counts the removals on one node. It is safe for concurrent use.
type Recorder struct {
	stats             *stats.Node
	counts            [math.MaxUint8 + 1]atomic.Uint64 // indexed by queue.Counter
	delayedUnroutable atomic.Uint64
	warnings          *warnings
}

// New returns a Recorder that also updates RabbitMQ's dead-letter counters in s.
func New(s *stats.Node, logger *slog.Logger) *Recorder {
	return &Recorder{stats: s, warnings: newWarnings(logger)}
}

// Run logs warnings until ctx ends.
func (r *Recorder) Run(ctx context.Context) error {
	r.warnings.run(ctx)
	return nil
}

// Observe is a queue.LedgerObserver.
func (r *Recorder) Observe(s *queue.Settings, c queue.Counter, n uint64) {
	delayed := s.Delays != ""
	switch {
	case n == 0:
		return
	case s.Ageless: // the queue behind an x-recent-history exchange holds only copies, so nothing is lost
		return
	case delayed && (c == queue.DeadLetteredExpired || c == queue.DeadLetterConfirmed): // these counters record the normal release of a delayed message, which is not a loss
		return
	case delayed && c == queue.DeadLetterNoTarget:
		r.delayedUnroutable.Add(n)
	default:
		r.counts[c].Add(n)
		r.countAsRabbitMQ(s, c, n)
	}
	r.warnings.add(s, c, n)
}

func (r *Recorder) countAsRabbitMQ(s *queue.Settings, c queue.Counter, n uint64) {
	var death stats.Death
	switch c {
	case queue.DiscardedMaxLen, queue.DeadLetteredMaxLen:
		death = stats.MaxLen
	case queue.DiscardedExpired, queue.DeadLetteredExpired:
		death = stats.Expired
	case queue.DiscardedRejected, queue.DeadLetteredRejected:
		death = stats.Rejected
	case queue.DiscardedDeliveryLimit, queue.DeadLetteredDeliveryLimit:
		death = stats.DeliveryLimit
	case queue.DeadLetterConfirmed:
		death = stats.Arrived
	default:
		return
	}
	queueType, strategy := stats.Classic, stats.AtLeastOnce
	if s.Quorum {
		queueType = stats.Quorum
	}
	if c.Class() == queue.ClassDiscarded {
		strategy = stats.Disabled
	}
	r.stats.AddDeadLetters(queueType, strategy, death, int(n))
}

// Collect adds the node's totals. toDeletedQueues is the number of messages published by this node to deleted queues.
func (r *Recorder) Collect(f *metrics.Families, toDeletedQueues uint64) {
	for c := range queue.ClassDiscarded.Counters {
		f.Counter("warren_messages_discarded_total", "Messages removed from queues without being acknowledged, moved or dead-lettered, by reason.",
			r.counts[c].Load(), "reason", c.Reason())
	}
	for c := range queue.ClassDeadLetterOutcome.Counters {
		if c != queue.DeadLetterConfirmed && c != queue.DeadLetterOnPrimary {
			f.Counter("warren_dead_letters_dropped_total", "Dead-lettered messages that were dropped before their target queues confirmed them, by reason.",
				r.counts[c].Load(), "reason", c.Reason())
		}
	}
	const name, help = "warren_messages_not_stored_total", "Messages that were accepted but not stored in a destination queue, by reason."
	f.Counter(name, help, r.stats.Total()[stats.Drop], "reason", "unroutable")
	f.Counter(name, help, r.delayedUnroutable.Load(), "reason", unroutableAfterDelay)
	f.Counter(name, help, r.counts[queue.CountDuplicate].Load(), "reason", "duplicate")
	f.Counter(name, help, toDeletedQueues, "reason", "queue_deleted")
}
