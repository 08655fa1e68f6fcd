//go:build nextlevel

package queue

import (
	"bytes"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
)

// Support for the trial level does not change the stored data until that level is enabled.
func TestTrialLevelHasNoEffectUntilEnabled(t *testing.T) {
	var b Builder
	s, seq := NewState(), uint64(0)
	publish := func() {
		seq++
		b.Add([]ID{1}, &Message{Body: []byte("x"), TTL: NoTTL})
		s.Apply(decoded(t, seq, time.Unix(1, 0), b.Seal(Session{1, 1}, seq)))
	}
	publish()
	before := s.AppendSnapshot(nil)
	if s.Batches() != 0 || !bytes.Equal(before[:2], []byte{snapshotVersion, 1}) {
		t.Fatalf("%d batches counted at level 1, snapshot % x", s.Batches(), before)
	}
	hash := s.Hash()
	s.Apply(decoded(t, 100, time.Time{}, EncodeCommands(Level{level.Trial})))
	if s.Hash() == hash {
		t.Error("a raised level makes no other state")
	}
	publish()
	s = restored(t, s)
	publish()
	if s.Batches() != 2 || s.Level() != level.Trial {
		t.Errorf("%d batches at level %d, want 2 at the trial level", s.Batches(), s.Level())
	}
}
