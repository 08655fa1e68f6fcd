package leader

import (
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/queue"
)

// dropAtOnce bounds the messages that are dropped while the state is locked.
const dropAtOnce = 4096

// enforce keeps a queue that drops what it has no room for within its limits: of
// the messages that are ready, those that would be delivered next go. While
// somebody waits who may not have them yet, they are his.
func (e *Engine) enforce(q *queueRuntime) {
	if !q.limited() || q.settings.Overflow != queue.DropHead || q.stalled {
		return
	}
	e.admit(q)
	atOnce := dropAtOnce
	if q.settings.MaxLengthBytes.Set {
		atOnce = 1 // what is left to drop depends on how long its body is
	}
	for {
		var drop []queue.Item
		e.cfg.Log.Locked(func(st *queue.State) {
			sq := st.Queue(q.id)
			for sq != nil && len(drop) < atOnce && q.overflows(sq, uint64(len(drop))) {
				it, ok := q.item(sq)
				if !ok {
					return
				}
				q.take(it)
				drop = append(drop, it)
			}
		})
		for i := range drop {
			e.kill(q, dropped, drop[i])
		}
		if len(drop) < atOnce {
			return
		}
	}
}

func (q *queueRuntime) limited() bool {
	return q.settings.MaxLength.Set || q.settings.MaxLengthBytes.Set
}

// overflows tells whether a queue is over its limits with so many messages fewer. Returned ones that wait count, as in
// RabbitMQ, though only what is ready can go. The caller holds the state's lock.
func (q *queueRuntime) overflows(sq *queue.Queue, fewer uint64) bool {
	s := &q.settings
	ready := less(q.ready(sq), fewer)
	return ready > 0 && ((s.MaxLength.Set && ready+uint64(len(q.retries.until)) > uint64(max(s.MaxLength.N, 0))) ||
		(s.MaxLengthBytes.Set && q.readyBytes(sq) > uint64(max(s.MaxLengthBytes.N, 0))))
}

// unackedReport is the last total of unacknowledged messages that was reported to the log. Only queues that reject
// publishes on overflow report it: there, the state machine enforces the limit, which counts only ready messages.
type unackedReport struct {
	known           bool
	messages, bytes uint64
}

// reportsUnacked reports whether the state machine needs the unacknowledged totals of q.
func (q *queueRuntime) reportsUnacked() bool {
	return q.limited() && q.settings.Overflow != queue.DropHead
}

// flushUnackedReports adds the changed unacknowledged totals to the control batch. They go last, so they exclude
// the batch's settlements. The deliveries that they count are sent only after the commit, so a client that has
// received a message cannot publish ahead of the report.
func (e *Engine) flushUnackedReports() {
	if !e.serving {
		return
	}
	for id := range e.control.toReport {
		q := e.queues[id]
		if q == nil || !q.reportsUnacked() {
			continue
		}
		now := unackedReport{true, uint64(len(q.unacked)), q.unackedBytes}
		if now != q.lastReported {
			q.lastReported = now
			e.control.submit(queue.Held{Queue: id, Messages: now.messages, Bytes: now.bytes}, nil)
		}
	}
	clear(e.control.toReport)
}

// queueUnackedReport makes the next control batch report the unacknowledged totals of q.
func (e *Engine) queueUnackedReport(q *queueRuntime) {
	if !q.reportsUnacked() {
		return
	}
	if e.control.toReport == nil {
		e.control.toReport = make(map[queue.ID]struct{})
	}
	e.control.toReport[q.id] = struct{}{}
}

// weigh reads the body sizes of the unacknowledged messages whose size was not needed before.
func (e *Engine) weigh(q *queueRuntime) {
	refs := make(map[uint64]queue.Ref)
	e.cfg.Log.Locked(func(st *queue.State) {
		sq := st.Queue(q.id)
		for _, seq := range slices.Sorted(maps.Keys(q.unacked)) {
			if sq == nil || q.unacked[seq].bytes != unknownBytes {
				continue
			}
			if it, ok := sq.Lookup(seq); ok {
				refs[seq] = it.Ref
			}
		}
	})
	for seq, ref := range refs {
		h := q.unacked[seq]
		h.bytes = e.size(ref)
		q.unacked[seq] = h
		q.unackedBytes += uint64(h.bytes)
	}
}
