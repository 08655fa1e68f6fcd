package leader_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

// commit applies commands without the engine.
func (r *rig) commit(cs ...queue.Command) {
	r.log.Propose(queue.EncodeCommands(cs...), func(_ []queue.Result, err error) { must(r.t, err) })
	synctest.Wait()
}

// frozenRig has a frozen queue with one pending dead letter and three messages, which exceed its limit and its TTL.
func frozenRig(t *testing.T, standby func() bool) *rig {
	r := newRig(t, leader.Config{})
	r.publish("a", "b", "c", "d")
	r.end()
	settings := queue.Settings{VHost: "/", Name: "q1", DeadLetters: true, MessageTTL: limit(10), MaxLength: limit(1), Expires: limit(10)}
	r.commit(queue.Configure{Queue: q1, Settings: settings},
		queue.Settle{Queue: q1, Kind: queue.Reject, Ranges: []queue.Range{{First: 1, Last: 1}}, Bytes: 1},
		queue.Freeze{Epoch: 1, Frozen: true})
	r.start(leader.Config{Frozen: true, Term: 1, Standby: standby})
	return r
}

func TestFrozenEngineWritesNothingAndRefusesChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := frozenRig(t, nil)
		applies := func() (n uint64) { r.log.Locked(func(s *queue.State) { n = s.Applies() }); return n }
		before := applies()
		page, err := r.engine.Browse(t.Context(), q1, leader.Browse{Limit: 10})
		if c := r.counts(); err != nil || len(page.Messages) != 3 || c.Ready != 3 || c.DeadLetters != 1 {
			t.Errorf("browsed %d messages, %v, and counted %+v", len(page.Messages), err, c)
		}
		_, purge := r.engine.Purge(t.Context(), q1)
		_, seal := r.engine.Seal(t.Context(), q1, false, false)
		_, drop := r.engine.Operate(t.Context(), q1, leader.Operation{Numbers: []uint64{2}})
		for i, err := range []error{purge, seal, drop, r.engine.SealExpired(t.Context(), q1)} {
			if !errors.Is(err, leader.ErrFrozen) {
				t.Errorf("request %d returned %v", i, err)
			}
		}
		r.connect("edge", subscription(1, consumer(10)), leader.Get{Sub: 2, Queue: q1})
		time.Sleep(time.Hour)
		must(t, r.engine.Resign(t.Context()))
		if c := r.counts(); applies() != before || c.Consumers+int(c.Unacked) > 0 || len(r.router.take())+len(r.expired.list()) > 0 {
			t.Errorf("the engine was active: %d entries, %+v", applies()-before, c)
		}
	})
}

func TestFrozenEngineFollowsMirroredChangesAndForgetsQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := frozenRig(t, func() bool { return true })
		_, _, err := r.engine.Changed(t.Context())
		must(t, err)
		r.counts()
		r.commit(queue.Mirroring{Epoch: 1}, queue.Settle{Queue: q1, Kind: queue.Ack, Ranges: []queue.Range{{First: 2, Last: 2}}, Bytes: 1},
			queue.DeadLettered{Queue: q1, Ranges: []queue.Range{{First: 9, Last: 9}}})
		_, vhosts, err := r.engine.Changed(t.Context())
		if c := r.counts(); err != nil || vhosts["/"].Ready != 2 || c.Ready != 2 || c.DeadLetters != 1 {
			t.Errorf("statistics %+v, %v, counts %+v", vhosts, err, c)
		}
		must(t, r.engine.Forget(t.Context(), q1))
		if _, err := r.engine.Observe(t.Context(), q1); !errors.Is(err, leader.ErrNoQueue) {
			t.Errorf("the deleted queue returned %v", err)
		}
		r.log.Locked(func(s *queue.State) {
			if s.QueueCount() > 0 {
				t.Error("the deleted queue waits for its dead letter")
			}
		})
	})
}

func TestFencedEngineKeepsTheDeadLettersOfADeletedQueueUntilTheThaw(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := frozenRig(t, func() bool { return false })
		exists := func() (yes bool) { r.log.Locked(func(s *queue.State) { yes = s.Queue(q1) != nil }); return yes }
		must(t, r.engine.Forget(t.Context(), q1))
		if time.Sleep(time.Hour); !exists() {
			t.Fatal("the dead letter was discarded")
		}
		r.end()
		r.commit(queue.Freeze{Epoch: 2})
		r.start(leader.Config{Term: 1})
		must(t, r.engine.Forget(t.Context(), q1))
		if got := r.router.take(); len(got) == 0 || !strings.HasPrefix(got[0], "q1:a ") || exists() {
			t.Errorf("after the thaw, %q was forwarded; the queue remains: %v", got, exists())
		}
	})
}

func TestFrozenEngineEndsPreparedTransactions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, leader.Config{})
		r.publish("a", "b")
		r.end()
		id := func(n uint64) queue.TxID { return queue.TxID{Coordinator: r.session, Number: n} }
		for n := uint64(1); n <= 2; n++ {
			r.commit(queue.Tx{
				Step: queue.TxPrepare, ID: id(n), Peers: []queue.TxTarget{{Group: 2}},
				Settlements: []queue.TxSettlement{{Queue: q1, Outcome: queue.TxAck, Bytes: 1, Ranges: []queue.Range{{First: n, Last: n}}}},
			})
		}
		r.commit(queue.Freeze{Epoch: 1, Frozen: true})
		applies := func() (n uint64) { r.log.Locked(func(s *queue.State) { n = s.Applies() }); return n }
		before := applies()
		r.start(leader.Config{Frozen: true, Term: 1})
		abort := queue.Tx{Step: queue.TxAbort, ID: id(2), Refusal: queue.TxRefusal{Reason: queue.TxTimedOut}}
		for _, step := range []queue.Tx{{Step: queue.TxFinish, ID: id(1)}, abort} {
			_, err := r.engine.Transact(t.Context(), leader.TxRequest{Command: step})
			must(t, err)
		}
		time.Sleep(time.Minute)
		c := r.counts()
		if c.Ready != 1 || c.Unacked != 0 || r.engine.Totals().Unacked != 0 || r.engine.PreparedParts() != 0 || applies() != before+2 {
			t.Errorf("counts %+v, %+v, %d prepared parts, %d entries", c, r.engine.Totals(), r.engine.PreparedParts(), applies()-before)
		}
	})
}
