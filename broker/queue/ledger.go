package queue

import "slices"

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

// discarded returns the counter for messages dropped for reason r without dead-lettering.
func (r Reason) discarded() Counter { return DiscardedRejected + Counter(r-Rejected) }

// deadLettered returns the counter for messages dead-lettered for reason r.
func (r Reason) deadLettered() Counter { return DeadLetteredRejected + Counter(r-Rejected) }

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
