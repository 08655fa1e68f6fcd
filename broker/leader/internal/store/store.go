// Package store reads the replicated queue state and the messages of one queue group.
package store

import (
	"errors"
	"iter"
	"log/slog"
	"time"

	"github.com/warrenmq/warren/broker/internal/streamentry"
	"github.com/warrenmq/warren/broker/leader/internal/loop"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/lineage"
)

// Log is the subset of leader.Log used by the engine's components. It omits the Raft lease, which is checked only by the engine.
type Log interface {
	Propose(batch []byte, done func([]queue.Result, error))
	Message(ref queue.Ref) (m queue.Message, fromDisk bool, err error)
	Encoded(ref queue.Ref) ([]byte, error)
	Locked(f func(*queue.State))
}

// Reader reads from a Log. To avoid allocating a closure per lookup, it keeps the lookup's arguments in its own fields. Concurrent lookups
// would overwrite these fields, so all methods except Message and Open must be called on the engine's goroutine.
type Reader struct {
	// Seen is the last entry of the newest state that the engine has read. It includes every message that the engine knows.
	Seen lineage.Point

	log      Log
	logger   *slog.Logger
	reported time.Time
	locked   func(*queue.State) // the run method, bound once to avoid allocations

	queue queue.ID
	visit func(*queue.Queue) // nil for Lookup and After
	seq   uint64
	exact bool
	item  queue.Item
	found bool

	measure                func(*queue.Queue) // the visit function of RunAt, bound once to avoid allocations
	messages, averageBytes int
}

// NewReader returns a Reader that reports read errors to the logger of l.
func NewReader(log Log, l *loop.Loop) *Reader {
	r := &Reader{log: log, logger: l.Logger}
	r.locked = r.run
	r.measure = func(sq *queue.Queue) { r.messages, r.averageBytes = sq.RunAt(r.seq) }
	return r
}

func (r *Reader) run(st *queue.State) {
	r.Seen = st.Lineage().Last()
	switch sq := st.Queue(r.queue); {
	case sq == nil:
		r.found = false
	case r.visit != nil:
		r.visit(sq)
	case r.exact:
		r.item, r.found = sq.Lookup(r.seq)
	default:
		r.item, r.found = sq.After(r.seq)
	}
}

// With calls f with the state locked, unless the queue has been deleted.
func (r *Reader) With(id queue.ID, f func(*queue.Queue)) {
	r.queue, r.visit = id, f
	r.log.Locked(r.locked)
	r.visit = nil
}

// Lookup locks the state and returns a queue's unsettled message with the given sequence number.
func (r *Reader) Lookup(id queue.ID, seq uint64) (queue.Item, bool) {
	r.queue, r.seq, r.exact = id, seq, true
	r.log.Locked(r.locked)
	return r.item, r.found
}

// After locks the state and returns a queue's first unsettled message with a sequence number above seq.
func (r *Reader) After(id queue.ID, seq uint64) (queue.Item, bool) {
	r.queue, r.seq, r.exact = id, seq, false
	r.log.Locked(r.locked)
	return r.item, r.found
}

// Live yields the messages in ranges that are still in the queue. The state is not locked while the caller handles a message.
func (r *Reader) Live(id queue.ID, ranges []queue.Range) iter.Seq[queue.Item] {
	return func(yield func(queue.Item) bool) {
		for _, in := range ranges {
			for after := in.First - 1; after < in.Last; {
				it, ok := r.After(id, after)
				if !ok || it.Seq > in.Last {
					break
				}
				if !yield(it) {
					return
				}
				after = it.Seq
			}
		}
	}
}

// RunAt is queue.Queue.RunAt for a caller that does not hold the state's lock.
func (r *Reader) RunAt(id queue.ID, seq uint64) (messages, averageBytes int) {
	r.seq, r.messages, r.averageBytes = seq, 0, 0
	r.With(id, r.measure)
	return r.messages, r.averageBytes
}

// Message reads a message, with the annotations that consumers have added.
func (r *Reader) Message(it *queue.Item) (m queue.Message, fromDisk bool, err error) {
	m, fromDisk, err = r.log.Message(it.Ref)
	it.Modification.ApplyTo(&m)
	return m, fromDisk, err
}

// Open converts a message that was published with the stream protocol, and leaves any other message unchanged. It may be called on any
// goroutine that does not hold the state's lock.
func (r *Reader) Open(id queue.ID, m *queue.Message, opener *streamentry.Opener) {
	if !streamentry.Is(m) {
		return
	}
	var name string
	r.log.Locked(func(s *queue.State) {
		if sq := s.Queue(id); sq != nil {
			name = sq.Settings().Name
		}
	})
	opener.Open(m, name)
}

// BodySize returns the length of a message's body. For an unreadable message, it returns queue.StoredSize.
func (r *Reader) BodySize(id queue.ID, it *queue.Item) int {
	m, _, err := r.log.Message(it.Ref)
	if err == nil {
		return len(m.Body)
	}
	size, seq := 0, it.Seq
	r.Report(err, "queue", id, "seq", seq)
	r.With(id, func(sq *queue.Queue) { size = queue.StoredSize(sq, seq) })
	return size
}

// ErrAwaitsRepair is leader.ErrAwaitsRepair.
var ErrAwaitsRepair = errors.New("the message is waiting for a repair")

// ReadRetry is the delay before a failed read is repeated. A read error never stops the engine, which also serves other queues.
const ReadRetry = time.Second

// Report logs a read error with the given attributes, at most once a minute. The log itself reports a message that awaits a repair.
func (r *Reader) Report(err error, attrs ...any) {
	if !errors.Is(err, ErrAwaitsRepair) && time.Since(r.reported) >= time.Minute {
		r.reported = time.Now()
		r.logger.Error("cannot read a message from the log", append(attrs, "error", err)...)
	}
}
