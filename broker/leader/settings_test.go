package leader_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/transient"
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

func TestPendingDeadLettersPreventQueueDeletionWithTheIfEmptyFlag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		r.router.hold()
		r.configure(queue.Settings{MaxLength: limit(0), DeadLetters: true})
		r.publish("a")
		if _, err := r.engine.Seal(t.Context(), q1, false, true); !errors.Is(err, leader.ErrNotEmpty) {
			t.Errorf("with a pending dead letter: %v, want ErrNotEmpty", err)
		}
		time.AfterFunc(100*time.Millisecond, func() { r.router.answer(nil) })
		if _, err := r.engine.Seal(t.Context(), q1, false, true); err != nil {
			t.Errorf("with a dead letter that arrives: %v", err)
		}
	})
}

func TestMessagesPastTheirTTLAreHeldUntilQueueSettingsAreVerified(t *testing.T) {
	for name, base := range map[string]queue.Settings{"plain": {}, "priorities": {MaxPriority: 3}, "groups": {GroupKey: "header:key"}} {
		for _, removed := range []bool{true, false} {
			synctest.Test(t, func(t *testing.T) {
				verified, old := make(chan struct{}), base
				old.MessageTTL = limit(1000)
				r := newRig(t, leader.Config{SettingsVerified: verified})
				r.configure(old)
				r.publish("1")
				time.Sleep(time.Minute)
				r.publish("2")
				at, o := r.connect("a", subscription(1, consumer(10)))
				want(t, name+", within the TTL", o.take(), "1:subscribed <nil>", "1:2")
				time.Sleep(time.Minute)
				request(t, at, settle(1, 1, leader.Requeue, 2, 2))
				want(t, name+", requeued after the TTL", o.take(), "settled 1")
				kept := 0
				if removed {
					r.configure(base)
					kept = 2
				}
				close(verified)
				if got := o.take(); len(got) != kept || r.messages() != uint64(kept) {
					t.Errorf("%s, TTL removed %t: delivered %q of %d messages, want %d", name, removed, got, r.messages(), kept)
				}
			})
		}
	}
}

func TestANewLeaderUsesTheCurrentDeadLetterExchange(t *testing.T) {
	for name, old := range map[string]queue.Settings{
		"added":   {},
		"changed": {DeadLetters: true, DeadLetterExchange: "old", MaxLength: limit(0), Overflow: queue.RejectPublishDLX},
	} {
		synctest.Test(t, func(t *testing.T) {
			verified := make(chan struct{})
			r := newRig(t, leader.Config{SettingsVerified: verified})
			r.configure(old)
			r.send(withTTL("1", time.Second), withTTL("2", time.Second))
			time.Sleep(time.Minute)
			want(t, name+", before the verification", r.router.take())
			r.configure(queue.Settings{DeadLetters: true, DeadLetterExchange: "new"})
			close(verified)
			if got := r.router.take(); len(got) != 2 {
				t.Errorf("%s: dead-lettered %q, want 2 messages", name, got)
			}
		})
	}
}

// heldLog buffers proposals and later applies them together.
type heldLog struct {
	*transient.Log
	holding  atomic.Bool
	commands []queue.Command
	answer   []func([]queue.Result, error)
}

func (l *heldLog) Propose(batch []byte, done func([]queue.Result, error)) {
	commands, err := queue.Decode(batch)
	if err != nil || !l.holding.Load() {
		l.Log.Propose(batch, done)
		return
	}
	first := len(l.commands)
	l.commands = append(l.commands, commands...)
	l.answer = append(l.answer, func(all []queue.Result, err error) { done(all[first:first+len(commands)], err) })
}

func (l *heldLog) release() {
	synctest.Wait()
	l.holding.Store(false)
	l.Log.Propose(queue.EncodeCommands(l.commands...), func(all []queue.Result, err error) {
		for _, answer := range l.answer {
			answer(all, err)
		}
	})
}

// The old settings would dead-letter the message, and the new ones would keep it. A mix of the two during the change must not drop it.
func TestRemovingTTLAndDeadLetterExchangeTogetherLosesNoMessages(t *testing.T) {
	for name, expiresFirst := range map[string]bool{"expiry before the change": true, "expiry during the change": false} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, leader.Config{})
			r.end()
			log := new(heldLog)
			r.start(leader.Config{Log: log})
			r.configure(queue.Settings{MessageTTL: limit(1000), DeadLetters: true, DeadLetterExchange: "dlx"})
			r.publish("a")
			synctest.Wait()
			log.holding.Store(true)
			if expiresFirst {
				time.Sleep(2 * time.Second)
			}
			changed := make(chan error, 1)
			go func() { changed <- r.engine.Configure(t.Context(), q1, queue.Settings{VHost: "/", Name: "q1"}) }()
			time.Sleep(2 * time.Second)
			log.release()
			must(t, <-changed)
			synctest.Wait()
			if sent := r.router.take(); len(sent)+int(r.messages()) != 1 {
				t.Errorf("%s: dead-lettered %q and kept %d", name, sent, r.messages())
			}
			if expiresFirst && r.router.exchange != "dlx" {
				t.Errorf("%s: dead-lettered to the exchange %q", name, r.router.exchange)
			}
		})
	}
}
