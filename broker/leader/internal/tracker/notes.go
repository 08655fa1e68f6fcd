package tracker

import (
	"cmp"
	"encoding/binary"
	"time"

	"github.com/warrenmq/warren/broker/leader/internal/control"
	"github.com/warrenmq/warren/internal/varint"
)

// AppendNotes encodes what the queue's next leader needs to continue its retry delays and ExpiryGrace after a move:
//
//	since zigzag uv, fresh uv, messages uv, each: sequence number and due time in milliseconds, as zigzag uv differences from the previous
//
// A due time of 0 marks a message whose requeue may still precede the hold in the log.
func AppendNotes(dst []byte, q *Queue) []byte {
	var list []byte
	var count uint64
	var previous retry
	add := func(r retry) {
		list = binary.AppendVarint(binary.AppendVarint(list, int64(r.seq-previous.seq)), r.at-previous.at)
		previous, count = r, count+1
	}
	for _, r := range q.retries.due {
		if q.retries.until[r.seq] == r.at {
			add(retry{(r.at-1)/int64(time.Millisecond) + 1, r.seq})
		}
	}
	if q.postpones(control.Failed) || q.postpones(control.Released) {
		for seq := range q.unacked.All() {
			add(retry{seq: seq})
		}
		for seq, returns := range q.gone.All() {
			if returns {
				add(retry{seq: seq})
			}
		}
	}
	return append(varint.AppendUvarints(binary.AppendVarint(dst, q.Since.UnixNano()), q.expiry.fresh, count), list...)
}

// AppendNotesWithoutDelays is like AppendNotes, but since is 0. The next leader then restarts the delays, so no retry is early.
func AppendNotesWithoutDelays(dst []byte, q *Queue) []byte {
	return varint.AppendUvarints(dst, 0, q.expiry.fresh, 0)
}

// ReadNotes applies the result of AppendNotes to a queue that has arrived, after the edges have claimed their messages.
func ReadNotes(r *varint.Reader, q *Queue) {
	since, fresh := r.Varint(), r.Uvarint()
	var next retry
	for range r.Count(2) {
		next.seq += uint64(r.Varint())
		next.at += r.Varint()
		switch it, live := q.env.Store.Lookup(q.id, next.seq); {
		case !live || q.Taken(it.Seq):
		case next.at == 0:
			q.Postponed(&it) // q.Since is still the time of the arrival
		default:
			q.retries.add(it.Seq, time.UnixMilli(next.at))
		}
	}
	if !r.Failed() {
		q.Since = time.Unix(0, cmp.Or(since, q.Since.UnixNano()))
		q.expiry.fresh, q.expiry.resumed = fresh, q.env.Now().UnixNano()
	}
}
