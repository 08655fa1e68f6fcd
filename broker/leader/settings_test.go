package leader_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

func TestANewLeaderDiscardsNothingUntilItsSettingsAreVerified(t *testing.T) {
	for name, c := range map[string]struct {
		old, current queue.Settings
		want         uint64
	}{
		"the limit was removed": {old: queue.Settings{MaxLength: limit(1)}, want: 3},
		"the TTL was removed":   {old: queue.Settings{MessageTTL: limit(10)}, want: 3},
		"the limit stays":       {queue.Settings{MaxLength: limit(1)}, queue.Settings{MaxLength: limit(1)}, 1},
		"the TTL stays":         {queue.Settings{MessageTTL: limit(10)}, queue.Settings{MessageTTL: limit(10)}, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			verified := make(chan struct{})
			r := newRig(t, leader.Config{SettingsVerified: verified})
			r.configure(c.old)
			r.publish("a", "b", "c")
			time.Sleep(time.Second)
			r.configure(c.current)
			close(verified)
			synctest.Wait()
			if got := r.messages(); got != c.want {
				t.Errorf("%s: the queue has %d messages, want %d", name, got, c.want)
			}
		})
	}
}

func TestIfEmptyWaitsForDeadLettersAndThenRefuses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		r.letters.hold()
		r.configure(queue.Settings{MaxLength: limit(0), DeadLetters: true})
		r.publish("a")
		if _, err := r.engine.Seal(t.Context(), q1, false, true); !errors.Is(err, leader.ErrNotEmpty) {
			t.Errorf("with a pending dead letter: %v, want ErrNotEmpty", err)
		}
		time.AfterFunc(100*time.Millisecond, func() { r.letters.answer(nil) })
		if _, err := r.engine.Seal(t.Context(), q1, false, true); err != nil {
			t.Errorf("with a dead letter that arrives: %v", err)
		}
	})
}
