package queue

// Distance returns the number of sequence numbers in [from, to), without those that forced recoveries have skipped.
func Distance(from, to uint64) uint64 {
	if to <= from {
		return 0
	}
	return withoutEpoch(to) - min(withoutEpoch(from), withoutEpoch(to))
}

// RemovedBetween returns the number of messages in [from, to) that retention has removed from a stream. The state does not record which
// sequence numbers before the oldest message were unused, so for a copied stream with gaps the result is an upper bound.
func (s *State) RemovedBetween(id ID, from, to uint64) uint64 {
	q := s.Queue(id)
	if q == nil {
		return 0
	}
	n := Distance(from, min(to, q.First()))
	if n > 0 && s.KeepsLedgers() { // a copied stream may begin at any offset
		ledger := q.Ledger()
		n = min(n, ledger.Count(DiscardedRetention))
	}
	return n
}
