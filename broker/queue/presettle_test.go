package queue

import (
	"bytes"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
)

func presettleBatch(seq uint64, messages int) []byte {
	var b Builder
	for range messages {
		b.Add([]ID{1, 2}, &Message{Body: []byte("m"), TTL: NoTTL})
	}
	return b.Seal(Session{9, 1}, seq)
}

func presettleSeeds() [][]byte {
	list := []Presettle{{1, Range{First: 3, Last: 100}, 7, 500}, {2, Range{First: 1, Last: 1}, 7, 0}}
	return [][]byte{
		EncodeCommands(Presettle{Queue: 1}),
		WithPresettle(presettleBatch(1, 2), list),
		WithPresettle(JoinPublish(EncodeCommands(Mark{Queue: 1, Seq: 7}), presettleBatch(1, 1)), list),
	}
}

func presettledState(t testing.TB) *State {
	s := NewState()
	s.Apply(decoded(t, 1, time.Unix(1, 0), WithPresettle(presettleBatch(1, 2), []Presettle{{1, Range{First: 1, Last: 9}, scriptTerm, 0}})))
	return s
}

// A full disk must refuse a presettled publish like a plain one, but no batch that has other commands.
func TestPresettledPublishIsStillAPublish(t *testing.T) {
	for i, batch := range presettleSeeds() {
		if err := Verify(batch); err != nil || IsPublish(batch) != (i == 1) {
			t.Errorf("batch %d: IsPublish is %v, error %v", i, IsPublish(batch), err)
		}
	}
	if WithPresettle(EncodeCommands(), nil) != nil || WithPresettle(restoreSeed(), nil) != nil {
		t.Error("a batch without a session was presettled")
	}
}

// Presettle changes nothing but the range and the mark, also for repeated batches, gaps and rejected messages.
func TestPresettleAgainstAModel(t *testing.T) {
	for seed := range uint64(50) {
		rng, s, without := rand.New(rand.NewPCG(seed, 0)), NewState(), NewState()
		var index uint64
		apply := func(batch, plain []byte) {
			index++
			s.Apply(decoded(t, index, time.Unix(1, 0), batch))
			without.Apply(decoded(t, index, time.Unix(1, 0), plain))
			s = restored(t, s)
		}
		both := func(cs ...Command) { apply(EncodeCommands(cs...), EncodeCommands(cs...)) }
		both(Level{level.Fifth}, Configure{1, Settings{Name: "q", MaxLength: Limit{true, 8}, Overflow: RejectPublish}})
		var want Range
		for range 100 {
			next := s.Queue(1).NextSeq()
			switch rng.IntN(6) {
			case 0:
				apply(EncodeCommands(Presettle{Queue: 1, Term: scriptTerm}), EncodeCommands())
				want = Range{}
			case 1, 2:
				both(Settle{1, Ack, []Range{{First: 1, Last: rng.Uint64N(next + 1)}}, UnknownBytes})
			default:
				within := Range{First: []uint64{next, max(want.First, 1)}[rng.IntN(2)], Last: next + rng.Uint64N(4)}
				batch := presettleBatch(max(1, s.LastSeq(Session{9, 1})+[]uint64{0, 1, 1, 1, 2}[rng.IntN(5)]), 1+rng.IntN(3))
				apply(WithPresettle(batch, []Presettle{{1, within, scriptTerm, 1 << 20}}), batch)
				if last := s.Queue(1).NextSeq() - 1; last >= next && last <= within.Last && (want == Range{} || want.First == within.First) {
					want = Range{First: within.First, Last: last}
				}
			}
			q := s.Queue(1)
			if q.live(want) == 0 {
				want = Range{}
			}
			if got, _ := s.Presettled(1); got != want || q.Mark() < want.Last || q.Messages() != without.Queue(1).Messages() {
				t.Fatalf("seed %d, entry %d: presettled %v, want %v; mark %d, %d messages", seed, index, got, want, q.Mark(), q.Messages())
			}
		}
		both(Forget{1})
		if !bytes.Equal(s.AppendSnapshot(nil), without.AppendSnapshot(nil)) {
			t.Fatalf("seed %d: the states differ after the queue was deleted", seed)
		}
	}
}

func applyInTerm(t *testing.T, s *State, term uint64, batch []byte) {
	e := decoded(t, s.applies+1, time.Unix(1, 0), batch)
	e.Term = term
	s.Apply(e)
}

func TestPresettleOfAnotherTermIsIgnored(t *testing.T) {
	s, within := NewState(), Range{First: 1, Last: 9}
	applyInTerm(t, s, 3, WithPresettle(presettleBatch(1, 1), []Presettle{{1, within, 3, 100}, {2, within, 2, 100}}))
	applyInTerm(t, s, 4, EncodeCommands(Presettle{Queue: 1, Term: 2}))
	applyInTerm(t, s, 4, WithPresettle(presettleBatch(2, 1), []Presettle{{1, within, 4, 100}}))
	if r, _ := s.Presettled(1); r != (Range{First: 1, Last: 1}) || restored(t, s).PresettledTerm(1) != 3 {
		t.Errorf("the range of term 3 is now %v of term %d", r, s.PresettledTerm(1))
	}
	if r, ok := s.Presettled(2); ok {
		t.Errorf("a stale command has presettled %v", r)
	}
	applyInTerm(t, s, 4, EncodeCommands(Presettle{Queue: 1, Term: 4}))
	if r, ok := s.Presettled(1); ok {
		t.Errorf("%v was not released", r)
	}
}

func TestPresettleIncludesEarlierMessagesOnlyWithinTheByteCredit(t *testing.T) {
	for credit, last := range map[uint64]uint64{6: 2, 7: 7} {
		s, list := NewState(), []Presettle{{1, Range{First: 1, Last: 9}, 3, credit}}
		applyInTerm(t, s, 3, WithPresettle(presettleBatch(1, 2), list))
		applyInTerm(t, s, 3, presettleBatch(2, 4))
		applyInTerm(t, s, 3, WithPresettle(presettleBatch(3, 1), list))
		if r, _ := s.Presettled(1); r.Last != last {
			t.Errorf("credit of %d bytes: presettled %v, want up to %d", credit, r, last)
		}
	}
}
