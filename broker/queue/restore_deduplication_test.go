package queue

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestDeduplicationWindowSupportsPrependingAndAppendingIDs(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var w window
		var model []byte
		contents := func(parts []WindowPart) (all []byte) {
			for _, p := range slices.Backward(parts) {
				all = append(all, p.Entries...)
			}
			return all
		}
		for range 8 {
			captured, before := slices.Collect(w.newestFirst()), slices.Clone(model)
			n := rapid.SampledFrom([]int{1, 700, blockEntries, 2500}).Draw(t, "count")
			entries, first := make([]byte, n*entryBytes), rapid.IntRange(0, 5000).Draw(t, "first ID")
			for i := range n {
				binary.LittleEndian.PutUint32(entries[i*entryBytes:], uint32(first+i))
			}
			switch rapid.IntRange(0, 2).Draw(t, "step") {
			case 0:
				w.prepend(entries)
				model = slices.Concat(entries, model)
			case 1:
				for e := range slices.Chunk(entries, entryBytes) {
					w.push(e)
				}
				model = append(model, entries...)
			case 2:
				for range min(n, int(w.len())-1) {
					w.removeOldest()
					model = model[entryBytes:]
				}
			}
			if !bytes.Equal(contents(captured), before) || !bytes.Equal(contents(slices.Collect(w.newestFirst())), model) {
				t.Fatal("the window or its earlier capture differs from the model")
			}
			for i := range w.len() {
				d := digest(model[int(i)*entryBytes:])
				if at, ok := w.newest[d]; !ok || at-w.first < i || digest(w.entry(at)) != d {
					t.Fatalf("the index does not have the newest position of entry %d", i)
				}
			}
		}
	})
}

func deduplicationSeed(from uint64, ids ...byte) RestoreDeduplication {
	c := RestoreDeduplication{Queue: 1, Backup: 7, From: from, Stamps: []StoredStamp{{ProducerID{1}, 5}}}
	c.Window.Settings = Deduplication{TTL: 1000, Size: 3}
	for _, id := range ids {
		c.Window.Entries = append(c.Window.Entries, bytes.Repeat([]byte{id}, entryBytes)...)
	}
	return c
}

func TestRestoreLoadsDeduplicationStateOnceAndKeepsTheNewestIDs(t *testing.T) {
	g, want := newGroup(t), deduplicationSeed(0, 2, 3, 4)
	load := func(want Status, from uint64, ids ...byte) {
		t.Helper()
		a := g.entry(EncodeCommands(deduplicationSeed(from, ids...)))[0]
		if a.Status != want {
			t.Fatalf("part %d: %v, want %v", from, a.Status, want)
		}
	}
	load(NoQueue, 0, 9)
	g.do(Configure{1, Settings{Name: "q", Deduplication: want.Window.Settings}})
	load(Gap, 0, 9)
	g.restore(Applied, Restore{Queue: 1, Backup: 7}, RestoreSpan{At: 1})
	load(Gap, 2, 1, 2)
	load(Applied, 1, 3, 4)
	load(Repeated, 1, 3, 4)
	g.restore(Gap, Restore{Queue: 1, Backup: 7, From: 3, Last: true})
	load(Applied, 2, 1, 2)
	g.restore(Applied, Restore{Queue: 1, Backup: 7, From: 3, Last: true})
	load(Gap, 3, 9)
	c := restored(t, g.state).Queue(1).Capture(nil)
	if !bytes.Equal(c.Windows()[0].Entries, want.Window.Entries) || !slices.Equal(c.Stamps(), want.Stamps) || g.state.Totals() != expectedTotals(g.state) {
		t.Errorf("after a restart: %+v", c.deduplication)
	}
}
