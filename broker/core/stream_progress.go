package core

import (
	"cmp"
	"slices"

	"github.com/warrenmq/warren/broker/queue"
)

// streamProgress finds the point up to which a consumer has processed a stream, when it acknowledges messages in any order. Its size is
// proportional to the number of unsettled deliveries.
type streamProgress struct {
	deliveries []trackedDelivery // ascending
	head       int               // the deliveries before this index are processed, and the one at it is not
	processed  int               // number of processed deliveries, including those before head
	last       uint64            // the last delivery, or the sequence number before the consumer's start
	// stalled is set once a delivery was requeued. A stream does not deliver it again to the same consumer, so later ones are irrelevant.
	stalled bool
}

type trackedDelivery struct {
	seq       uint64
	processed bool
}

// through returns the highest sequence number up to which every delivery is processed. Messages that were not delivered, because of a
// filter or retention, do not hold it back.
func (p *streamProgress) through() uint64 {
	if p.head < len(p.deliveries) {
		return p.deliveries[p.head].seq - 1
	}
	return p.last
}

func (p *streamProgress) deliver(seq uint64) {
	if !p.stalled && seq > p.last {
		p.deliveries, p.last = append(p.deliveries, trackedDelivery{seq: seq}), seq
	}
}

// find returns the index of the first delivery at or after both seq and head.
func (p *streamProgress) find(seq uint64) int {
	i, _ := slices.BinarySearchFunc(p.deliveries[p.head:], seq, func(d trackedDelivery, seq uint64) int { return cmp.Compare(d.seq, seq) })
	return p.head + i
}

func (p *streamProgress) process(r queue.Range) {
	for i := p.find(r.First); i < len(p.deliveries) && p.deliveries[i].seq <= r.Last; i++ {
		if !p.deliveries[i].processed {
			p.deliveries[i].processed = true
			p.processed++
		}
	}
	for p.head < len(p.deliveries) && p.deliveries[p.head].processed {
		p.head++
	}
	if p.processed*2 > len(p.deliveries) {
		p.deliveries = slices.DeleteFunc(p.deliveries, func(d trackedDelivery) bool { return d.processed })
		p.head, p.processed = 0, 0
	}
}

// requeue stops the progress before the first unprocessed delivery in r.
func (p *streamProgress) requeue(r queue.Range) {
	for i := p.find(r.First); i < len(p.deliveries) && p.deliveries[i].seq <= r.Last; i++ {
		if p.deliveries[i].processed {
			continue
		}
		for _, dropped := range p.deliveries[i:] {
			if dropped.processed {
				p.processed--
			}
		}
		p.deliveries, p.last, p.stalled = p.deliveries[:i], p.deliveries[i].seq-1, true
		return
	}
}
