package leader_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
)

// contact stands in for a node's contact with the meta group.
type contact struct {
	mu     sync.Mutex
	lost   chan struct{}
	checks int
}

func (c *contact) check() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.checks++
	return c.lost
}

func (c *contact) lose() {
	synctest.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lost = make(chan struct{})
}

func (c *contact) regain() {
	c.mu.Lock()
	defer c.mu.Unlock()
	close(c.lost)
	c.lost = nil
}

func queueWithContact(t *testing.T, s queue.Settings) (*rig, *contact) {
	c := new(contact)
	r := newRig(t, leader.Config{CheckSettings: c.check})
	r.configure(s)
	return r, c
}

func TestLeaderWithoutContactRemovesNothingAndCatchesUpLater(t *testing.T) {
	stream := func(s queue.Settings) queue.Settings { s.Stream, s.SegmentBytes = true, limit(1); return s }
	for name, old := range map[string]queue.Settings{
		"TTL":               {MessageTTL: limit(1000)},
		"length":            {MaxLength: limit(1)},
		"bytes":             {MaxLengthBytes: limit(1)},
		"retention by age":  stream(queue.Settings{MaxAge: limit(1000)}),
		"retention by size": stream(queue.Settings{MaxLengthBytes: limit(1)}),
	} {
		for _, removed := range []bool{true, false} {
			synctest.Test(t, func(t *testing.T) {
				r, c := queueWithContact(t, old)
				c.lose()
				for _, body := range []string{"1", "2", "3"} {
					r.publish(body)
				}
				time.Sleep(time.Minute)
				if got := r.messages(); got != 3 {
					t.Errorf("%s: %d of 3 messages are left without contact", name, got)
				}
				if removed {
					r.configure(queue.Settings{Stream: old.Stream})
				}
				c.regain()
				if got := r.messages(); (removed && got != 3) || (!removed && got > 1) {
					t.Errorf("%s, removed %t: %d messages are left with contact", name, removed, got)
				}
			})
		}
	}
}

func TestQueueDoesNotExpireWithoutContact(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, c := queueWithContact(t, queue.Settings{Expires: limit(1000)})
		c.lose()
		time.Sleep(time.Minute)
		if err := r.engine.SealExpired(t.Context(), q1); !errors.Is(err, leader.ErrInUse) || len(r.expired.list()) != 0 {
			t.Errorf("without contact: sealed with %v, reported %v", err, r.expired.list())
		}
		c.regain()
		if got := r.expired.list(); len(got) != 1 {
			t.Errorf("with contact: reported %v", got)
		}
	})
}

func TestLeaderWithoutContactDeliversOnlyMessagesWithinTheirTTL(t *testing.T) {
	for name, s := range map[string]queue.Settings{"plain": {}, "priorities": {MaxPriority: 3}, "groups": {GroupKey: "header:key"}} {
		synctest.Test(t, func(t *testing.T) {
			r, c := queueWithContact(t, s)
			c.lose()
			r.send(withTTL("late", time.Second))
			time.Sleep(time.Minute)
			r.publish("fresh")
			_, o := r.connect("a", subscription(1, consumer(10)))
			want(t, name+", without contact", o.take(), "1:subscribed <nil>", "1:fresh")
			s.DeadLetters = true
			r.configure(s)
			c.regain()
			want(t, name+", with contact", o.take())
			want(t, name+", dead-lettered", r.router.take(), "q1:late expired")
		})
	}
}

// The expiry scan passes a message that a consumer holds, and does not return to it by itself.
func TestMessageRequeuedPastItsTTLExpiresAfterAVerification(t *testing.T) {
	for name, test := range map[string]struct {
		settings queue.Settings
		own      time.Duration
	}{
		"queue TTL":   {queue.Settings{MessageTTL: limit(1000)}, time.Hour},
		"message TTL": {queue.Settings{}, time.Second},
		"priorities":  {queue.Settings{MaxPriority: 3}, time.Second},
		"groups":      {queue.Settings{GroupKey: "header:key"}, time.Second},
	} {
		for _, removed := range []bool{false, true} {
			subtest(t, name, func(t *testing.T) {
				test.settings.DeadLetters = true
				r, c := queueWithContact(t, test.settings)
				r.send(withTTL("late", test.own))
				at, o := r.connect("a", subscription(1, consumer(1)))
				want(t, "delivered", o.take(), "1:subscribed <nil>", "1:late")
				time.Sleep(time.Minute)
				c.lose()
				request(t, at, leader.Release{Sub: 1})
				time.Sleep(time.Minute)
				want(t, "without contact", r.router.take())
				if removed {
					r.configure(queue.Settings{DeadLetters: true})
				}
				c.regain()
				if removed && test.settings.MessageTTL.Set {
					r.wantMessages(1)
					return
				}
				want(t, "with contact", r.router.take(), "q1:late expired")
				r.wantMessages(0)
			})
		}
	}
}

// An idle node holds no lease, so the first removal usually waits for one round trip. Clients must not notice.
func TestBriefVerificationIsInvisibleToClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, c := queueWithContact(t, queue.Settings{MaxLength: limit(1)})
		c.lose()
		r.publish("1", "2", "3")
		time.AfterFunc(10*time.Millisecond, c.regain)
		if got := r.counts().Ready; got != 1 {
			t.Errorf("%d messages are ready, want 1", got)
		}
		c.lose()
		r.publish("4", "5")
		synctest.Wait()
		_, o := r.connect("a", subscription(1, consumer(10)))
		want(t, "during the verification", o.take(), "1:subscribed <nil>")
		c.regain()
		want(t, "after it", o.take(), "1:5")
	})
}

func TestExpiredMessagesDoNotCountTowardTheLimitAfterAVerification(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, c := queueWithContact(t, queue.Settings{MaxLength: limit(1), DeadLetters: true})
		r.publish("live")
		c.lose()
		r.send(withTTL("brief", 0))
		synctest.Wait()
		r.send(withTTL("during the wait", 0))
		synctest.Wait()
		c.regain()
		want(t, "dead-lettered", r.router.take(), "q1:brief expired", "q1:during the wait expired")
		r.wantMessages(1)
	})
}

func TestNewMessageDoesNotExpireWhileAClientWaitsForAVerification(t *testing.T) {
	for name, test := range map[string]struct {
		singleActive   bool
		before, during []leader.Request
	}{
		"consumer": {during: []leader.Request{subscription(1, consumer(10))}},
		"get":      {during: []leader.Request{leader.Get{Sub: 1, Queue: q1}}},
		"standby consumer": {
			singleActive: true,
			before:       []leader.Request{subscription(2, consumer(0)), subscription(1, consumer(10))},
			during:       []leader.Request{leader.Cancel{Sub: 2}},
		},
	} {
		subtest(t, name, func(t *testing.T) {
			r, c := queueWithContact(t, queue.Settings{MaxLength: limit(1), SingleActive: test.singleActive})
			at, o := r.connect("a", test.before...)
			c.lose()
			r.publish("1", "2")
			synctest.Wait()
			r.send(withTTL("brief", 100*time.Millisecond))
			synctest.Wait()
			request(t, at, test.during...)
			time.Sleep(200 * time.Millisecond)
			c.regain()
			if got := o.take(); !strings.Contains(strings.Join(got, " "), "brief") {
				t.Errorf("the client got %q", got)
			}
		})
	}
}

func TestPurgeForgetsTheMessagesThatWaitForAVerification(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, log := new(contact), new(heldLog)
		r := newRig(t, leader.Config{})
		r.end()
		r.start(leader.Config{CheckSettings: c.check, Log: log})
		c.lose()
		r.send(withTTL("late", time.Second))
		time.Sleep(time.Minute)
		log.holding.Store(true)
		go func() {
			if _, err := r.engine.Purge(t.Context(), q1); err != nil {
				t.Error(err)
			}
		}()
		synctest.Wait()
		_, err := r.engine.StatsOf(t.Context(), []queue.ID{q1}) // sets the overdue message aside
		must(t, err)
		log.release()
		r.publish("fresh")
		if got := r.counts().Ready; got != 1 {
			t.Errorf("%d messages are ready, want 1", got)
		}
	})
}

// A new leader does not know yet which messages are ready, so it must not set any aside.
func TestStatisticsDuringATakeoverLeaveDeliveriesWithTheirConsumers(t *testing.T) {
	for name, s := range map[string]queue.Settings{
		"past the TTL": {MessageTTL: limit(10_000), DeadLetters: true},
		"retried":      {Quorum: true, Retry: queue.RetryAll, RetryMin: limit(1000), RetryMax: limit(1000), MaxLength: limit(10)},
	} {
		subtest(t, name, func(t *testing.T) {
			r := newQueue(t, s)
			r.publish("1")
			at, o := r.connect("a", subscription(1, consumer(2)))
			want(t, "delivered", o.take(), "1:subscribed <nil>", "1:1")
			request(t, at, settle(1, 1, leader.Fail, 1, 1))
			time.Sleep(time.Minute)
			if got := o.take(); !slices.Contains(got, "1:1*") {
				t.Fatalf("the message was not delivered again: %q", got)
			}
			r.end()
			verified := make(chan struct{})
			r.start(leader.Config{
				SettingsVerified: verified,
				Edges:            func() []leader.EdgeID { return []leader.EdgeID{{Node: "a", Epoch: 1}} },
				Announce:         func(context.Context, leader.EdgeID) (bool, error) { return true, nil },
			})
			_, err := r.engine.StatsOf(t.Context(), []queue.ID{q1})
			must(t, err)
			held := []leader.Span{{First: 1, Last: 1, Returned: 1}}
			at, _ = r.attach("a")
			request(t, at, leader.Resume{Sub: 1, Queue: q1, Consumer: consumer(0), Held: held}, leader.Resumed{},
				leader.Settle{Sub: 1, Queue: q1, Number: 2, Answer: leader.Ack, Spans: held})
			r.wantMessages(0)
			close(verified)
			want(t, "dead-lettered", r.router.take())
		})
	}
}

func TestMessagesKeepTheirOrderIfTheTTLTurnsOutToBeRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, c := queueWithContact(t, queue.Settings{MessageTTL: limit(1000)})
		r.publish("1")
		c.lose()
		time.Sleep(1100 * time.Millisecond)
		r.publish("2")
		_, o := r.connect("a", subscription(1, consumer(10)))
		r.configure(queue.Settings{})
		c.regain()
		want(t, "deliveries", o.take(), "1:subscribed <nil>", "1:1", "1:2")
	})
}

func TestSettingsAreCheckedOnlyWhenARemovalIsDue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, c := queueWithContact(t, queue.Settings{MessageTTL: limit(60_000), MaxLength: limit(5), DeliveryLimit: limit(5)})
		r.publish("1", "2")
		at, o := r.connect("a", subscription(1, consumer(10)))
		o.take()
		request(t, at, settle(1, 1, leader.Ack, 1, 1), settle(1, 2, leader.Fail, 2, 2))
		r.wantMessages(1)
		if c.checks != 0 {
			t.Errorf("%d checks", c.checks)
		}
	})
}

func TestOutcomesThatRemoveAMessageWaitForContact(t *testing.T) {
	for name, test := range map[string]struct {
		old, current queue.Settings
		answer       leader.Outcome
		kept         uint64
		deadLettered int
	}{
		"dead-letter exchange added": {current: queue.Settings{DeadLetters: true}, answer: leader.Reject, deadLettered: 1},
		"no dead-letter exchange":    {answer: leader.Reject},
		"delivery limit removed":     {old: queue.Settings{DeliveryLimit: limit(0)}, answer: leader.Fail, kept: 1},
		"delivery limit stays":       {old: queue.Settings{DeliveryLimit: limit(0)}, current: queue.Settings{DeliveryLimit: limit(0)}, answer: leader.Fail},
	} {
		subtest(t, name, func(t *testing.T) {
			r, c := queueWithContact(t, test.old)
			r.publish("1", "2")
			at, o := r.connect("a", subscription(1, consumer(2)))
			o.take()
			c.lose()
			request(t, at, settle(1, 1, test.answer, 1, 1), settle(1, 2, leader.Ack, 2, 2))
			r.wantMessages(1)
			for _, event := range o.take() {
				if event != "settled 0" {
					t.Errorf("before the outcome is committed: %s", event)
				}
			}
			r.configure(test.current)
			c.regain()
			want(t, "with contact", o.take(), "settled 2")
			if got := r.router.take(); len(got) != test.deadLettered || r.messages() != test.kept {
				t.Errorf("dead-lettered %q and kept %d", got, r.messages())
			}
		})
	}
}

func TestPostponedOutcomeStopsDelayingItsEdgeAndIsCountedIfDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, dropped := new(contact), new(atomic.Uint64)
		r := newRig(t, leader.Config{CheckSettings: c.check, DroppedOutcomes: dropped, Term: 1})
		r.publish("1")
		at, o := r.connect("a", subscription(1, consumer(1)))
		o.take()
		c.lose()
		request(t, at, settle(1, 1, leader.Reject, 1, 1))
		o.take()
		time.Sleep(4 * time.Second)
		want(t, "after the wait", o.take(), "settled 1")
		r.end()
		if r.messages() != 1 || dropped.Load() != 1 {
			t.Errorf("%d messages are left, and %d outcomes were dropped", r.messages(), dropped.Load())
		}
	})
}

func TestTransactionThatRejectsAMessageWaitsForContact(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, c := queueWithContact(t, queue.Settings{})
		r.publish("1")
		_, o := r.connect("a", subscription(1, consumer(1)))
		o.take()
		c.lose()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := r.engine.Transact(ctx, leader.TxRequest{From: leader.EdgeID{Node: "a", Epoch: 1}, Command: queue.Tx{
			Step: queue.TxCommit, Settlements: []queue.TxSettlement{{Queue: q1, Outcome: queue.TxReject, Ranges: []queue.Range{{First: 1, Last: 1}}}},
		}})
		if !errors.Is(err, leader.ErrUnavailable) || r.messages() != 1 {
			t.Errorf("without contact: %v, and %d messages are left", err, r.messages())
		}
	})
}

func TestDeadLettersWaitForTheCurrentDeadLetterExchange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, c := queueWithContact(t, queue.Settings{DeadLetters: true, DeadLetterExchange: "old"})
		r.publish("1")
		at, o := r.connect("a", subscription(1, consumer(1)))
		o.take()
		c.lose()
		request(t, at, settle(1, 1, leader.Reject, 1, 1))
		want(t, "the rejection", o.take(), "settled 1")
		r.configure(queue.Settings{DeadLetters: true, DeadLetterExchange: "new"})
		c.regain()
		if got := r.router.take(); len(got) != 1 || r.router.exchange != "new" {
			t.Errorf("dead-lettered %q to %q", got, r.router.exchange)
		}
	})
}

// A publish can create a queue before its settings arrive.
func TestRejectionWaitsForTheFirstSettingsOfItsQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const q2 queue.ID = 2
		r, _ := queueWithContact(t, queue.Settings{})
		r.sendTo(q2, plain("1"))
		at, o := r.connect("a", leader.Subscribe{Sub: 1, Queue: q2, Consumer: consumer(1)})
		want(t, "deliveries", o.take(), "1:subscribed <nil>", "1:1")
		request(t, at, settle(1, 1, leader.Reject, 1, 1))
		time.Sleep(time.Second)
		must(t, r.engine.Configure(t.Context(), q2, queue.Settings{VHost: "/", Name: "q2", DeadLetters: true}))
		want(t, "dead-lettered", r.router.take(), "q2:1 rejected")
	})
}

func TestOutcomeThatFollowsAnAbortedTransactionWaitsForContact(t *testing.T) {
	for name, test := range map[string]struct {
		old, current queue.Settings
		answer       leader.Outcome
		kept         uint64
		deadLettered int
	}{
		"dead-letter exchange added": {current: queue.Settings{DeadLetters: true}, answer: leader.Reject, deadLettered: 1},
		"no dead-letter exchange":    {answer: leader.Reject},
		"delivery limit removed":     {old: queue.Settings{DeliveryLimit: limit(0)}, answer: leader.Fail, kept: 1},
	} {
		subtest(t, name, func(t *testing.T) {
			r, c := queueWithContact(t, test.old)
			r.publish("1")
			at, o := r.connect("a", subscription(1, consumer(1)))
			o.take()
			transact := func(step queue.Tx) queue.TxStatus {
				step.ID = queue.TxID{Coordinator: r.session, Number: 1}
				result, err := r.engine.Transact(t.Context(), leader.TxRequest{From: leader.EdgeID{Node: "a", Epoch: 1}, Command: step})
				must(t, err)
				return result.Status
			}
			ack := []queue.TxSettlement{{Queue: q1, Outcome: queue.TxAck, Ranges: []queue.Range{{First: 1, Last: 1}}}}
			if got := transact(queue.Tx{Step: queue.TxPrepare, Peers: []queue.TxTarget{{Group: 2}}, Settlements: ack}); got != queue.TxPrepared {
				t.Fatalf("prepare: %v", got)
			}
			request(t, at, settle(1, 1, test.answer, 1, 1))
			c.lose()
			transact(queue.Tx{Step: queue.TxAbort, Refusal: queue.TxRefusal{Reason: queue.TxTimedOut}})
			r.wantMessages(1)
			r.configure(test.current)
			c.regain()
			if got := r.router.take(); len(got) != test.deadLettered || r.messages() != test.kept {
				t.Errorf("dead-lettered %q and kept %d", got, r.messages())
			}
		})
	}
}

func TestDeletedQueueDeadLettersItsPostponedOutcomes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, c := queueWithContact(t, queue.Settings{DeadLetters: true, DeliveryLimit: limit(0)})
		r.publish("1")
		at, o := r.connect("a", subscription(1, consumer(1)))
		o.take()
		c.lose()
		request(t, at, settle(1, 1, leader.Fail, 1, 1))
		must(t, r.engine.Forget(t.Context(), q1))
		time.Sleep(time.Second)
		c.regain()
		want(t, "dead-lettered", r.router.take(), "q1:1 delivery_limit")
		r.log.Locked(func(s *queue.State) {
			if s.Queue(q1) != nil {
				t.Error("the queue was not removed afterward")
			}
		})
	})
}
