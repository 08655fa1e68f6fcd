package queue

import (
	"fmt"
	"slices"
	"testing"
)

func named(publisher string, id uint64) StreamEntry {
	return StreamEntry{Publisher: []byte(publisher), ID: id}
}

func (e StreamEntry) after(previous uint64) StreamEntry {
	e.Previous, e.HasPrevious = previous, true
	return e
}

func (e StreamEntry) ofRecords(n uint16) StreamEntry {
	e.Records = n
	return e
}

// publishEntries sends one batch to stream 1. Each body is the entry's publisher and ID.
func (g *group) publishEntries(entries ...StreamEntry) Answer {
	g.t.Helper()
	for _, e := range entries {
		g.b.Add(q1, entryMessage(fmt.Sprintf("%s%d", e.Publisher, e.ID), e))
	}
	return g.seal()
}

func TestNamedPublishers(t *testing.T) {
	for _, c := range []struct {
		name       string
		entries    []StreamEntry
		stored     []string
		duplicates uint64
		refused    []uint32
	}{
		{"a first ID of 0 is stored once", []StreamEntry{named("p", 0), named("p", 0)}, []string{"p0"}, 1, nil},
		{"a lower ID is dropped", []StreamEntry{named("p", 5), named("p", 3), named("p", 6)}, []string{"p5", "p6"}, 1, nil},
		{"publishers are independent", []StreamEntry{named("p", 5), named("q", 3), {}, {}}, []string{"p5", "q3", "0", "0"}, 0, nil},
		{"an entry after a missing one is refused", []StreamEntry{named("p", 1), named("p", 3).after(2), named("p", 2).after(1)},
			[]string{"p1", "p2"}, 0, []uint32{1}},
		{"an unknown publisher lacks any previous entry", []StreamEntry{named("p", 1).after(0)}, nil, 0, []uint32{0}},
		{"a sub-batch is stored, dropped or refused whole",
			[]StreamEntry{named("p", 1).ofRecords(2), named("p", 1).ofRecords(3), named("p", 9).after(8).ofRecords(2), named("p", 2)},
			[]string{"p1", "p1", "p2"}, 3, []uint32{5, 6}},
	} {
		for _, configured := range []bool{true, false} {
			g := newGroup(t)
			if configured {
				g = newLevel4Stream(t)
			}
			a := g.publishEntries(c.entries...)
			g.expect(c.name, g.live(1), c.stored...)
			if a.Count != c.duplicates || !slices.Equal(a.Refused, c.refused) {
				t.Errorf("%s, configured %v: %d duplicates, refused %v; want %d and %v", c.name, configured, a.Count, a.Refused, c.duplicates, c.refused)
			}
		}
	}
}

func TestOnlyStreamsApplyTheRulesForEntries(t *testing.T) {
	g := newGroup(t)
	g.do(Configure{1, Settings{Name: "q"}})
	a := g.publishEntries(named("p", 1), named("p", 1), StreamEntry{Records: 2})
	g.expect("a queue", g.live(1), "p1", "p1")
	if !slices.Equal(a.Refused, []uint32{2, 3}) {
		t.Errorf("a queue refused %v, want the sub-batch", a.Refused)
	}
}

func TestAMovedEntryIsNeverADuplicate(t *testing.T) {
	g := newLevel4Stream(t)
	g.publishEntries(named("p", 1))
	moved := entryMessage("moved", named("p", 1))
	moved.Passed = true
	g.b.Add(q1, moved)
	g.seal()
	g.expect("the stream", g.live(1), "p1", "moved")
}

func TestTheIdlestPublisherIsEvicted(t *testing.T) {
	g := newLevel4Stream(t)
	var entries []StreamEntry
	for i := range MaxStreamPublishers {
		entries = append(entries, named(fmt.Sprint(i), 1))
	}
	g.publishEntries(append(entries, named("0", 1))...)
	g.state = restored(t, g.state)
	g.publishEntries(named("new", 1))
	q := g.state.Queue(1)
	_, used := q.Sequence("0")
	_, idle := q.Sequence("1")
	if n := len(q.Publishers()); n != MaxStreamPublishers || !used || idle {
		t.Errorf("%d publishers; the used one is known: %v; the idle one is known: %v", n, used, idle)
	}
}

func TestDeduplicatingPublishersAllocatesNothingPerMessage(t *testing.T) {
	const runs, messages = 10, 500
	var entries []Entry
	var b Builder
	for seq := range uint64(runs + 1) {
		for i := range uint64(messages) {
			b.Add(q1, entryMessage("m", named([]string{"first", "second"}[i%2], seq*messages+i)))
		}
		entries = append(entries, Entry{Index: seq + 10, Commands: []Command{verifiedPublish(t, slices.Clone(b.Seal(Session{1, 1}, seq+1)))}})
	}
	s := newLevel4Stream(t).state
	n := testing.AllocsPerRun(runs, func() {
		s.Apply(entries[0])
		entries = entries[1:]
	})
	if stored := s.Queue(1).Messages(); n > 3 || stored != (runs+1)*messages {
		t.Errorf("%v allocations per batch, %d messages stored", n, stored)
	}
}

func TestRestoreKeepsSubBatchesAndDoesNotDeduplicate(t *testing.T) {
	g := newLevel4Stream(t)
	b, err := NewRestoreBuilder(Restore{Queue: 1, Backup: 7, Next: 30})
	if err != nil {
		t.Fatal(err)
	}
	add := func(seq uint64, e StreamEntry) error {
		return b.Add(entryMessage("four", e), RestoreSpan{Seq: seq, At: 5})
	}
	for i, seq := range []uint64{10, 13, 20} {
		if err := add(seq, named("p", uint64(5-i)).after(9).ofRecords(3)); err != nil {
			t.Fatal(err)
		}
	}
	if err := add(28, StreamEntry{Records: 3}); err == nil {
		t.Error("a sub-batch past the stream's end was accepted")
	}
	messages := b.Seal(false)
	tracking := b.SealTracking([]NamedValue{{Name: "c", Value: 11}}, []NamedValue{{Name: "p", Value: 5}})
	var statuses []Status
	for _, batch := range [][]byte{messages, messages, tracking, tracking} {
		statuses = append(statuses, g.entry(batch)[0].Status)
	}
	if a := g.publishEntries(named("p", 6).ofRecords(2)); len(a.Refused) != 2 {
		t.Errorf("a publish during the restore: %+v", a)
	}
	statuses = append(statuses, g.entry(b.Seal(true))[0].Status)
	if want := []Status{Applied, Repeated, Applied, Repeated, Applied}; !slices.Equal(statuses, want) {
		t.Errorf("statuses %v, want %v", statuses, want)
	}
	g.publishEntries(named("p", 5), named("p", 6))
	q := g.state.Queue(1)
	var runs []string
	for r := range q.Runs(0) {
		runs = append(runs, fmt.Sprintf("%d+%d:%d", r.First, r.Count, r.Bytes))
	}
	g.expect("runs", runs, "10+6:8", "20+3:4", "30+1:2")
	if offset, _ := q.Offset("c"); offset != 11 {
		t.Errorf("restored offset %d, want 11", offset)
	}
}
