package queue

import (
	"maps"
	"math"
	"slices"
	"time"

	"pgregory.net/rapid"

	"github.com/warrenmq/warren/broker/level"
)

// modelSchedule is the scheduled messages of a model queue, by number.
type modelSchedule struct {
	messages map[uint64]ScheduledItem
	last     uint64
}

func (s *modelSchedule) bytes() (n uint64) {
	for _, it := range s.messages {
		n += uint64(it.Size)
	}
	return n
}

// schedules adds the message to the schedule if it is not due yet, and reports whether it was added.
func (q *modelQueue) schedules(sm sentMessage, ref Ref, at time.Time) bool {
	if !time.UnixMilli(sm.due).After(at) || q.settings.Delays != "" {
		return false
	}
	s := &q.scheduled
	if s.messages == nil {
		s.messages = map[uint64]ScheduledItem{}
	}
	s.last = max(s.last, q.next()>>epochShift<<epochShift) + 1
	s.messages[s.last] = ScheduledItem{ScheduleKey{sm.due, s.last}, ref, uint32(sm.size)}
	return true
}

// due returns a random due time close to the timestamps of the upcoming entries.
func (s *script) due() int64 { return s.now.UnixMilli() + rapid.Int64Range(-3, 3).Draw(s.t, "due")*500 }

// scheduleEntry generates an entry with one random scheduleCommand and applies it to the model.
func (s *script) scheduleEntry(at time.Time) (batch []byte, want Result) {
	id := s.queue()
	s.model.level = max(s.model.level, level.Third)
	q := s.model.queues[id]
	if q == nil {
		return EncodeCommands(CancelScheduled{Queue: id}), Result{Status: NoQueue}
	}
	want.Status = Applied
	scheduled := q.scheduled.messages
	number := rapid.SampledFrom(append(slices.Sorted(maps.Keys(scheduled)), 0, q.scheduled.last+1))
	kind := rapid.IntRange(0, 4).Draw(s.t, "schedule command")
	if kind < 2 {
		r, due := Range{First: number.Draw(s.t, "first"), Last: number.Draw(s.t, "last")}, s.due()
		for n, it := range scheduled {
			if r.First <= n && n <= r.Last {
				want.Count++
				it.Due = due
				if scheduled[n] = it; kind == 0 {
					delete(scheduled, n)
				}
			}
		}
		if kind == 0 {
			return EncodeCommands(CancelScheduled{Queue: id, Ranges: []Range{r}}), want
		}
		return EncodeCommands(Reschedule{Queue: id, Due: due, Ranges: []Range{r}}), want
	}
	redelay := kind == 2
	if redelay {
		number = rapid.SampledFrom(append(slices.Sorted(maps.Keys(q.live)), 0, q.next()))
	}
	c := Copies{Queue: id, Numbers: rapid.SliceOfN(number, 1, 20).Draw(s.t, "numbers")}
	var copies []modelMessage
	for i, n := range c.Numbers {
		it, found := scheduled[n]
		size := uint64(it.Size)
		if redelay {
			var original modelMessage
			if original, found = q.live[n]; found {
				q.remove([]uint64{n})
			}
			size = original.body
		} else if found = found && (!time.UnixMilli(it.Due).After(at) || q.settings.Delays != ""); found {
			delete(scheduled, n)
		}
		s.builder.Add([]ID{id}, &Message{Body: make([]byte, size), TTL: time.Second})
		if found {
			copies = append(copies, modelMessage{ref: Ref{Index: s.index, Ordinal: uint32(i)},
				body: size, at: at, ttl: time.Second, sized: q.settings.MaxLengthBytes.Set})
		}
	}
	for _, msg := range copies {
		life := &q.lives[len(q.lives)-1]
		q.live[life.next] = msg
		life.next++
	}
	if want.Count = uint64(len(copies)); redelay {
		return EncodeMixed(s.builder.SealCarried(), Redelay{c}), want
	}
	return EncodeMixed(s.builder.SealCarried(), Release{c}), want
}

func (want *modelSchedule) check(t rapid.TB, s *State, q *Queue) {
	t.Helper()
	all := slices.SortedFunc(maps.Values(want.messages), func(a, b ScheduledItem) int { return a.Compare(b.ScheduleKey) })
	if q.Scheduled() != uint64(len(all)) || q.ScheduledBytes() != want.bytes() || q.LastScheduled() != want.last {
		t.Fatalf("queue %d: %d scheduled messages of %d bytes, last %d; want %+v", q.ID(), q.Scheduled(), q.ScheduledBytes(), q.LastScheduled(), want)
	}
	if due, ok := q.NextDue(); ok != (len(all) > 0) || (ok && due != all[0].Due) {
		t.Fatalf("queue %d: NextDue() = %d, %v with %+v", q.ID(), due, ok, all)
	}
	after := ScheduleKey{}
	for page := range slices.Chunk(all, 3) {
		if got := q.EarliestScheduled(after, math.MaxInt64, 3); !slices.Equal(got, page) {
			t.Fatalf("queue %d: after %+v come %+v, want %+v", q.ID(), after, got, page)
		}
		after = page[len(page)-1].ScheduleKey
	}
	live := map[Ref]bool{}
	s.LiveEntries(0, math.MaxUint64, func(index uint64, ordinals []uint32) bool {
		for _, o := range ordinals {
			live[Ref{Index: index, Ordinal: o}] = true
		}
		return true
	})
	for _, it := range all {
		if !live[it.Ref] {
			t.Fatalf("queue %d: compaction would drop %+v", q.ID(), it)
		}
	}
}
