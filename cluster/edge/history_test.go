package edge

import (
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/transient"
	"github.com/warrenmq/warren/internal/inflight"
	"github.com/warrenmq/warren/internal/revert"
)

// historyRig is a streamRig whose group can continue with another history.
type historyRig struct {
	*streamRig
	settings queue.Settings
	reverts  *revert.Record
}

func newHistoryRig(t *testing.T, stream bool) *historyRig {
	r := &historyRig{newStreamRig(t), queue.Settings{Name: "s", Stream: stream}, revert.NewRecord(slog.New(slog.DiscardHandler))}
	r.replaceHistory("old 1", "old 2")
	r.changeLeader(0)
	return r
}

// replaceHistory stops the leader, and gives the group a log in which an earlier leader may have delivered the given messages.
func (r *historyRig) replaceHistory(bodies ...string) {
	r.stop()
	time.Sleep(time.Second)
	r.log = transient.NewLog(1<<30, func(touched []queue.ID) {
		if e, _, ok := r.l.Engine(1); ok {
			e.Applied(touched)
		}
	})
	r.leaders.Log, r.own.Log = r.log, r.log
	commit := func(batch []byte) { r.log.Propose(batch, func(_ []queue.Result, err error) { must(r.t, err) }) }
	commit(queue.EncodeCommands(queue.Level{Level: level.Seventh}, queue.Configure{Queue: rigQueue, Settings: r.settings}))
	var b queue.Builder
	for _, body := range bodies {
		b.Add([]queue.ID{rigQueue}, &queue.Message{Body: []byte(body), Properties: []byte{0, 0}, TTL: queue.NoTTL})
	}
	commit(b.Seal(queue.Session{Incarnation: 1, Epoch: 1}, 1))
	commit(queue.EncodeCommands(queue.Mark{Queue: rigQueue, Seq: 100}))
}

func (r *historyRig) changeLeader(firstTerm uint64) {
	r.stop()
	r.stop = r.l.lead(r.log, leader.Config{Term: firstTerm + 1, FirstTerm: firstTerm, Reverts: r.reverts})
	time.Sleep(5 * time.Second)
}

func (r *historyRig) edges() map[bool]*Edge { return map[bool]*Edge{false: r.edge, true: r.far} }

func (r *historyRig) consumeAt(e *Edge, c leader.Consumer) *stalledConsumer {
	k := &stalledConsumer{memory: inflight.NewHolder(e.cfg.Memory, "", 1)}
	c.Bytes = 1 << 30
	var err error
	k.sub, err = e.Consume(r.t.Context(), rigQueue, c, k.memory, k)
	must(r.t, err)
	time.Sleep(time.Second)
	return k
}

func (r *historyRig) wantCanceled(k *stalledConsumer, want bool) {
	r.t.Helper()
	synctest.Wait()
	events := r.reverts.Events()
	if errors.Is(k.cancelled, leader.ErrNoQueue) != want || (len(events) == 1 && events[0].Queue == "s") != want {
		r.t.Errorf("the consumer has the error %v, and the events are %+v; want a reported cancellation: %v", k.cancelled, events, want)
	}
}

func (r *historyRig) wantMessages(want uint64) {
	r.t.Helper()
	time.Sleep(time.Second)
	r.log.Locked(func(s *queue.State) {
		if got := s.Queue(rigQueue).Messages(); got != want {
			r.t.Errorf("the queue has %d messages, want %d", got, want)
		}
	})
}

func TestAnAckFromAnAbandonedHistorySettlesNoNewMessage(t *testing.T) {
	for _, remote := range []bool{false, true} {
		for _, how := range []string{"consume", "get"} {
			t.Run(fmt.Sprintf("%s, remote %v", how, remote), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					r := newHistoryRig(t, false)
					e := r.edges()[remote]
					var held *Subscription
					if how == "get" {
						var err error
						_, held, err = e.Fetch(t.Context(), rigQueue, inflight.Get{Memory: inflight.Unlimited})
						must(t, err)
					} else {
						k := r.consumeAt(e, leader.Consumer{Messages: 2})
						defer r.wantCanceled(k, true)
						held = k.sub
					}
					r.replaceHistory("new 1", "new 2", "new 3")
					held.Settle(leader.Ack, one(1))
					r.changeLeader(0)
					held.Settle(leader.Ack, one(2))
					r.wantMessages(3)

					k := r.consumeAt(e, leader.Consumer{Messages: 3})
					r.changeLeader(0)
					wantBodies(t, "a new consumer", k.read(), "new 1*", "new 2*", "new 3*")
					r.wantMessages(0)
				})
			})
		}
	}
}

func TestAConsumerWithoutMessagesOutlivesARevert(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHistoryRig(t, false)
		k := r.consumeAt(r.far, leader.Consumer{Messages: -1})
		k.read()
		r.wantMessages(0)
		r.replaceHistory("new")
		r.changeLeader(0)
		r.changeLeader(0) // the consumer now holds a message of the new history
		wantBodies(t, "after the revert", k.read(), "new*")
		r.wantMessages(0)
		r.wantCanceled(k, false)
	})
}

func TestStreamConsumersEndWhenTheirStreamGoesBack(t *testing.T) {
	for name, bodies := range map[string][]string{"shorter": {"new 1"}, "grown back": {"new 1", "new 2", "new 3"}} {
		for _, direct := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s, direct %v", name, direct), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					r := newHistoryRig(t, true)
					reader := r.open(leader.Start{From: leader.FromNext})
					if !direct {
						r.level.Store(level.Third)
					}
					k := r.consumeAt(r.far, leader.Consumer{Start: fromFirst, Messages: -1})
					wantBodies(t, "before the revert", k.read(), "old 1", "old 2")
					r.changeLeader(0)
					r.wantCanceled(k, false)

					r.replaceHistory(bodies...)
					r.changeLeader(0)
					r.wantCanceled(k, true)
					wantBodies(t, "after the revert", k.read())
					if err := reader.(*streamReader).Err(); !errors.Is(err, leader.ErrNoQueue) {
						t.Errorf("the reader of chunks has the error %v, want ErrNoQueue", err)
					}
					if got := r.figures().Consumers; got != 0 {
						t.Errorf("the leader has %d consumers, want none", got)
					}
					wantBodies(t, "a new consumer", r.consumeAt(r.far, leader.Consumer{Start: fromFirst, Messages: -1}).read(), bodies...)
				})
			})
		}
	}
}

// A forced recovery loses entries too, but it skips their sequence numbers.
func TestAForcedRecoveryCancelsNoConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHistoryRig(t, false)
		k := r.consumeAt(r.far, leader.Consumer{Messages: -1})
		r.replaceHistory("old 1", "old 2")
		r.changeLeader(1 << 32)
		r.wantCanceled(k, false)
	})
}

func TestADeposedLeaderReportsNoRevert(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHistoryRig(t, false)
		k := r.consumeAt(r.far, leader.Consumer{Messages: -1})
		r.replaceHistory("old 1", "old 2")
		r.l.mu.Lock()
		r.l.term = 0
		r.l.mu.Unlock()
		r.changeLeader(0)
		r.wantCanceled(k, false)
	})
}
