package queue

// lossCounter returns the ledger counter for the prepared messages that this step discards.
func (s TxStep) lossCounter() (as Counter, ok bool) {
	switch s {
	case txAbortCorrupt:
		return DiscardedCorrupt, true
	case txAbortInRecovery:
		return DiscardedInRecovery, true
	default:
		return 0, false
	}
}

// aborts reports whether the step is TxAbort or one of its variants.
func (s TxStep) aborts() bool {
	_, loses := s.lossCounter()
	return loses || s == TxAbort
}

// countLostPart counts the messages of a lost prepared part in the ledger, as both stored and discarded. The transaction may already have
// committed on the primary, so the ledger must show that committed messages may be missing. An ordinary abort is not counted.
func (s *State) countLostPart(m moment, c Tx) {
	as, loses := c.Step.lossCounter()
	p := s.txs.prepared[c.ID]
	if !loses || p == nil {
		return
	}
	for _, section := range p.Sections {
		for _, id := range section.Queues {
			s.on(id, func(q *Queue) uint64 {
				q.account(m, CountStored, uint64(section.Count))
				q.account(m, as, uint64(section.Count))
				return 0
			})
		}
	}
}
