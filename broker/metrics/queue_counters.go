package metrics

import (
	"sync"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/xslices"
)

// ledgerCount is one of a queue's message counters (queue.Ledger). Counters at zero are left out, because they would add over 20 series for
// each queue.
type ledgerCount struct {
	of      *Queue
	counter queue.Counter
}

func (s *scrape) ledgers() {
	s.ledgerClass(queue.ClassStored, "warren_queue_messages_stored_total", "", "Messages that the queue has stored.")
	s.ledgerClass(queue.ClassConsumed, "warren_queue_messages_consumed_total", "reason",
		"Messages that left the queue because they were acknowledged, or moved by an operator.")
	s.ledgerClass(queue.ClassDiscarded, "warren_queue_messages_discarded_total", "reason", "Messages that the queue has discarded, by reason.")
	s.ledgerClass(queue.ClassDeadLettered, "warren_queue_messages_dead_lettered_total", "reason", "Messages that the queue has dead-lettered, by reason.")
	s.ledgerClass(queue.ClassDeadLetterOutcome, "warren_queue_dead_letter_outcomes_total", "outcome",
		"Dead-lettered messages of the queue that are no longer pending, by outcome.")
}

// ledgerClass adds a family for one class of per-queue message counters. label tells its counters apart, or is "" if there is only one.
func (s *scrape) ledgerClass(class queue.CounterClass, name, label, help string) {
	counts := sync.OnceValue(func() (list []ledgerCount) {
		queues := s.queues()
		for c := range class.Counters {
			for i := range queues {
				if l := queues[i].Ledger; l != nil && l.Count(c) > 0 {
					list = append(list, ledgerCount{&queues[i], c})
				}
			}
		}
		return list
	})
	labels := func(line []byte, c *ledgerCount) []byte {
		if label == "" {
			return queueLabels(line, c.of)
		}
		return appendLabel(queueLabels(line, c.of), label, c.counter.Reason())
	}
	addColumn(s, counts, labels, name, help, func(c *ledgerCount) float64 { return float64(c.of.Ledger.Count(c.counter)) })
}

// messageGroups adds the message group metrics. Queues that do not use message groups get no series.
func (s *scrape) messageGroups() {
	grouped := sync.OnceValue(func() []Queue { return xslices.Filter(s.queues(), func(q Queue) bool { return q.Grouped }) })
	addColumn(s, grouped, queueLabels, "warren_queue_group_keys_owned", "Message group keys of which a consumer has unacknowledged messages.",
		func(q *Queue) float64 { return float64(q.KeysOwned) })
	addColumn(s, grouped, queueLabels, "warren_queue_messages_waiting_for_key", "Ready messages that were passed over because their message group was busy.",
		func(q *Queue) float64 { return float64(q.KeyWaiting) })
}

// jobQueues adds the metrics of max-unacked and fair-key, for the queues that have them. Fair keys are message content, so none is a label.
func (s *scrape) jobQueues() {
	limited := sync.OnceValue(func() []Queue {
		return xslices.Filter(s.queues(), func(q Queue) bool { return q.Jobs != nil && q.Jobs.MaxUnacked > 0 })
	})
	addColumn(s, limited, queueLabels, "warren_queue_max_unacked", "The queue's limit on unacknowledged messages.",
		func(q *Queue) float64 { return float64(q.Jobs.MaxUnacked) })
	addColumn(s, limited, queueLabels, "warren_queue_unacked_limit_reached", "1 if only max-unacked keeps a ready message from a consumer, otherwise 0.",
		func(q *Queue) float64 { return flag(q.Jobs.AtLimit) })
	fair := sync.OnceValue(func() []Queue {
		return xslices.Filter(s.queues(), func(q Queue) bool { return q.Jobs != nil && q.Jobs.FairKey != "" })
	})
	addColumn(s, fair, queueLabels, "warren_queue_fair_keys", "Fair keys that have ready messages.", func(q *Queue) float64 { return float64(q.Jobs.FairKeys) })
	addColumn(s, fair, queueLabels, "warren_queue_fair_largest_backlog", "Ready messages of the fair key that has the most.",
		func(q *Queue) float64 { return float64(q.Jobs.LargestBacklog) })
	addColumn(s, fair, queueLabels, "warren_queue_messages_unscanned", "Ready messages whose fair key the leader has not read yet. The other fair metrics omit them.",
		func(q *Queue) float64 { return float64(q.Jobs.Unscanned) })
}
