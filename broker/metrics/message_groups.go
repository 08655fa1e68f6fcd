package metrics

import "sync"

// messageGroups adds the message group metrics. Queues that do not use message groups get no series.
func (s *scrape) messageGroups() {
	grouped := sync.OnceValue(func() (list []Queue) {
		for _, q := range s.queues() {
			if q.Grouped {
				list = append(list, q)
			}
		}
		return list
	})
	addColumn(s, grouped, queueLabels, "warren_queue_group_keys_owned", "Message group keys of which a consumer has unacknowledged messages.",
		func(q *Queue) float64 { return float64(q.KeysOwned) })
	addColumn(s, grouped, queueLabels, "warren_queue_messages_waiting_for_key", "Ready messages that were passed over because their message group was busy.",
		func(q *Queue) float64 { return float64(q.KeyWaiting) })
}
