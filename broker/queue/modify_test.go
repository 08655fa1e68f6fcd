package queue

import (
	"bytes"
	"errors"
	"reflect"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/warrenmq/warren/broker/level"
)

func annotations(pairs ...string) (a Annotations) {
	for i := 0; i < len(pairs); i += 2 {
		a = a.Append([]byte(pairs[i]), []byte(pairs[i+1]))
	}
	return a
}

func (s *script) modify(id ID) Modify {
	c := Modify{Queue: id, Seq: s.number(id, "seq"), NotBefore: rapid.Int64Range(0, 2).Draw(s.t, "not before"), Uncounted: rapid.Bool().Draw(s.t, "uncounted")}
	if value := rapid.StringN(0, 2, 8).Draw(s.t, "annotation"); value != "" {
		c.Annotations = annotations("x-a", value)
	}
	return c
}

func (q *modelQueue) modify(c Modify) uint64 {
	msg, live := q.live[c.Seq]
	if !live {
		return 0
	}
	if msg.modified.NotBefore = c.NotBefore; c.Annotations != nil {
		msg.modified.Annotations = c.Annotations
	}
	if c.Uncounted && !q.settings.Quorum {
		msg.modified.Uncounted++
	}
	q.live[c.Seq] = msg
	return 1
}

// modification returns the value expected in the message's Item.
func (msg modelMessage) modification() *Modification {
	if reflect.ValueOf(msg.modified).IsZero() {
		return nil
	}
	return &msg.modified
}

// checkModifications verifies that nothing is kept for messages that have left the queue.
func (want *modelQueue) checkModifications(t rapid.TB, q *Queue) {
	t.Helper()
	n, size := 0, 0
	add := func(d *Modification) {
		if d != nil {
			n, size = n+1, size+len(d.Annotations)
		}
	}
	for _, msg := range want.live {
		add(msg.modification())
	}
	for _, letter := range want.dead {
		add(letter.Modification)
	}
	if got := q.modified; len(got.bySeq) != n || got.bytes != size || (n == 0 && got.bySeq != nil) {
		t.Fatalf("queue %d keeps %d modifications of %d bytes, want %d of %d", q.ID(), len(got.bySeq), got.bytes, n, size)
	}
}

func TestAnnotationsMergeAndReplace(t *testing.T) {
	merged := annotations("a", "1", "b", "2").Merge(annotations("c", "3", "a", "4", "c", ""))
	if want := annotations("a", "4", "b", "2", "c", ""); !bytes.Equal(merged, want) {
		t.Errorf("merged %q, want %q", merged, want)
	}
	stored := Extensions(nil).WithAnnotations(annotations("a", "1")).Append(ExtensionMQTT, []byte("kept"))
	before := bytes.Clone(stored)
	got := stored.WithAnnotations(merged)
	if kept, _ := got.Get(ExtensionMQTT); !bytes.Equal(got.Annotations(), merged) || string(kept) != "kept" || !bytes.Equal(stored, before) {
		t.Errorf("extensions %q became %q", stored, got)
	}
	for key := range merged[:len(merged)-1].All() {
		if string(key) == "c" {
			t.Error("a truncated pair was yielded")
		}
	}
}

func TestAnnotationsAreBounded(t *testing.T) {
	for _, c := range []Modify{{Queue: 1, Annotations: make([]byte, MaxAnnotationBytes+1)}, {Queue: 1, NotBefore: -1}} {
		if _, err := Decode(EncodeCommands(c)); !errors.Is(err, ErrMalformed) {
			t.Errorf("decoded %d bytes with the time %d: %v", len(c.Annotations), c.NotBefore, err)
		}
	}
	const fit = MaxQueueAnnotationBytes / MaxAnnotationBytes
	var b Builder
	for range fit + 1 {
		b.Add([]ID{1}, &Message{TTL: NoTTL})
	}
	s, largest := NewState(), make([]byte, MaxAnnotationBytes)
	s.Apply(decoded(t, 1, time.Unix(1, 0), b.Seal(Session{Incarnation: 1, Epoch: 1}, 1)))
	apply := func(c Command) uint64 {
		answers, _ := s.Apply(Entry{Commands: []Command{c}})
		return answers[0].Count
	}
	for seq := range uint64(fit) {
		apply(Modify{Queue: 1, Seq: seq + 1, Annotations: largest})
	}
	last := Modify{Queue: 1, Seq: fit + 1, Annotations: largest, NotBefore: 5}
	applied := apply(last)
	if it, _ := s.Queue(1).Lookup(last.Seq); applied != 0 || it.Modification.Annotations != nil || it.Modification.NotBefore != 5 || s.Level() != level.Third {
		t.Errorf("beyond the limit: count %d, time %d, level %d", applied, it.Modification.NotBefore, s.Level())
	}
	apply(Settle{Queue: 1, Kind: Ack, Ranges: []Range{{First: 1, Last: 1}}})
	if apply(last) != 1 {
		t.Error("an acknowledgement did not free its annotations")
	}
}
