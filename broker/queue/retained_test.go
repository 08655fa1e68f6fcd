package queue

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

// retainedLog is a state and its log. The body of each message consists of its topic and its size.
type retainedLog struct {
	*State
	t       testing.TB
	entries [][]byte
}

func (l *retainedLog) commit(batch []byte) []Result {
	commands, err := Decode(batch)
	if err != nil {
		l.t.Fatal(err)
	}
	l.entries = append(l.entries, batch)
	answers, _ := l.Apply(Entry{Index: uint64(len(l.entries)), Commands: commands})
	return answers
}

func (l *retainedLog) change(c ChangeRetained) Result {
	var messages []Message
	for _, change := range slices.Concat(c.Forwarded, c.Changes) {
		if change.Action.Stores() {
			messages = append(messages, Message{Body: fmt.Append(nil, change.Topic, change.Size), TTL: NoTTL})
		}
	}
	return l.commit(c.Encode(messages))[0]
}

func (l *retainedLog) changeRandomly(rng *rand.Rand) {
	step := uint64(len(l.entries))
	c := ChangeRetained{Sender: RetainedSender{Node: fmt.Sprint(rng.IntN(2)), Number: step / 2}, MaxMessages: 25, MaxBytes: 130, ExpireAt: step}
	for range rng.IntN(8) {
		change := RetainedChange{
			Action: RetainedPut, VHost: fmt.Sprint(rng.IntN(2)), Topic: fmt.Sprint("t/", rng.IntN(20)),
			Size: rng.Uint32N(10), ExpiresAt: rng.Uint64N(2) * (step + rng.Uint64N(9)),
		}
		if rng.IntN(5) == 0 {
			change.Action += RetainedAction(rng.IntN(int(RetainedRejectNoVHost)))
		}
		c.Changes = append(c.Changes, change)
	}
	l.change(c)
}

// check verifies the ledger, and that compaction keeps exactly the bodies of the retained messages.
func (l *retainedLog) check() {
	live, compacted := map[Ref]bool{}, map[uint64][]byte{}
	l.LiveEntries(0, highest, func(index uint64, ordinals []uint32) bool {
		compacted[index] = CompactBatch(l.entries[index-1], ordinals)
		for _, ordinal := range ordinals {
			live[Ref{Index: index, Ordinal: ordinal}] = true
		}
		return true
	})
	held, size := map[Ref]bool{}, uint64(0)
	for _, vhost := range []string{"0", "1"} {
		for topic, e := range l.Retained().From(vhost, "") {
			held[e.Ref], size = true, size+uint64(e.Size)
			m, err := ReadMessage(compacted[e.Ref.Index], e.Ref.Ordinal)
			if err != nil || string(m.Body) != fmt.Sprint(topic, e.Size) {
				l.t.Fatalf("topic %s with %+v has the body %q, %v", topic, e, m.Body, err)
			}
		}
	}
	n := l.Retained().Ledger()
	if !maps.Equal(live, held) || n.Messages != uint64(len(held)) || n.Bytes != size || n.Stored != n.Messages+n.Replaced+n.Deleted+n.Expired+n.Lost {
		l.t.Fatalf("entry %d: live %v, held %v, ledger %+v", len(l.entries), live, held, n)
	}
}

func TestRetainedMessagesSurviveSnapshotsAndCompaction(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 4))
	l := &retainedLog{State: NewState(), t: t}
	for range 40 {
		before, frozen := l.AppendSnapshot(nil), l.StartSnapshot()
		restored, err := RestoreState(before)
		if err != nil {
			t.Fatal(err)
		}
		replica := &retainedLog{restored, t, slices.Clone(l.entries)}
		for range 8 {
			l.changeRandomly(rng)
		}
		l.commit(EncodeCommands(l.SettlingCorrupt(map[uint64][]uint32{uint64(len(l.entries)): nil})...))
		if !bytes.Equal(bytes.Join(slices.Collect(frozen.Parts), nil), before) {
			t.Fatal("later entries changed a snapshot")
		}
		frozen.End()
		for _, batch := range l.entries[len(replica.entries):] {
			replica.commit(batch)
		}
		l.check()
		replica.check()
		if l.Hash() != replica.Hash() {
			t.Fatalf("the replicas differ after entry %d", len(l.entries))
		}
	}
	if n := l.Retained().Ledger(); min(n.Replaced, n.Deleted, n.Expired, n.Lost) == 0 {
		t.Errorf("a kind of removal never happened: %+v", n)
	}
}

func TestRetainedChangesApplyOnceAndWithinTheLimits(t *testing.T) {
	l := &retainedLog{State: NewState(), t: t}
	for _, step := range []struct {
		name           string
		node           string // empty for a forwarded change
		number, serial uint64
		action         RetainedAction
		size           uint32
		noMemory       bool
		want           RetainedStatus // 0 if the command is rejected
		wantSize       uint32
	}{
		{"a migration ignores the limits", "", 0, 1, RetainedMigrate, 20, true, RetainedDone, 20},
		{"a smaller replacement always fits", "a", 1, 1, RetainedPut, 15, true, RetainedDone, 15},
		{"a repeated forward", "", 0, 1, RetainedMigrate, 20, false, RetainedDone, 15},
		{"a deletion", "a", 2, 1, RetainedDelete, 0, false, RetainedRemoved, 0},
		{"a new topic without memory", "b", 1, 1, RetainedPut, 3, true, RetainedNoMemory, 0},
		{"a new topic", "b", 2, 2, RetainedPut, 3, false, RetainedDone, 3},
		{"a repeated deletion", "a", 2, 2, RetainedDelete, 0, false, RetainedRemoved, 3},
		{"an overtaken batch", "a", 1, 2, RetainedPut, 1, false, 0, 3},
		{"outdated metadata", "a", 3, 1, RetainedPut, 1, false, 0, 3},
		{"a restore keeps a message", "a", 3, 2, RetainedPutIfAbsent, 1, false, RetainedExists, 3},
		{"a refused restore keeps a message", "a", 4, 2, RetainedOverwrite, 11, false, RetainedTooLarge, 3},
		{"a refused replacement removes it", "a", 5, 2, RetainedPut, 11, false, RetainedTooLarge, 0},
	} {
		c := ChangeRetained{
			Serial: step.serial, Sender: RetainedSender{Node: step.node, Number: step.number}, MaxMessages: 1, MaxBytes: 10, NoMemory: step.noMemory,
			Changes: []RetainedChange{{Action: step.action, VHost: "0", Topic: "t", Size: step.size}},
		}
		if step.node == "" {
			c.Changes[0].Serial = step.serial
			c.Forwarded, c.Changes = c.Changes, nil
		}
		got := append(l.change(c).Retained, 0)[0]
		if e, _ := l.Retained().Get("0", "t"); got != step.want || e.Size != step.wantSize {
			t.Errorf("%s: status %d and size %d, want %d and %d", step.name, got, e.Size, step.want, step.wantSize)
		}
	}
}

func FuzzRetained(f *testing.F) {
	l, rng := &retainedLog{State: NewState(), t: f}, rand.New(rand.NewPCG(5, 6))
	for i := range 4 {
		before := l.AppendSnapshot(nil)
		l.changeRandomly(rng)
		f.Add(before, l.entries[i])
	}
	f.Add(l.AppendSnapshot(nil), EncodeCommands(LoseRetained{[]Ref{{Index: 1, Ordinal: 0}}}))
	f.Fuzz(func(t *testing.T, snapshot, batch []byte) {
		s, restoreErr := RestoreState(snapshot)
		commands, decodeErr := Decode(batch)
		if restoreErr != nil || decodeErr != nil {
			return
		}
		s.Apply(Entry{Index: 100, Commands: commands})
		if _, err := RestoreState(s.AppendSnapshot(nil)); err != nil {
			t.Fatal(err)
		}
	})
}
