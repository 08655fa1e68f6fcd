package queue

import (
	"math"
	"slices"
	"sort"
)

// ScheduledItem is a scheduled message without its body.
type ScheduledItem struct {
	ScheduleKey
	Ref  Ref
	Size uint32 // body size
}

func (r *scheduledRecord) item() ScheduledItem {
	return ScheduledItem{r.key(), Ref{Index: r.index, Ordinal: r.ordinal}, r.size}
}

// Scheduled returns the number of scheduled messages, which Queue.Messages does not count.
func (q *Queue) Scheduled() uint64 {
	if q.schedule == nil {
		return 0
	}
	return q.schedule.messages
}

// ScheduledBytes returns the total body size of the scheduled messages, which Queue.Bytes does not count.
func (q *Queue) ScheduledBytes() uint64 {
	if q.schedule == nil {
		return 0
	}
	return q.schedule.bytes
}

// LastScheduled returns the number assigned to the most recently scheduled message, or 0.
func (q *Queue) LastScheduled() uint64 {
	if q.schedule == nil {
		return 0
	}
	return q.schedule.last
}

// NextDue returns the earliest due time in Unix milliseconds. It returns false if no message is scheduled.
func (q *Queue) NextDue() (due int64, ok bool) {
	if q.Scheduled() == 0 {
		return 0, false
	}
	s := q.schedule
	if !s.earliestKnown {
		s.earliest, s.earliestKnown = math.MaxInt64, true
		for i := range s.pages {
			s.earliest = min(s.earliest, s.pages[i].earliest.Due)
		}
	}
	return s.earliest, true
}

// LookupScheduled returns the scheduled message with the given number.
func (q *Queue) LookupScheduled(number uint64) (it ScheduledItem, ok bool) {
	if r := q.schedule.find(number); r != nil {
		return r.item(), true
	}
	return it, false
}

// EarliestScheduled returns the earliest scheduled messages that sort after the given key and are due by dueBy, at most limit of them. It
// reads at most about one page per requested message, plus any pages that hold messages at or before the key.
func (q *Queue) EarliestScheduled(after ScheduleKey, dueBy int64, limit int) []ScheduledItem {
	if q.schedule == nil || limit <= 0 {
		return nil
	}
	var pages []*schedulePage
	for i := range q.schedule.pages {
		if p := &q.schedule.pages[i]; p.earliest.Due <= dueBy {
			pages = append(pages, p)
		}
	}
	slices.SortFunc(pages, func(a, b *schedulePage) int { return a.earliest.Compare(b.earliest) })
	found := NewEarliest(after, dueBy, limit)
	for _, p := range pages {
		if !p.earliest.before(found.bound) {
			break
		}
		for i := range p.records {
			if r := &p.records[i]; found.wants(r.key()) {
				found.Add(r.item())
			}
		}
	}
	return found.List()
}

// Earliest selects the N earliest scheduled messages from an input of any size, using O(N) memory.
type Earliest struct {
	after, bound ScheduleKey // exclusive lower and upper bounds for the selected keys
	limit        int
	items        []ScheduledItem
}

// NewEarliest returns a selector for messages that sort after the given key and are due no later than dueBy. The limit is the maximum
// number of results and must be positive.
func NewEarliest(after ScheduleKey, dueBy int64, limit int) *Earliest {
	return &Earliest{after: after, bound: ScheduleKey{dueBy, math.MaxUint64}, limit: limit}
}

func (e *Earliest) wants(k ScheduleKey) bool { return k.before(e.bound) && e.after.before(k) }

// Add considers a message for the selection.
func (e *Earliest) Add(it ScheduledItem) {
	if !e.wants(it.ScheduleKey) {
		return
	}
	e.items = append(e.items, it)
	if len(e.items) >= 2*e.limit {
		e.bound = e.List()[e.limit-1].ScheduleKey
	}
}

// List returns the selected messages in order.
func (e *Earliest) List() []ScheduledItem {
	slices.SortFunc(e.items, func(a, b ScheduledItem) int { return a.Compare(b.ScheduleKey) })
	e.items = e.items[:min(len(e.items), e.limit)]
	return e.items
}

// FindScheduled lists the scheduled messages in r that may have messageID. It compares only a digest of the ID, so the caller must verify
// each result. The scan argument roughly limits the messages examined, and the limit argument caps the matches. The second result is the
// part of r that was not searched.
func (q *Queue) FindScheduled(messageID string, r Range, scan, limit int) (found []ScheduledItem, rest Range) {
	done := Range{First: 1}
	if q.schedule == nil {
		return nil, done
	}
	digest := digestOf(messageID)
	page, i := q.schedule.seek(r.First)
	for _, p := range q.schedule.pages[page:] {
		for ; i < len(p.records); i, scan = i+1, scan-1 {
			switch record := &p.records[i]; {
			case record.number > r.Last:
				return found, done
			case scan <= 0 || len(found) >= limit:
				return found, Range{First: record.number, Last: r.Last}
			case record.tag.digest() == digest:
				found = append(found, record.item())
			}
		}
		i = 0
	}
	return found, done
}

// stretchFrom returns a cursor at the first scheduled message stored at or after the given log index. The receiver may be nil.
func (s *schedule) stretchFrom(first uint64) (stretch, bool) {
	if s == nil {
		return stretch{}, false
	}
	page := sort.Search(len(s.pages), func(p int) bool { return s.pages[p].last().index >= first })
	if page == len(s.pages) {
		return stretch{}, false
	}
	records := s.pages[page].records
	i := sort.Search(len(records), func(i int) bool { return records[i].index >= first })
	return stretch{schedule: s, at: position{page, i}, index: records[i].index}, true
}

func (s *stretch) scheduledRecord() *scheduledRecord {
	return &s.schedule.pages[s.at.chunk].records[s.at.run]
}

// nextScheduled advances a cursor over scheduled messages. It does not go beyond the given log index.
func (s *stretch) nextScheduled(last uint64) bool {
	s.at.run++
	if s.at.run == len(s.schedule.pages[s.at.chunk].records) {
		s.at = (position{chunk: s.at.chunk + 1})
		if s.at.chunk == len(s.schedule.pages) {
			return false
		}
	}
	s.index = s.scheduledRecord().index
	return s.index <= last
}

// inEntries returns the numbers of the scheduled messages stored at the given log positions. The map holds ordinals by log index, and a nil
// slice selects the whole entry. The receiver may be nil.
func (s *schedule) inEntries(entries map[uint64][]uint32) (numbers []Range) {
	if s == nil {
		return nil
	}
	for _, p := range s.pages {
		for _, r := range p.records {
			ordinals, found := entries[r.index]
			if _, named := slices.BinarySearch(ordinals, r.ordinal); named || (found && ordinals == nil) {
				numbers = append(numbers, Range{First: r.number, Last: r.number})
			}
		}
	}
	return numbers
}

// ScheduledAfter lists up to limit scheduled messages whose number is greater than after, ordered by number.
func (q *Queue) ScheduledAfter(after uint64, limit int) (list []ScheduledItem) {
	if after >= q.LastScheduled() {
		return nil
	}
	page, i := q.schedule.seek(after + 1)
	for _, p := range q.schedule.pages[page:] {
		for ; i < len(p.records); i++ {
			if len(list) == limit {
				return list
			}
			list = append(list, p.records[i].item())
		}
		i = 0
	}
	return list
}
