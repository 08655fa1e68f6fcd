package queue

import "github.com/warrenmq/warren/broker/level"

// A LedgerObserver is called when one of a queue's counters increases by n. It runs during Apply, so it must not block or retain the
// settings.
type LedgerObserver func(settings *Settings, c Counter, n uint64)

// accounting maintains the ledgers of a State's queues. A ledger counts a queue's messages by outcome.
type accounting struct {
	enabled bool // whether queues keep ledgers, which they do from level 4

	// The observer is local to this replica and is not part of the replicated state.
	observer LedgerObserver
	term     uint64
	settings Settings // passed to the observer; a local variable would be allocated for every call

	removals removalReports
}

// KeepsLedgers reports whether the group's level is high enough for ledgers, which count each queue's messages by outcome.
func (s *State) KeepsLedgers() bool { return s.accounting.enabled }

// ObserveLedgers sets the observer for all counters except CountStored and CountAcknowledged. The observer sees only entries from the given
// Raft term. Pass a term in which this node is the leader, so that each event is counted on one replica only, although all replicas apply
// it. Below level 4, dead-lettering outcomes are neither recorded nor reported to the observer.
func (s *State) ObserveLedgers(term uint64, observer LedgerObserver) {
	s.accounting.term, s.accounting.observer = term, observer
}

// account adds n to one of the queue's per-outcome message counters, and notifies the observer where applicable.
func (q *Queue) account(m moment, c Counter, n uint64) {
	a := m.accounting
	if n == 0 || a == nil || (!a.enabled && c == DeadLetterConfirmed) {
		return
	}
	if a.enabled {
		q.addCount(c, n)
	}
	if c != CountStored && c != CountAcknowledged && a.observer != nil && a.term == m.term {
		a.settings = q.Settings()
		a.observer(&a.settings, c, n)
	}
}

func (q *Queue) addCount(c Counter, n uint64) {
	if n == 0 {
		return
	}
	if q.counts == nil {
		q.counts = new(counts)
	}
	q.counts[c] += n
}

// openLedgers initializes each queue's ledger from its current contents, if the state has just reached level 4.
func (s *State) openLedgers() {
	if s.accounting.enabled || s.level < level.Fourth {
		return
	}
	s.accounting.enabled = true
	for _, q := range s.holding {
		s.snapshot.keep(q)
		q.addCount(CountStored, q.messages+q.Scheduled()+q.dead.messages)
		q.dead.runsIn(Range{0, highest}, func(c *chunk, i int, _, _ uint64) {
			q.addCount(c.extra(i).death.reason.deadLettered(), uint64(c.runs[i].live))
		})
	}
}
