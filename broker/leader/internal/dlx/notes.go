package dlx

import (
	"encoding/binary"
	"slices"

	"github.com/warrenmq/warren/broker/leader/internal/seqs"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/varint"
)

// inherit returns the targets that got a message before the queue's move. The numbers of successive calls must ascend.
func (f *Forwarder) inherit(number uint64) []queue.ID {
	for !f.inherited.empty() && f.inherited.first() <= number {
		if first, safe := f.inherited.take(); first == number {
			return safe
		}
	}
	return nil
}

// AppendNotes encodes which targets have which messages, for the queue's next leader after a move. It must come last, and repeats:
//
//	targets uv, each ID uv, ranges uv, each: distance from the previous range uv, Last-First uv
func (f *Forwarder) AppendNotes(dst []byte) []byte {
	var sent backlog
	for number, safe := range f.sent {
		sent.add(number, safe)
	}
	all := slices.Concat(sent.parts, f.inherited.parts)
	for _, rq := range f.retryQueues {
		all = append(all, rq.parts...)
	}
	for _, p := range slices.DeleteFunc(all, func(p *part) bool { return len(p.safe) == 0 }) {
		var ranges []queue.Range
		for number := range p.numbers.All() {
			ranges = seqs.Append(ranges, number)
		}
		dst = varint.AppendList(dst, p.safe, func(id *queue.ID, dst []byte) []byte { return binary.AppendUvarint(dst, uint64(*id)) })
		dst = binary.AppendUvarint(dst, uint64(len(ranges)))
		last := uint64(0)
		for _, r := range ranges {
			dst, last = varint.AppendUvarints(dst, r.First-last, r.Last-r.First), r.Last
		}
	}
	return dst
}

// ReadNotes applies the result of AppendNotes to a queue that has arrived, and has forwarded nothing yet. Malformed notes have no effect.
func (f *Forwarder) ReadNotes(r *varint.Reader) {
	var newest uint64
	f.env.Store.With(f.id, func(sq *queue.Queue) { newest = sq.LastDeadLetter() })
	for r.Len() > 0 {
		safe, last := varint.ReadList(r, 1, func(r *varint.Reader) queue.ID { return queue.ID(r.Uvarint()) }), uint64(0)
		for range r.Count(2) {
			first := last + r.Uvarint()
			if last = first + r.Uvarint(); last < first || last > newest {
				r.Fail()
				break
			}
			f.inherited.addRange(first, last, safe)
		}
	}
	if r.Failed() {
		f.inherited = backlog{}
	}
}
