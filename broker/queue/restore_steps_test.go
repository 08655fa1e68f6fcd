package queue

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/warrenmq/warren/broker/level"
)

// copyStep returns a step of copy 7 into stream 1, with a message of 2 bytes at each of the given offsets.
func copyStep(t testing.TB, from, next uint64, tracking StreamCopy, offsets ...uint64) []byte {
	t.Helper()
	b, err := NewCopyBuilder(1, 7, from, next+1)
	for i := 0; err == nil && i < len(offsets); i++ {
		err = b.Add(&Message{Body: []byte("mm"), TTL: NoTTL}, RestoreSpan{Seq: offsets[i] + 1, At: 1})
	}
	if err != nil {
		t.Fatal(err)
	}
	batch, err := b.SealCopy(tracking)
	if err != nil {
		t.Fatal(err)
	}
	return batch
}

func (g *group) streamOffsets() (offsets []uint64) {
	for _, it := range g.state.Queue(1).List(nil, 0, 1<<20) {
		offsets = append(offsets, it.Seq-1)
	}
	return offsets
}

func TestACopyStoresEachMessageOnce(t *testing.T) {
	g := newLevel4Stream(t)
	tracked := func(n uint64) StreamCopy {
		return StreamCopy{[]NamedValue{{Name: "c", Value: n}}, []NamedValue{{Name: "p", Value: n}}}
	}
	first, second := copyStep(t, 0, 8, tracked(1), 3, 4, 6), copyStep(t, 8, 10, tracked(2), 9)
	for i, step := range []struct {
		batch []byte
		want  Status
	}{{second, Gap}, {first, Applied}, {first, Repeated}, {copyStep(t, 0, 9, tracked(9), 3, 8), Gap}, {second, Applied}, {first, Repeated}} {
		if got := g.entry(step.batch)[0].Status; got != step.want {
			t.Fatalf("step %d: %v, want %v", i, got, step.want)
		}
	}
	g.publish(q1, "from a client")
	g.entry(copyStep(t, 10, 12, tracked(3), 10, 11))
	q := g.state.Queue(1)
	if got, p := g.streamOffsets(), q.RestoreProgress(); !slices.Equal(got, []uint64{3, 4, 6, 9, 10, 11, 12}) || p.Numbered || p.Copied != 6 || p.Messages != 12 {
		t.Errorf("offsets %v, progress %+v", got, p)
	}
	if got := fmt.Sprint(q.Offsets(), q.Publishers()); got != "[{c 2}] [{p 2}]" {
		t.Errorf("tracking %s, want the values from before the client's message", got)
	}
}

func TestASegmentSpansGaps(t *testing.T) {
	g := newLevel4Stream(t)
	var offsets []uint64
	for offset := uint64(5); len(offsets) < 1000; offset += 1 + offset%3*(offset%200) {
		offsets = append(offsets, offset)
	}
	last := offsets[len(offsets)-1]
	g.entry(copyStep(t, 0, last+3, StreamCopy{}, offsets...))
	limits := SegmentLimits{Bytes: 1 << 20, Runs: 1 << 20, Age: time.Hour}
	if _, due := g.state.Queue(1).NextBoundary(limits, g.now); due {
		t.Error("messages that were just copied are closed because of their age")
	}
	c, _ := g.state.Queue(1).NextBoundary(limits, g.now.Add(time.Hour))
	g.archive(c.Last)
	q := g.state.Queue(1)
	if segments, messages, _ := q.Archived(); segments != 1 || messages != 1000 || !slices.Equal(g.streamOffsets(), offsets) {
		t.Fatalf("%d segments have %d messages, or the offsets have changed", segments, messages)
	}
	for offset := range last + 2 {
		before, want := slices.BinarySearch(offsets, offset)
		if _, found := q.Lookup(offset + 1); found != want || q.MessagesFrom(offset+1) != uint64(1000-before) {
			t.Fatalf("offset %d: found %v with %d from there on, want %v and %d", offset, found, q.MessagesFrom(offset+1), want, 1000-before)
		}
	}
}

func TestOffsetsThatDoNotFitAreCounted(t *testing.T) {
	var offsets []NamedValue
	for i := range MaxStoredOffsets + 2 {
		offsets = append(offsets, NamedValue{Name: fmt.Sprint(i)})
	}
	for name, batch := range map[string][]byte{
		"restore": EncodeCommands(Restore{Queue: 1, Backup: 5}, RestoreTracking{Queue: 1, Backup: 5, Offsets: offsets}),
		"copy":    copyStep(t, 0, 1, StreamCopy{Offsets: offsets}),
	} {
		g := newLevel4Stream(t)
		g.entry(batch)
		if dropped := g.state.Queue(1).RestoreProgress().DroppedOffsets; dropped != 2 {
			t.Errorf("%s: %d dropped offsets, want 2", name, dropped)
		}
	}
}

// In RabbitMQ, storing a consumer's offset uses up an offset, so a copied stream often ends with a gap.
func TestRetentionKeepsTheNewestPartBeforeAGap(t *testing.T) {
	g := newLevel4Stream(t)
	g.entry(copyStep(t, 0, 6, StreamCopy{}, 0, 1, 3, 4))
	if h, ok := g.state.Queue(1).Head(6); ok {
		t.Errorf("retention may remove the whole stream: %+v", h)
	}
	g.archive(5)
	if h, ok := g.state.Queue(1).Head(6); ok {
		t.Errorf("retention may remove the only segment: %+v", h)
	}
}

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
		t.Errorf("after a restart: %+v", c.cut)
	}
}

func TestRestoredIDsDisplaceOnlyOlderOnes(t *testing.T) {
	for l, want := range map[uint64][]byte{level.Sixth: {1, 2, 5}, level.Seventh: {3, 4, 5}} {
		g := newGroup(t)
		g.do(Level{Level: l}, Configure{1, Settings{Name: "q", Deduplication: deduplicationSeed(0).Window.Settings}})
		g.restore(Applied, Restore{Queue: 1, Backup: 7}, RestoreSpan{At: 1})
		g.do(deduplicationSeed(1, 1, 2, 5), deduplicationSeed(2, 1, 2, 3, 4, 5), deduplicationSeed(3, 1, 2)) // a higher ID has a later time
		g.restore(Applied, Restore{Queue: 1, Backup: 7, From: 4, Last: true})
		got := restored(t, g.state).Queue(1).Capture(nil).Windows()[0].Entries
		if !bytes.Equal(got, deduplicationSeed(0, want...).Window.Entries) || g.state.Totals() != expectedTotals(g.state) {
			t.Errorf("level %d: the window is %v, want the IDs %v", l, got, want)
		}
	}
}

// The order decides which ID the next publish evicts.
func TestARestoreLeavesTheNewestIDsOfBothWindowsInOrder(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		ids := rapid.Map(rapid.SliceOfNDistinct(rapid.ByteRange(1, 9), 1, 3, rapid.ID), func(list []byte) []byte { return slices.Sorted(slices.Values(list)) })
		live, saved := ids.Draw(r, "live"), ids.Draw(r, "saved")
		split := rapid.IntRange(0, len(saved)).Draw(r, "split")
		g := newGroup(t)
		g.do(Level{Level: level.Seventh}, Configure{1, Settings{Name: "q", Deduplication: deduplicationSeed(0).Window.Settings}})
		g.restore(Applied, Restore{Queue: 1, Backup: 7}, RestoreSpan{At: 1})
		g.do(deduplicationSeed(1, live...), deduplicationSeed(2, saved[split:]...), deduplicationSeed(3, saved[:split]...))
		g.restore(Applied, Restore{Queue: 1, Backup: 7, From: 4, Last: true})
		want := slices.Compact(slices.Sorted(slices.Values(slices.Concat(live, saved))))
		want = want[max(len(want)-3, 0):]
		got := restored(t, g.state).Queue(1).Capture(nil).Windows()[0].Entries
		if !bytes.Equal(got, deduplicationSeed(0, want...).Window.Entries) || g.state.Totals() != expectedTotals(g.state) {
			r.Fatalf("the window is %v, want the IDs %v", got, want)
		}
	})
}

func TestAnAppendRaisesOnlyThePublishingIDsThatNoClientHasUsed(t *testing.T) {
	for _, full := range []bool{false, true} { // a full table may have evicted a declared publisher
		g := newLevel4Stream(t)
		copied := []NamedValue{{Name: "ahead", Value: 9}, {Name: "behind", Value: 5}, {Name: "declared", Value: 5}}
		want := "[{ahead 9} {behind 8} {declared 5} {new 8}]"
		for full && len(copied) < MaxStreamPublishers {
			copied, want = append(copied, NamedValue{Name: fmt.Sprint("z", len(copied))}), "[{ahead 9} {behind 5} {declared 5} {z10 0}]"
		}
		g.do(Level{Level: level.Seventh}, Restore{Queue: 1, Backup: 5, Next: 1}, RestoreTracking{Queue: 1, Backup: 5, Publishers: copied},
			Restore{Queue: 1, Backup: 5, Next: 1, From: 1, Last: true}, DeclarePublisher{Queue: 1, Reference: "declared"})
		saved := []NamedValue{{Name: "ahead", Value: 8}, {Name: "behind", Value: 8}, {Name: "declared", Value: 8}, {Name: "new", Value: 8}}
		g.do(Restore{Queue: 1, Backup: appendBackup}, RestoreTracking{Queue: 1, Backup: appendBackup, Publishers: saved})
		if got := fmt.Sprint(g.state.Queue(1).Publishers()[:min(len(g.state.Queue(1).Publishers()), 4)]); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

const appendBackup = 0xa99e<<48 | 7
