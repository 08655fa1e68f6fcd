package streamfile

import (
	"errors"
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/log/memfs"
)

func TestAFileWithGapsIsReadAndSalvaged(t *testing.T) {
	s, entries := openStore(t, memfs.New(1), Config{}), sample(t, 1000)
	w, err := s.Create(testGroup, testQueue, testFirst)
	check(t, err)
	for i := range entries {
		entries[i].First += uint64(i * 200) // every block but the first begins with a gap
		w.SkipTo(entries[i].First)
		check(t, w.Append(&entries[i]))
	}
	segment, err := w.Finish()
	check(t, errors.Join(err, w.Close()))
	id := IDOf(testGroup, &segment)
	check(t, s.Verify(id, nil))
	for i := 1; i < len(entries); i += 499 {
		got, err := readToEnd(s, id, entries[i].First-1, 1)
		if _, unused := s.Entry(id, entries[i].First-1); err != nil || !sameMessages(got, entries[i:]) || unused == nil {
			t.Fatalf("reading from the gap before %d returned other messages, or failed: %v", entries[i].First, err)
		}
	}
	raw := make([]byte, id.Size)
	check(t, s.ReadRaw(id, raw, 0))
	damagedAt := func(offset int) []ReadFunc {
		damaged := slices.Clone(raw)
		damaged[offset]++
		return []ReadFunc{func(p []byte, offset int64) error { copy(p, damaged[offset:]); return nil }}
	}
	if _, complete, err := openStore(t, memfs.New(2), Config{}).Combine(testGroup, &segment, damagedAt(len(raw)-1)); !complete || err != nil {
		t.Errorf("the index was not rebuilt: %v", err)
	}
	other := openStore(t, memfs.New(3), Config{})
	intact, _, err := other.Combine(testGroup, &segment, damagedAt(headerBytes))
	check(t, err)
	kept, err := other.Extract(id, intact, 1)
	check(t, err)
	from := slices.IndexFunc(entries, func(c queue.StreamChunk) bool { return c.First == kept[0].First })
	if got, err := readToEnd(other, IDOf(testGroup, &kept[0]), kept[0].First, 1); from <= 0 || err != nil || !sameMessages(got, entries[from:]) {
		t.Errorf("the salvaged file starts at %d, and has other messages or is unreadable: %v", kept[0].First, err)
	}
}
