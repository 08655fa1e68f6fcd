package queue

import (
	"bytes"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
)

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
