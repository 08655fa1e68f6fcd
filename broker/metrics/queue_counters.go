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
