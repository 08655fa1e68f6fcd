package queue

import (
	"fmt"
	"testing"
)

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
