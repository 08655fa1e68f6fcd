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

// countLostPart updates the ledger when a prepared transaction part is aborted because its messages were lost. The transaction may have
// committed in its primary log, so the loss must be visible: the messages count as stored and then discarded. Other aborts count nothing.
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
				q.report(m, Removal{Counter: as, Count: uint64(section.Count)})
				return 0
			})
		}
	}
}
