package queue

import (
	"cmp"
	"encoding/binary"
	"slices"
	"sort"

	"github.com/warrenmq/warren/broker/queue/internal/jobids"
)

// schedule holds a queue's messages until they are due. Scheduled messages are not in the queue's list. They have their own numbers,
// assigned in log order, and are stored by number in pages.
//
// There is no index by due time, which would take 50% more memory. Each page tracks its earliest due time, so a search skips most pages.
//
// The log order lets compaction find records by binary search. A snapshot shares the pages copy-on-write, and encodes them without the
// state's lock.
type schedule struct {
	pages    []schedulePage // no page is empty
	last     uint64         // the last number assigned; kept even while the schedule is empty, so that numbers are never reused
	messages uint64
	bytes    uint64 // total body size
	owners   *list  // the scheduled messages that count against a user's storage quota, ordered by number; nil if none

	earliest      int64 // earliest due time; valid only if earliestKnown is set
	earliestKnown bool
	duesChanged   uint64 // the last log entry that changed a due time; see recording.go
}

// scheduledRecord describes one scheduled message in 32 bytes. It contains no pointers, so the garbage collector does not scan it.
type scheduledRecord struct {
	number  uint64
	index   uint64 // log entry index
	tag     dueTag
	ordinal uint32
	size    uint32 // body size
}

func (r *scheduledRecord) key() ScheduleKey { return ScheduleKey{r.tag.due(), r.number} }

// schedulePage holds a small number of records, which keeps removals cheap.
type schedulePage struct {
	records  []scheduledRecord
	earliest ScheduleKey
	shared   bool // whether a snapshot shares the records; if so, copy them before modifying them
}

var schedulePageRecords = 256 // maximum records per page; a variable so that tests can lower it

// ScheduleKey orders scheduled messages: by due time, and then in the order in which they were published.
type ScheduleKey struct {
	Due    int64 // Unix milliseconds
	Number uint64
}

// Compare returns a negative number if k comes before o, 0 if they are equal, and a positive number otherwise.
func (k ScheduleKey) Compare(o ScheduleKey) int {
	if k.Due != o.Due {
		return cmp.Compare(k.Due, o.Due)
	}
	return cmp.Compare(k.Number, o.Number)
}

func (k ScheduleKey) before(o ScheduleKey) bool {
	return k.Due < o.Due || (k.Due == o.Due && k.Number < o.Number)
}

func (p *schedulePage) last() *scheduledRecord { return &p.records[len(p.records)-1] }

// push appends a record. Its number must be higher than every existing number.
func (s *schedule) push(r scheduledRecord) {
	if n := len(s.pages); n == 0 || len(s.pages[n-1].records) >= schedulePageRecords {
		s.pages = append(s.pages, schedulePage{earliest: r.key()})
	}
	p := &s.pages[len(s.pages)-1]
	p.records = append(p.records, r) // appending to a shared page is safe, because a snapshot never reads past its own length
	if r.key().before(p.earliest) {
		p.earliest = r.key()
	}
	s.earliest = min(s.earliest, r.tag.due())
	s.messages++
	s.bytes += uint64(r.size)
}

// seek returns the position of the first record at or after the given number. If no such record exists, the page index is len(s.pages).
func (s *schedule) seek(number uint64) (page, i int) {
	page = sort.Search(len(s.pages), func(p int) bool { return s.pages[p].last().number >= number })
	if page < len(s.pages) {
		records := s.pages[page].records
		i = sort.Search(len(records), func(i int) bool { return records[i].number >= number })
	}
	return page, i
}

// find returns the record with the given number, or nil. The receiver may be nil.
func (s *schedule) find(number uint64) *scheduledRecord {
	if s == nil {
		return nil
	}
	if page, i := s.seek(number); page < len(s.pages) && s.pages[page].records[i].number == number {
		return &s.pages[page].records[i]
	}
	return nil
}

// edit calls change for each page that has records with numbers in r. Those records are p.records[i:j], and change may modify or remove
// them. edit returns the total number of such records. The receiver may be nil.
func (s *schedule) edit(r Range, change func(p *schedulePage, i, j int)) (n uint64) {
	if s == nil {
		return 0
	}
	from, i := s.seek(r.First)
	to := from
	for ; to < len(s.pages) && s.pages[to].records[i].number <= r.Last; to, i = to+1, 0 {
		p := &s.pages[to]
		if p.shared {
			p.records, p.shared = slices.Clone(p.records), false
		}
		j := sort.Search(len(p.records), func(j int) bool { return p.records[j].number > r.Last })
		change(p, i, j)
		n += uint64(j - i)
	}
	if n > 0 {
		s.repack(from, to)
	}
	return n
}

// repack frees unused memory and merges short pages after pages[from:to] have changed.
func (s *schedule) repack(from, to int) {
	kept := from
	for _, p := range s.pages[from:to] {
		switch {
		case len(p.records) == 0:
			continue
		case kept > 0 && len(s.pages[kept-1].records)+len(p.records) <= schedulePageRecords/2:
			kept--
			p.records = slices.Concat(s.pages[kept].records, p.records)
		case cap(p.records) > len(p.records)*3/2+8:
			p.records = slices.Clone(p.records)
		}
		first := &p.records[0]
		for i := range p.records {
			if p.records[i].tag.due() < first.tag.due() {
				first = &p.records[i]
			}
		}
		p.earliest = first.key()
		s.pages[kept] = p
		kept++
	}
	s.pages = slices.Delete(s.pages, kept, to)
	if len(s.pages) == 0 {
		s.pages = nil
	}
	s.earliestKnown = false
}

// remove drops the messages in r and returns the number removed.
func (s *schedule) remove(r Range) uint64 {
	s.forgetOwners(r)
	return s.edit(r, func(p *schedulePage, i, j int) {
		for _, record := range p.records[i:j] {
			s.bytes -= uint64(record.size)
		}
		s.messages -= uint64(j - i)
		p.records = slices.Delete(p.records, i, j)
	})
}

// setDue changes the due time of the messages in r and returns the number changed.
func (s *schedule) setDue(r Range, due int64) uint64 {
	return s.edit(r, func(p *schedulePage, i, j int) {
		for ; i < j; i++ {
			p.records[i].tag = p.records[i].tag.withDue(due)
		}
	})
}

// scheduleOrAppend adds a section's messages to the schedule. Messages that are already due are appended to the queue instead.
func (q *Queue) scheduleOrAppend(m moment, l *load, i, j uint32) {
	l.read()
	q.appendUnless(m, l, i, j, func(k uint32) bool {
		tag := dueTag(l.dues.get(k))
		if tag.dueBy(m.at) {
			return false
		}
		q.addScheduled(m, l, k, tag)
		return true
	})
}

// addScheduled adds message k of a decoded section to the schedule.
func (q *Queue) addScheduled(m moment, l *load, k uint32, tag dueTag) {
	epoch := q.next - withoutEpoch(q.next) // in the high bits, so that numbers lost in a forced recovery are not reused
	q.pushScheduled(m, l, k, max(q.LastScheduled(), epoch)+1, tag)
}

// pushScheduled is like addScheduled, with a given number above all earlier ones.
func (q *Queue) pushScheduled(m moment, l *load, k uint32, number uint64, tag dueTag) {
	s := q.needSchedule()
	record := scheduledRecord{number: number, index: m.index, tag: tag, ordinal: l.section.First + k, size: l.sizes.get(k)}
	s.last = number
	s.push(record)
	q.assignIDs(m, l, k, k+1, jobids.Scheduled, number)
	q.recordScheduledOwner(m, record.ordinal, record.size, l.readOwners().get(k))
	if m.recordings != nil {
		m.recordings.addScheduled(q, record)
	}
}

// needSchedule returns the queue's schedule, creating it if necessary. The caller must set the last number of a new one.
func (q *Queue) needSchedule() *schedule {
	if q.schedule == nil {
		q.schedule = new(schedule)
	}
	return q.schedule
}

// appendUnless appends messages [i, j) of a decoded section. It calls skip once for each message, in order, and omits the message if the
// result is true.
func (q *Queue) appendUnless(m moment, l *load, i, j uint32, skip func(place uint32) bool) {
	bytes := uint64(0)
	for k := i; k <= j; k++ {
		if k < j && !skip(k) {
			bytes += uint64(l.sizes.get(k))
			continue
		}
		if k > i {
			q.appendToTail(m, l, i, k, bytes)
		}
		i, bytes = k+1, 0
	}
}

// defersDueTimes reports whether this is a delayed message exchange's internal queue. Such a queue holds each message only for its x-delay.
// It ignores any scheduled delivery time, which the message's destination queues enforce later.
func (q *Queue) defersDueTimes() bool { return q.settings.Delays != "" }

// If hasSchedule is set, a snapshot encodes the queue's schedule after its runs:
//
//	last number uv, messages uv
//	message: number uv and index uv as deltas from the previous message, due time and digest u64, ordinal uv, size uv
const (
	hasSchedule = 8

	leastScheduled = 1 + 1 + 8 + 1 + 1
)

// append encodes the schedule. The receiver may be nil.
func (s *schedule) append(dst []byte) []byte {
	for part := range s.parts {
		dst = append(dst, part...)
	}
	return dst
}

// parts yields the encoding of the schedule page by page. The receiver may be nil.
func (s *schedule) parts(yield func([]byte) bool) {
	if s == nil || !yield(binary.AppendUvarint(binary.AppendUvarint(nil, s.last), s.messages)) {
		return
	}
	var before scheduledRecord
	for _, p := range s.pages {
		part := make([]byte, 0, 16*len(p.records))
		for _, r := range p.records {
			part = binary.AppendUvarint(part, r.number-before.number)
			part = binary.AppendUvarint(part, r.index-before.index)
			part = binary.LittleEndian.AppendUint64(part, uint64(r.tag))
			part = binary.AppendUvarint(part, uint64(r.ordinal))
			part = binary.AppendUvarint(part, uint64(r.size))
			before = r
		}
		if !yield(part) {
			return
		}
	}
}

// freeze returns an immutable copy in O(pages) time. A snapshot can then encode the copy without blocking Apply.
func (s *schedule) freeze() *schedule {
	for i := range s.pages {
		s.pages[i].shared = true
	}
	return &schedule{pages: slices.Clone(s.pages), last: s.last, messages: s.messages}
}

// restore decodes the output of schedule.append. The receiver may be nil.
func (s *schedule) restore(r *reader) error {
	if s == nil {
		return nil
	}
	s.last = r.Uvarint()
	var before scheduledRecord
	for range r.Count(leastScheduled) {
		record := scheduledRecord{number: before.number + r.Uvarint(), index: before.index + r.Uvarint()}
		record.tag, record.ordinal, record.size = dueTag(r.Uint64()), r.Uvarint32(), r.Uvarint32()
		if r.Failed() || record.number <= before.number || record.number > s.last || record.index < before.index {
			return malformed("scheduled message")
		}
		s.push(record)
		before = record
	}
	if r.Failed() || s.last == 0 || s.last > highest {
		return malformed("scheduled messages")
	}
	return nil
}
