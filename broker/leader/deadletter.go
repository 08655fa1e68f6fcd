package leader

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/leader/internal/dlx"
	"github.com/warrenmq/warren/broker/queue"
)

// Dead is a dead-lettered or moved message. Its slices are immutable and may be kept.
type Dead struct {
	Reason  queue.Reason
	Died    time.Time // time of the dead-lettering
	Message queue.Message
	Moves   bool         // the source queue keeps the message in this node's memory, and frees it once a target has stored it
	To      *Destination // the destination that an operator chose; if nil, the queue's settings decide
	Safe    []queue.ID   // the targets that already have the message
	// Avoid, if not nil, is called just before publishing to a target. It returns true if the target is known to be
	// full. The router must then skip the target and report a Full error.
	Avoid func(queue.ID) bool
	// Dropped is called before done(nil) if no queue has received the message. It may be nil.
	Dropped func(outcome queue.Counter)
}

// Full is the error reported when a target rejects a dead letter.
type Full struct {
	Target queue.ID
	Safe   []queue.ID // the targets that already have the message
	Err    error
}

func (f *Full) Error() string { return fmt.Sprintf("target queue with ID %d: %v", f.Target, f.Err) }

// Unwrap returns the target's error.
func (f *Full) Unwrap() error { return f.Err }

// Silent is the error that lists the targets that have not responded to a dead letter in time. They may still accept the message, so it
// must not be resent until they respond.
type Silent struct {
	Targets []queue.ID
	Safe    []queue.ID // the targets that already have the message
}

func (s *Silent) Error() string { return fmt.Sprintf("target queues %v are not responding", s.Targets) }

// maxNodeBytesInFlight limits the total size of a node's in-flight dead letters. Even at the limit, each queue may have one message in
// flight, so that dead letters stuck on an unresponsive target cannot block other queues.
const maxNodeBytesInFlight = 64 << 20

// InFlightBytes counts the bytes of dead-lettered messages in flight. The zero value is ready for use, and it is safe
// for concurrent use.
type InFlightBytes struct{ bytes atomic.Int64 }

// router adapts Config.DeadLetter to dlx.Router.
type router struct {
	ctx      context.Context // ends with the engine
	route    func(context.Context, queue.Settings, Dead, func(error))
	inFlight *InFlightBytes
}

// send routes a message, and counts it as in flight until it has a result, or that result is overdue. An overdue message still
// counts against the memory budget of its virtual host.
func (r *router) send(s *queue.Settings, d Dead, done func(error)) {
	size := int64(d.Message.PayloadSize())
	r.inFlight.bytes.Add(size)
	var released atomic.Bool
	r.route(r.ctx, *s, d, func(err error) {
		if !released.Swap(true) {
			r.inFlight.bytes.Add(-size)
		}
		done(err)
	})
}

func (r *router) Route(s *queue.Settings, m dlx.Message, done func(error)) {
	r.send(s, Dead{Reason: m.Reason, Died: m.DeadLetteredAt, Message: m.Message, Safe: m.Safe, Avoid: m.Avoid, Dropped: m.Dropped}, done)
}

func (r *router) Saturated() bool { return r.inFlight.bytes.Load() >= maxNodeBytesInFlight }

func (*router) Classify(err error) (r dlx.Result) {
	if full, ok := errors.AsType[*Full](err); ok {
		r.Full, r.Target, r.Safe = true, full.Target, full.Safe
	}
	if silent, ok := errors.AsType[*Silent](err); ok {
		r.Overdue, r.Silent, r.Safe = true, silent.Targets, silent.Safe
	}
	return r
}

func (q *queueRuntime) forwardDeadLetters() {
	if q.e.cfg.DeadLetter != nil && (q.deadLetters.Pending() == 0 || q.SettingsCurrent()) {
		q.deadLetters.Forward()
	}
}
