package queue

import (
	"time"

	"github.com/warrenmq/warren/broker/queue/internal/ident"
)

// Reason is why a message was dead-lettered. Its String method returns the reason as it appears in the x-death header.
type Reason = ident.Reason

// Dead-lettering reasons.
const (
	Rejected        = ident.Rejected        // a consumer rejected the message without requeuing it
	Expired         = ident.Expired         // its TTL expired
	MaxLen          = ident.MaxLen          // the queue was full
	DeliveryLimited = ident.DeliveryLimited // the message exceeded the delivery limit
)

// DeadLetter is a dead-lettered message not yet confirmed by its target queues. The body stays readable until a DeadLettered command
// removes the message. Item.Priority and Item.Deadline are not preserved. Seq is 0 if the queue rejected the message on publish.
type DeadLetter struct {
	Number uint64 // position in the queue's separate sequence of dead letters, starting at 1
	Item
	Reason Reason
	Died   time.Time // append time of the log entry that dead-lettered the message
}

// DeadLetters returns the pending dead letters with Number > after, in ascending order. The limit caps the number of results.
func (q *Queue) DeadLetters(after uint64, limit int) []DeadLetter {
	letters := make([]DeadLetter, 0, max(0, min(limit, int(q.dead.messages))))
	for len(letters) < limit && after < q.died && q.dead.seek(after+1, &q.dead.read) {
		c, i := q.dead.at(q.dead.read.chunk), q.dead.read.run
		after = c.nextIn(i, max(after+1, c.runs[i].first))
		letters = append(letters, q.deadLetterAt(c, i, after))
	}
	return letters
}

// PendingDeadLetters returns the number of pending dead letters.
func (q *Queue) PendingDeadLetters() uint64 { return q.dead.messages }

// PendingDeadLetterBytes returns the total body size of the pending dead letters.
func (q *Queue) PendingDeadLetterBytes() uint64 { return q.deadBytes }

func (q *Queue) deadLetterAt(c *chunk, i int, number uint64) DeadLetter {
	r, x := &c.runs[i], c.extra(i)
	o, d := uint32(number-x.base), x.death
	letter := DeadLetter{
		Number: number,
		Item: Item{
			Ref:      Ref{Index: r.index, Ordinal: r.ordinal + uint32(number-r.first)},
			Returned: x.returned.get(o),
			Failed:   q.failures(x, o),
			At:       time.Unix(0, r.at),
		},
		Reason: d.reason,
		Died:   time.Unix(0, d.at),
	}
	if !d.refused {
		letter.Seq = number + d.shift
		letter.Modification = q.modified.bySeq[letter.Seq]
		letter.Failed = letter.Modification.failures(letter.Failed)
	}
	return letter
}

// kill removes the messages in r for the given reason. If dead-lettering applies to that reason, they become pending dead letters.
func (q *Queue) kill(m moment, r Range, why Reason, total *removed) {
	as := discardedFor(why)
	if q.settings.deadLetters(why) {
		as = deadLetteredFor(why)
		q.runsIn(r, func(c *chunk, i int, first, last uint64) { q.deadLetterRange(m, c, i, first, last, why) })
	}
	q.remove(m, r, as, total)
}

// deadLetterRange dead-letters the unsettled messages in [first, last]. The range must lie within run i.
func (q *Queue) deadLetterRange(m moment, c *chunk, i int, first, last uint64, why Reason) {
	from := &c.runs[i]
	x := c.extra(i)
	for first <= last {
		first = c.nextIn(i, first)
		end := last
		if x != nil && x.settled != nil {
			if first > last {
				return
			}
			end = x.base + uint64(x.settled.Next(uint32(first-x.base), uint32(last-x.base)+1)) - 1
		}
		count := uint32(end-first) + 1
		dead := &extra{death: &death{reason: why, at: m.at}}
		if x != nil {
			o := uint32(first - x.base)
			dead.returned = clonePart(x.returned, o, o+count)
			d := details{failed: clonePart(x.detail().failed, o, o+count), sizes: clonePart(x.detail().sizes, o, o+count)}
			if d.failed != nil || d.sizes != nil {
				dead.details = &d
			}
		}
		sized, bytes := c.bytesIn(i, first, end)
		if !sized {
			bytes = uint32(uint64(from.bytes) * uint64(count) / uint64(from.live))
		}
		q.appendDeadLetters(m, run{index: from.index, at: from.at, ordinal: from.ordinal + uint32(first-from.first), count: count, bytes: bytes},
			dead.withOwner(x.detail().owner, 0), first)
		if end == last {
			return
		}
		first = end + 1
	}
}

// deadLetterRefused dead-letters a newly published message that the queue rejected under reject-publish-dlx.
func (q *Queue) deadLetterRefused(m moment, ordinal, size uint32, owner uint64) {
	x := &extra{death: &death{reason: MaxLen, refused: true, at: m.at}}
	if size > 0 && q.settings.MaxLengthBytes.Set {
		x.details = &details{sizes: column[uint32]{size}}
	}
	q.appendDeadLetters(m, run{index: m.index, at: m.at, ordinal: ordinal, count: 1, bytes: size}, x.withOwner(owner, 0), 0)
	q.account(m, CountStored, 1)
	q.account(m, DeadLetteredMaxLen, 1)
}

// appendDeadLetters appends a run of dead letters. seq is the sequence number that the first one had before it was dead-lettered.
func (q *Queue) appendDeadLetters(m moment, r run, x *extra, seq uint64) {
	if q.deadLetterApply != m.apply {
		q.deadLetterApply, q.fresh = m.apply, q.died+1
	}
	r.first, r.live = q.died+1, r.count
	x.base = r.first
	if !x.death.refused {
		x.death.shift = seq - r.first
	}
	if q.dead.messages > 0 && q.dead.lastRun().first >= q.fresh {
		q.dead.extend(r, x)
	} else {
		q.dead.push(r, x)
	}
	q.died += uint64(r.count)
	q.deadBytes += uint64(r.bytes)
	if m.recordings != nil {
		m.recordings.addDeadLetters(q, Range{First: r.first, Last: r.last()})
	}
}

// overLimit returns the messages in r that have exceeded the delivery limit.
func (q *Queue) overLimit(r Range) (over []Range) {
	limit, ok := q.settings.DeliveryLimit.get()
	if !ok {
		return nil
	}
	q.runsIn(r, func(c *chunk, i int, first, last uint64) {
		x := c.extra(i)
		if x == nil {
			return
		}
		for seq := first; seq <= last; seq++ {
			o := uint32(seq - x.base)
			if uint64(q.modified.bySeq[seq].failures(q.failures(x, o))) <= limit || x.settledAt(o) {
				continue
			}
			if n := len(over); n > 0 && over[n-1].Last == seq-1 {
				over[n-1].Last = seq
			} else {
				over = append(over, Range{First: seq, Last: seq})
			}
		}
	})
	return over
}

// LastDeadLetter returns the number assigned to the most recent dead letter, or 0.
func (q *Queue) LastDeadLetter() uint64 { return q.died }
