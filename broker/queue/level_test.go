package queue

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
)

func TestEnabledLevelNeverDecreases(t *testing.T) {
	s := NewState()
	if s.Level() != level.First {
		t.Fatalf("a new state is at level %d", s.Level())
	}
	for _, n := range []uint64{level.Known, level.First} { // the level never decreases
		answers, touched := s.Apply(decoded(t, 1, time.Time{}, EncodeCommands(Level{n})))
		if answers[0].Status != Applied || answers[0].Count != level.Known || len(touched) > 0 {
			t.Errorf("Level %d: %+v, touched %v", n, answers, touched)
		}
		if s.Level() != level.Known || restored(t, s).Level() != level.Known {
			t.Errorf("level %d, restored %d", s.Level(), restored(t, s).Level())
		}
	}
}

// Data from a newer version is rejected with an error that names the unsupported level.
func TestUnsupportedLevelIsRejected(t *testing.T) {
	refused := func(err error) {
		t.Helper()
		if !errors.Is(err, level.ErrUnknown) || errors.Is(err, ErrMalformed) ||
			!strings.Contains(err.Error(), "was written at level") || !strings.Contains(err.Error(), "supports only levels up to") {
			t.Errorf("refused with %v", err)
		}
	}
	_, err := Decode(EncodeCommands(Level{level.Known + 1}))
	refused(err)
	if !strings.Contains(err.Error(), "a log entry") {
		t.Error(err)
	}
	behind := append(EncodeCommands(Mark{1, 2, 3}, Level{level.Known + 1}), "and what nobody here can read"...)
	_, err = Decode(behind)
	refused(err)

	snapshot := seedState(t).AppendSnapshot(nil)
	newer := append([]byte{snapshotVersion, level.Known + 1}, snapshot[2:]...)
	_, err = RestoreState(newer)
	refused(err)
	if _, err = RestoreState(append([]byte{snapshotVersion, 0}, snapshot[2:]...)); !errors.Is(err, ErrMalformed) {
		t.Errorf("a snapshot of level 0: %v", err)
	}
}

// A copy-on-write snapshot is not affected by a later change of level.
func TestCopyOnWriteSnapshotKeepsItsLevel(t *testing.T) {
	s := seedState(t)
	want := s.AppendSnapshot(nil)
	f := s.StartSnapshot()
	s.Apply(Entry{Index: 9, Commands: []Command{Level{level.Known}, Purge{2, 1000, nil}}})
	for f.Encode(1) {
	}
	f.End()
	if got := bytes.Join(slicesOf(f), nil); !bytes.Equal(got, want) {
		t.Errorf("% x\nwant\n% x", got, want)
	}
}

func slicesOf(f *Snapshot) (parts [][]byte) {
	for p := range f.Parts {
		parts = append(parts, p)
	}
	return parts
}

func TestUpgradingToLevel2ChangesOnlyTheLevelByteOfASnapshot(t *testing.T) {
	s := seedState(t)
	before := s.AppendSnapshot(nil)
	s.raise(Level{level.Second})
	if after := s.AppendSnapshot(nil); after[1] != level.Second || !bytes.Equal(after[2:], before[2:]) {
		t.Errorf("snapshot at level 2:\n% x\nat level 1:\n% x", after, before)
	}
	var b Builder
	b.Add([]ID{1}, &Message{Body: []byte("x"), TTL: NoTTL})
	s.Apply(decoded(t, 100, time.Unix(1, 0), b.Seal(Session{9, 1}, 1)))
	if s.Batches() != 0 {
		t.Errorf("%d batches counted at level 2", s.Batches())
	}
}

func TestDeliveryCountSettingSurvivesTheLogAndASnapshot(t *testing.T) {
	s, want := NewState(), Settings{Quorum: true, Counting: CountReturns}
	s.Apply(decoded(t, 1, time.Time{}, EncodeCommands(Configure{1, want})))
	if got := restored(t, s).Queue(1).Settings(); got != want {
		t.Errorf("settings are %+v, want %+v", got, want)
	}
}
