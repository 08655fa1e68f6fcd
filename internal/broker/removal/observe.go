package removal

import (
	"strings"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// maxIdentifiedInApply limits the messages that one removal identifies while the state machine waits. That happens only for messages
// whose batch is about to be freed, and is too large to keep.
const maxIdentifiedInApply = 64

// Log reads the messages of a queue group or of a node's transient queues.
type Log interface {
	// Message reads the message at ref. It fails if compaction has removed the message.
	Message(ref queue.Ref) (m queue.Message, fromDisk bool, err error)
}

// Observer returns the observer for the state machine of a log. The observer notes where the messages are stored, and Run reads them.
//
// A log that frees messages as soon as they are removed must provide resident. The observer calls it during Apply, to get the batch of a
// log entry that is in memory. For other logs, resident is nil.
func (r *Record) Observer(log Log, resident func(index uint64) []byte) queue.RemovalObserver {
	return func(removal *queue.Removal) {
		cause, recorded := causeOf(removal)
		if !recorded {
			return
		}
		j := origin{log: log, vhost: removal.Settings.VHost, queue: removal.Queue, cause: cause, at: removal.At}
		for _, m := range r.enqueue(&j, removal, resident) {
			_, ok := r.identify(&j, m)
			if !ok {
				r.AddGap(j.vhost, j.at, j.cause, 1)
			}
		}
	}
}

// causeOf returns the cause of a removal, or false if no message that a client could miss is affected.
func causeOf(r *queue.Removal) (c Cause, recorded bool) {
	s, class := r.Settings, r.Counter.Class()
	switch {
	case r.Name == "": // a late publish re-created a deleted queue, whose virtual host is unknown
		return c, false
	case s.Ageless: // the queue behind an x-recent-history exchange holds only copies
		return c, false
	case strings.HasPrefix(r.Name, topology.TailPrefix) && !strings.Contains(r.Name, "-"): // so does a tail queue
		return c, false
	case r.NotStored == queue.NotStoredFull:
		return Cause{Queue: r.Name, Action: NotStored, Reason: ReasonRefused}, true
	case r.NotStored == queue.NotStoredSealed:
		return Cause{Queue: r.Name, Action: NotStored, Reason: queue.DiscardedWithQueue.Reason()}, true
	case s.Delays != "" && r.Counter == queue.DeadLetteredExpired: // the normal release of a delayed message
		return c, false
	case s.Delays != "" && r.Counter == queue.DeadLetterNoTarget:
		return Cause{UnroutedBy: s.Delays, Action: NotRouted, Reason: ReasonUnroutableAfterDelay}, true
	case s.Delays != "" && class == queue.ClassDeadLetterOutcome:
		return Cause{Queue: r.Name, Action: Discarded, Reason: r.Counter.Reason()}, true
	}
	c = Cause{Queue: r.Name, Reason: r.Counter.Reason()}
	switch class {
	case queue.ClassNotStored:
		c.Action = NotStored
	case queue.ClassConsumed:
		c.Action = Moved
	case queue.ClassDeadLettered:
		c.Action, c.DeadLetterExchange = DeadLettered, s.DeadLetterExchange
	case queue.ClassDeadLetterOutcome:
		c.Action, c.DeadLetterExchange, c.Reason, c.Outcome = DeadLettered, s.DeadLetterExchange, "", c.Reason
	default:
		c.Action = Discarded
	}
	return c, true
}

// readable reports whether the log may still have the messages of a removal.
func readable(r *queue.Removal) bool {
	switch r.Counter {
	case queue.DiscardedCorrupt, queue.DiscardedInRecovery, queue.DeadLetterCorrupt, queue.DeadLetterInRecovery:
		return false
	}
	return true
}

// enqueue adds the messages of a removal to the backlog, as far as the limits allow, and records the others as a gap. It returns the
// messages that the caller must identify at once.
func (r *Record) enqueue(j *origin, removal *queue.Removal, resident func(index uint64) []byte) (urgent []location) {
	r.mu.Lock()
	defer r.mu.Unlock()
	defer r.evict()
	var allowed, taken uint64
	if readable(removal) {
		_, s := r.shardOf(j.vhost, &j.cause)
		allowed = s.allowance.take(j.at, removal.Count)
	}
	for ref, why := range removal.Messages {
		if taken == allowed || r.backlog.full() {
			break
		}
		taken++
		m := location{ref: ref, deadLettered: why, batch: removal.Batch}
		if m.batch == nil && resident != nil {
			m.batch = resident(ref.Index)
		}
		switch {
		case r.backlog.canKeep(m.batch):
			r.backlog.add(j, m)
		case len(urgent) < maxIdentifiedInApply:
			urgent = append(urgent, m)
		default:
			m.batch = nil // the log may still have the message when Run reads it
			r.backlog.add(j, m)
		}
	}
	r.addGap(j.vhost, j.at, &j.cause, removal.Count-taken)
	return urgent
}

// Unroutable records a published message that matched no queue. It keeps no reference to m. Beyond the rate limit, it only counts.
// A nil Record records nothing.
func (r *Record) Unroutable(vhost string, m *queue.Message, returned bool) {
	if r == nil {
		return
	}
	at, cause := r.now(), Cause{UnroutedBy: m.Exchange, Action: NotRouted, Reason: ReasonUnroutable}
	if returned {
		cause.Reason = ReasonReturned
	}
	r.mu.Lock()
	_, s := r.shardOf(vhost, &cause)
	allowed := s.allowance.take(at, 1)
	r.addGap(vhost, at, &cause, 1-allowed)
	r.mu.Unlock()
	if allowed > 0 {
		r.add(vhost, at, 0, &cause, m)
	}
}
