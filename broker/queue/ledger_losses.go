package queue

// lossCounters are the counters of messages that are gone although no consumer processed them and no operator removed them.
var lossCounters = [...]Counter{
	DiscardedRejected, DiscardedExpired, DiscardedMaxLen, DiscardedDeliveryLimit, DiscardedCorrupt, DiscardedInRecovery,
	DeadLetterNoTarget, DeadLetterCycle, DeadLetterCorrupt, DeadLetterInRecovery,
}

// LossCounts holds the values of a ledger's counters of lost messages.
type LossCounts [len(lossCounters)]uint64

// LossCounts returns the queue's counts of lost messages. Unlike Ledger, it does not allocate.
func (q *Queue) LossCounts() (l LossCounts) {
	if q.counts == nil {
		return l
	}
	for i, c := range lossCounters {
		l[i] = q.counts[c]
	}
	return l
}

// Since returns the increase of each counter that has grown, or nil if none has.
func (l *LossCounts) Since(earlier *LossCounts) (increase map[Counter]uint64) {
	for i, c := range lossCounters {
		if l[i] <= earlier[i] {
			continue
		}
		if increase == nil {
			increase = make(map[Counter]uint64)
		}
		increase[c] = l[i] - earlier[i]
	}
	return increase
}
