package queue

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestAFullOffsetTableRefusesOnlyNewNames(t *testing.T) {
	g := newLevel4Stream(t)
	var all []NamedValue
	for i := range MaxStoredOffsets - 1 {
		all = append(all, NamedValue{Name: fmt.Sprint(i), Value: 5})
	}
	g.do(StoreOffsets{1, all})
	a := g.do(StoreOffsets{1, []NamedValue{{Name: "", Value: 1}, {Name: strings.Repeat("x", MaxStreamName+1), Value: 1},
		{Name: "last", Value: 1}, {Name: "more", Value: 1}, {Name: "0", Value: 2}}})[0]
	if offset, _ := g.state.Queue(1).Offset("0"); a.Count != 2 || !slices.Equal(a.Refused, []uint32{0, 1, 3}) || offset != 2 {
		t.Errorf("answer %+v, offset %d", a, offset)
	}
	if a := g.do(DeleteOffset{1, "0"}, StoreOffsets{1, []NamedValue{{Name: "more", Value: 1}}}); a[0].Count != 1 || a[1].Count != 1 {
		t.Errorf("after a deletion: %+v", a)
	}
}

func TestOffsetsNeedAnExistingStream(t *testing.T) {
	g := newLevel4Stream(t)
	g.do(Forget{1}, Configure{2, Settings{Name: "q"}})
	for id := ID(1); id <= 3; id++ {
		if a := g.do(StoreOffsets{id, []NamedValue{{Name: "c", Value: 1}}})[0]; a.Status != NoQueue || g.state.QueueCount() != 1 {
			t.Errorf("queue %d: %v, and the group has %d queues", id, a.Status, g.state.QueueCount())
		}
	}
}

func (g *group) declarePublisher(reference string, replaces uint64) (generation uint64) {
	return g.do(DeclarePublisher{Queue: 1, Reference: reference, Node: "a", Epoch: 7, Replaces: replaces})[0].Count
}

func (g *group) expectEntry(id, generation uint64, accepted bool) {
	g.t.Helper()
	e := named("p", id)
	e.Generation = generation
	if a := g.publishEntries(e); (len(a.Refused) == 0) != accepted {
		g.t.Errorf("entry %d of generation %d: refused %v, want accepted to be %v", id, generation, a.Refused, accepted)
	}
}

func TestADeclarationFencesTheEarlierOnes(t *testing.T) {
	g := newLevel4Stream(t)
	first := g.declarePublisher("p", 0)
	g.state = restored(t, g.state)
	if _, ok := g.state.Queue(1).Sequence("p"); ok || len(g.state.Queue(1).Publishers()) > 0 {
		t.Error("a publisher without entries has a publishing ID")
	}
	g.expectEntry(0, first, true)
	second := g.declarePublisher("p", 0)
	g.declarePublisher("other", 0)
	if g.declarePublisher("p", first) != 0 {
		t.Error("a delayed fence has replaced a later declaration")
	}
	g.state = restored(t, g.state)
	if got, want := g.state.Queue(1).Declaration("p"), (Declaration{Generation: second, Node: "a", Epoch: 7}); got != want {
		t.Errorf("the declaration is %+v, want %+v", got, want)
	}
	g.expectEntry(0, first, false) // not even as a duplicate
	g.expectEntry(2, first, false)
	g.expectEntry(1, second, true)
	g.declarePublisher("p", second)
	g.expectEntry(2, second, false)
	g.expect("the stream", g.live(1), "p0", "p1")
}

// A declared publisher may have queried its ID already, and would lose the messages that it numbers from there.
func TestImportedIDsSkipDeclaredPublishers(t *testing.T) {
	ids := []NamedValue{{Name: "p", Value: 150}, {Name: "undeclared", Value: 150}}
	restore, err := NewRestoreBuilder(Restore{Queue: 1, Backup: 5, Next: 1})
	if err != nil {
		t.Fatal(err)
	}
	for name, batches := range map[string][][]byte{
		"copy":    {copyStep(t, 0, 1, StreamCopy{Publishers: ids})},
		"restore": {restore.Seal(false), restore.SealTracking(nil, ids), restore.Seal(true)},
	} {
		g := newLevel4Stream(t)
		generation := g.declarePublisher("p", 0)
		for _, batch := range batches {
			g.entry(batch)
		}
		g.expectEntry(1, generation, true)
		g.expect(name, g.live(1), "p1")
		if id, _ := g.state.Queue(1).Sequence("undeclared"); id != 150 {
			t.Errorf("%s: the undeclared publisher has the ID %d, want 150", name, id)
		}
	}
}

func TestAnEvictedPublisherStaysFenced(t *testing.T) {
	g := newLevel4Stream(t)
	old := g.declarePublisher("p", 0)
	var entries []StreamEntry
	for i := range MaxStreamPublishers {
		entries = append(entries, named(fmt.Sprint(i), 1))
	}
	g.publishEntries(entries...)
	g.expectEntry(1, old, false)
	current := g.declarePublisher("p", 0)
	g.expectEntry(1, old, false)
	g.expectEntry(1, current, true)
}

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
func (g *group) publishEntries(entries ...StreamEntry) Result {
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
