package queue

import (
	"slices"
	"testing"
	"time"
)

// A resent batch gets its original response, including the sealed queues, even after a restart.
func TestResentBatchGetsTheSameResponse(t *testing.T) {
	var b Builder
	for range 3 {
		b.Add([]ID{1}, &Message{TTL: NoTTL})
	}
	b.Add([]ID{2}, &Message{TTL: NoTTL})
	session := Session{Incarnation: 1, Epoch: 1}
	publish, err := Decode(b.Seal(session, 1))
	if err != nil {
		t.Fatal(err)
	}
	s := NewState()
	s.Apply(Entry{Index: 1, AppendedAt: time.Now(), Commands: []Command{Configure{Queue: 1}, Configure{Queue: 2}, Seal{Queue: 1}}})
	first, _ := s.Apply(Entry{Index: 2, AppendedAt: time.Now(), Commands: publish})
	want := []ID{1}
	if first[0].Status != Applied || first[0].Refused != nil || !slices.Equal(first[0].Sealed, want) {
		t.Fatalf("first: %+v", first[0])
	}
	if s, err = RestoreState(s.AppendSnapshot(nil)); err != nil {
		t.Fatal(err)
	}
	s.Apply(Entry{Index: 3, AppendedAt: time.Now(), Commands: []Command{Unseal{Queue: 1}}})
	again, _ := s.Apply(Entry{Index: 4, AppendedAt: time.Now(), Commands: publish})
	if again[0].Status != Repeated || !slices.Equal(again[0].Sealed, want) {
		t.Fatalf("again: %+v", again[0])
	}
	if n := s.Queue(1).Messages(); n != 0 {
		t.Fatalf("%d messages in the queue that was sealed", n)
	}
}

// A batch rejected for lack of log space still uses up its sequence number. It stores nothing, even if it is resent.
func TestRejectedBatchStoresNoMessagesEvenIfItIsResent(t *testing.T) {
	var b Builder
	for i := range 4 {
		b.Add([]ID{ID(i%2 + 1)}, &Message{TTL: NoTTL})
	}
	commands, err := Decode(b.Seal(Session{Incarnation: 1, Epoch: 1}, 1))
	if err != nil {
		t.Fatal(err)
	}
	publish := commands[0].(Publish)
	publish.Refuse = true
	s := NewState()
	for _, want := range []Status{Applied, Repeated} {
		got, _ := s.Apply(Entry{Index: 1, AppendedAt: time.Now(), Commands: []Command{publish}})
		if got[0].Status != want || got[0].Seq != 1 || !slices.Equal(got[0].Refused, []uint32{0, 1, 2, 3}) || s.Queue(1) != nil {
			t.Fatalf("%+v", got[0])
		}
		publish.Refuse = false
	}
}

// Only the leader that raised the delivery mark can lower it, and only in the same term.
func TestHighWaterMarkIsNotLoweredByACommandFromAnotherTerm(t *testing.T) {
	s := NewState()
	s.Apply(Entry{Index: 1, Commands: []Command{Configure{Queue: 1}}})
	for i, step := range []struct {
		term uint64
		mark Mark
		want uint64
	}{
		{3, Mark{Queue: 1, Seq: 4096}, 4096},
		{3, Mark{Queue: 1, Seq: 100}, 4096},
		{4, Mark{Queue: 1, Seq: 100, Term: 3}, 4096}, // ignored: another leader may have delivered since term 3
		{4, Mark{Queue: 1, Seq: 100, Term: 5}, 4096},
		{4, Mark{Queue: 1, Seq: 100, Term: 4}, 100},
		{4, Mark{Queue: 1, Seq: 200, Term: 4}, 100},
		{4, Mark{Queue: 1, Seq: 300}, 300}, // the leader resumes delivering
		{0, Mark{Queue: 1, Seq: 400}, 400},
	} {
		s.Apply(Entry{Index: uint64(i) + 2, Term: step.term, Commands: []Command{step.mark}})
		if got := s.Queue(1).Mark(); got != step.want {
			t.Errorf("step %d: %+v in term %d: %d, want %d", i, step.mark, step.term, got, step.want)
		}
	}
}

// FuzzCountMessages checks that counting stays within the batch and agrees with the decoder.
func FuzzCountMessages(f *testing.F) {
	var b Builder
	for range 3 {
		b.Add([]ID{1}, &Message{Body: []byte("body")})
	}
	batch := b.SealCarried()
	f.Add(batch)
	f.Add(batch[:len(batch)-1])
	f.Add(CompactBatch(batch, []uint32{1}))
	f.Add(EncodeMixed(batch, Configure{Queue: 1}))
	f.Fuzz(func(t *testing.T, batch []byte) {
		got, err := CountMessages(int64(len(batch)), func(b []byte, offset int64) error {
			copy(b, batch[offset:int(offset)+len(b):len(batch)])
			return nil
		})
		if p, invalid := openPublish(batch); invalid == nil && (err != nil || got != p.count()) {
			t.Errorf("counted %d messages (error %v), want %d", got, err, p.count())
		}
	})
}
