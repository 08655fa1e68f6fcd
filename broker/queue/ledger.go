package queue

import (
	"encoding/binary"
	"slices"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/xmaps"
)

// Counter identifies one count in a queue's Ledger. Counter values are stored in snapshots and log entries. A new counter must therefore
// use the next free value, and requires a new level.
type Counter uint8

// The counters of a ledger.
const (
	CountStored Counter = iota
	CountDuplicate

	CountAcknowledged
	CountMoved // moved by an operator and confirmed by the destination

	DiscardedRejected
	DiscardedExpired
	DiscardedMaxLen
	DiscardedDeliveryLimit
	DiscardedPurged
	DiscardedRetention
	DiscardedByOperator
	DiscardedSkipped
	DiscardedCorrupt
	DiscardedInRecovery // removal reason unknown, because a forced recovery lost the log entry
	DiscardedWithQueue

	DeadLetteredRejected
	DeadLetteredExpired
	DeadLetteredMaxLen
	DeadLetteredDeliveryLimit

	DeadLetterConfirmed
	DeadLetterNoTarget
	DeadLetterCycle
	DeadLetterByOperator
	DeadLetterCorrupt
	DeadLetterInRecovery
	DeadLetterWithQueue

	// A standby does not learn why its primary removed a message. These counters need level 5.
	CountSettledOnPrimary
	DeadLetterOnPrimary

	counterCount
)

// CounterClass groups the Counters that are summed together in a Ledger, such as all the reasons for discarding a message.
type CounterClass uint8

// The classes of counters.
const (
	ClassStored            CounterClass = iota + 1
	ClassNotStored                      // confirmed but never enqueued
	ClassConsumed                       // removed after being passed to a consumer or another queue
	ClassDiscarded                      // removed without being consumed or dead-lettered
	ClassDeadLettered                   // removed, and now a pending dead letter
	ClassDeadLetterOutcome              // a dead letter that is no longer pending
)

var counters = [counterCount]struct {
	class  CounterClass
	reason string
}{
	CountStored:               {ClassStored, "stored"},
	CountDuplicate:            {ClassNotStored, "duplicate"},
	CountAcknowledged:         {ClassConsumed, "acknowledged"},
	CountMoved:                {ClassConsumed, "moved"},
	DiscardedRejected:         {ClassDiscarded, "rejected"},
	DiscardedExpired:          {ClassDiscarded, "expired"},
	DiscardedMaxLen:           {ClassDiscarded, "maxlen"},
	DiscardedDeliveryLimit:    {ClassDiscarded, "delivery_limit"},
	DiscardedPurged:           {ClassDiscarded, "purged"},
	DiscardedRetention:        {ClassDiscarded, "retention"},
	DiscardedByOperator:       {ClassDiscarded, "operator"},
	DiscardedSkipped:          {ClassDiscarded, "skipped"},
	DiscardedCorrupt:          {ClassDiscarded, "corrupt"},
	DiscardedInRecovery:       {ClassDiscarded, "forced_recovery"},
	DiscardedWithQueue:        {ClassDiscarded, "queue_deleted"},
	DeadLetteredRejected:      {ClassDeadLettered, "rejected"},
	DeadLetteredExpired:       {ClassDeadLettered, "expired"},
	DeadLetteredMaxLen:        {ClassDeadLettered, "maxlen"},
	DeadLetteredDeliveryLimit: {ClassDeadLettered, "delivery_limit"},
	DeadLetterConfirmed:       {ClassDeadLetterOutcome, "confirmed"},
	DeadLetterNoTarget:        {ClassDeadLetterOutcome, "no_target"},
	DeadLetterCycle:           {ClassDeadLetterOutcome, "cycle"},
	DeadLetterByOperator:      {ClassDeadLetterOutcome, "operator"},
	DeadLetterCorrupt:         {ClassDeadLetterOutcome, "corrupt"},
	DeadLetterInRecovery:      {ClassDeadLetterOutcome, "forced_recovery"},
	DeadLetterWithQueue:       {ClassDeadLetterOutcome, "queue_deleted"},
	CountSettledOnPrimary:     {ClassConsumed, "settled_on_primary"},
	DeadLetterOnPrimary:       {ClassDeadLetterOutcome, "settled_on_primary"},
}

// Class returns the counter's class, or 0 if c is not a counter.
func (c Counter) Class() CounterClass {
	if c >= counterCount {
		return 0
	}
	return counters[c].class
}

// Reason returns the counter's name within its class. Metrics and the HTTP API use this name.
func (c Counter) Reason() string { return counters[c].reason }

// Counters iterates over the counters of the class.
func (class CounterClass) Counters(yield func(Counter) bool) {
	for c := range counterCount {
		if c.Class() == class && !yield(c) {
			return
		}
	}
}

// discardedFor returns the counter for messages dropped for reason r without dead-lettering.
func discardedFor(r Reason) Counter { return DiscardedRejected + Counter(r-Rejected) }

// deadLetteredFor returns the counter for messages dead-lettered for reason r.
func deadLetteredFor(r Reason) Counter { return DeadLetteredRejected + Counter(r-Rejected) }

// Ledger accounts for every message stored by a queue. Counting starts when the queue is created or its group reaches level 4. The ledger
// is part of the replicated state, so these equations hold after every command on every replica:
//
//	stored = held + removed
//	dead-lettered = pending + outcomes of dead letters
//
// Held and Pending are read from the queue itself, so any uncounted removal violates an equation.
type Ledger struct {
	Held    uint64 // ready, unacknowledged and scheduled messages
	Pending uint64 // dead letters that have not reached their targets

	Counts []uint64 // indexed by Counter; counters beyond the end of the slice are zero
}

type counts [counterCount]uint64

// Count returns the value of one counter.
func (l *Ledger) Count(c Counter) uint64 {
	if int(c) >= len(l.Counts) {
		return 0
	}
	return l.Counts[c]
}

// Sum adds up the counters of a class.
func (l *Ledger) Sum(class CounterClass) (sum uint64) {
	for c := range class.Counters {
		sum += l.Count(c)
	}
	return sum
}

// Removed returns how many messages have left the queue.
func (l *Ledger) Removed() uint64 {
	return l.Sum(ClassConsumed) + l.Sum(ClassDiscarded) + l.Sum(ClassDeadLettered)
}

// Balanced reports whether every stored message and every dead letter is accounted for, according to the equations on Ledger.
func (l *Ledger) Balanced() bool {
	return l.Count(CountStored) == l.Held+l.Removed() && l.Sum(ClassDeadLettered) == l.Pending+l.Sum(ClassDeadLetterOutcome)
}

// Ledger returns a copy of the queue's ledger. The result is meaningful only if State.KeepsLedgers is true.
func (q *Queue) Ledger() Ledger {
	l := Ledger{Held: q.Messages() + q.Scheduled(), Pending: q.dead.messages}
	if q.counts != nil {
		l.Counts = slices.Clone(q.counts[:])
	}
	return l
}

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
		xmaps.Put(&increase, c, l[i]-earlier[i])
	}
	return increase
}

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
		s.willChange(q)
		q.addCount(CountStored, q.messages+q.Scheduled()+q.dead.messages)
		q.dead.runsIn(Range{First: 0, Last: highest}, func(c *chunk, i int, _, _ uint64) {
			q.addCount(deadLetteredFor(c.extra(i).death.reason), uint64(c.runs[i].live))
		})
	}
}

// hasLedger is the snapshot flag for a queue that has ledger counts, a settings revision or stream state (from level 4). The encoding is:
// revision uv, bitmask of nonzero counters and hasStream uv, each nonzero counter uv, [stream state: see stream_state.go].
const hasLedger = 128

func (q *Queue) hasLedger() bool { return q.counts != nil || q.revision != 0 || !q.stream.empty() }

func (q *Queue) appendLedger(dst []byte) []byte {
	if !q.hasLedger() {
		return dst
	}
	dst = binary.AppendUvarint(dst, q.revision)
	if q.stream.empty() {
		return q.counts.append(dst, 0)
	}
	return q.appendStream(q.counts.append(dst, hasStream))
}

func (q *Queue) restoreLedger(r *reader) {
	q.revision = r.Uvarint()
	present := r.Uvarint()
	q.counts = r.counts(present &^ hasStream)
	if present&hasStream != 0 {
		q.restoreStream(r)
	}
	if !q.hasLedger() {
		r.Fail()
	}
}

// append encodes the counters for a snapshot, adding flags to their bitmask. The receiver may be nil.
func (c *counts) append(dst []byte, flags uint64) []byte {
	if c == nil {
		return binary.AppendUvarint(dst, flags)
	}
	present := flags
	for i, n := range c {
		if n != 0 {
			present |= 1 << i
		}
	}
	dst = binary.AppendUvarint(dst, present)
	for _, n := range c {
		if n != 0 {
			dst = binary.AppendUvarint(dst, n)
		}
	}
	return dst
}

// counts decodes the ledger counters in the bitmask. It returns nil if all of them are zero.
func (r *reader) counts(present uint64) *counts {
	if present>>counterCount != 0 {
		r.Fail()
	}
	if present == 0 || r.Failed() {
		return nil
	}
	c := new(counts)
	for i := range c {
		if present&(1<<i) == 0 {
			continue
		}
		c[i] = r.Uvarint()
		if c[i] == 0 {
			r.Fail()
		}
	}
	return c
}

// counter reads a counter that must be of the given class.
func (r *reader) counter(class CounterClass) Counter {
	c := Counter(r.Byte())
	if c.Class() != class || c == DeadLetterOnPrimary { // only a mirror command uses that outcome
		r.Fail()
	}
	return c
}
