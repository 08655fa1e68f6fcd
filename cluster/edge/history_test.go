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
	"github.com/warrenmq/warren/internal/lineage"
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
	r.changeLeader()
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

func (r *historyRig) changeLeader() {
	r.stop()
	r.stop = r.l.lead(r.log, leader.Config{Term: 1, Reverts: r.reverts})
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
					r.changeLeader()
					held.Settle(leader.Ack, one(2))
					r.wantMessages(3)

					k := r.consumeAt(e, leader.Consumer{Messages: 3})
					r.changeLeader()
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
		r.changeLeader()
		r.changeLeader() // the consumer now holds a message of the new history
		wantBodies(t, "after the revert", k.read(), "new*")
		r.wantMessages(0)
		r.wantCanceled(k, false)
	})
}

func TestAConsumerThatSkipsSeenNumbersEndsAtARevert(t *testing.T) {
	for _, remote := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			r := newHistoryRig(t, false)
			k := r.consumeAt(r.edges()[remote], leader.Consumer{Messages: -1, SkipsSeen: true})
			k.read()
			r.wantMessages(0)
			r.changeLeader()
			r.wantCanceled(k, false)
			r.replaceHistory("new")
			r.changeLeader()
			r.wantCanceled(k, true)
			r.wantMessages(1)
		})
	}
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
					r.changeLeader()
					r.wantCanceled(k, false)

					r.replaceHistory(bodies...)
					r.changeLeader()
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

// position returns the group's last entry.
func (r *historyRig) position() (p lineage.Point) {
	r.log.Locked(func(s *queue.State) { p = s.Lineage().Last() })
	return p
}

// continueFrom makes the group's history end at p, and adds an entry of the given term.
func (r *historyRig) continueFrom(p lineage.Point, term uint64) {
	r.log.Locked(func(s *queue.State) {
		*s.Lineage() = lineage.History{}
		s.Lineage().Note(p.Term, p.Index, p.Began)
		s.Lineage().Note(term, p.Index+1, time.Now().UnixNano())
	})
}

const recoveryTerm = 1 << lineage.RecoveryEpochShift

// A forced recovery loses entries too, but it skips their sequence numbers.
func TestAForcedRecoveryCancelsNoConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHistoryRig(t, false)
		k := r.consumeAt(r.far, leader.Consumer{Messages: -1})
		survived := r.position()
		survived.Index = 1
		r.replaceHistory("old 1", "old 2")
		r.continueFrom(survived, recoveryTerm)
		r.changeLeader()
		r.wantCanceled(k, false)
	})
}

func TestAForcedRecoveryHidesNoRevert(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHistoryRig(t, false)
		k := r.consumeAt(r.far, leader.Consumer{Messages: 2})
		r.replaceHistory("new 1", "new 2", "new 3")
		r.continueFrom(r.position(), recoveryTerm)
		k.sub.Settle(leader.Ack, one(1))
		r.changeLeader()
		r.wantCanceled(k, true)
		r.wantMessages(3)
	})
}

func TestAStreamConsumerReadsNothingBeyondItsPoint(t *testing.T) {
	for _, remote := range []bool{false, true} {
		t.Run(fmt.Sprint("remote replica ", remote), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newHistoryRig(t, true)
				r.own.absent.Store(remote)
				k := r.consumeAt(r.far, leader.Consumer{Start: fromFirst})
				r.stop()
				snapshot := r.position()
				var b queue.Builder
				b.Add([]queue.ID{rigQueue}, &queue.Message{Body: []byte("old 3"), Properties: []byte{0, 0}, TTL: queue.NoTTL})
				r.log.Propose(b.Seal(queue.Session{Incarnation: 1, Epoch: 1}, 2), func(_ []queue.Result, err error) { must(t, err) })
				k.sub.Credit(10, 0)
				time.Sleep(time.Second)
				wantBodies(t, "without a leader", k.read(), "old 1", "old 2")

				r.replaceHistory("old 1", "old 2", "new 3")
				r.continueFrom(snapshot, 2)
				r.changeLeader()
				wantBodies(t, "after the revert", k.read(), "new 3")
				r.wantCanceled(k, false)
			})
		})
	}
}

// Node a is cut off while its queue moves. Its consumer holds two messages, and acknowledges one meanwhile.
func TestAMoveCancelsACutOffConsumerOnlyAfterARevert(t *testing.T) {
	for _, reverts := range []bool{false, true} {
		for moves := 1; moves <= 4; moves++ {
			t.Run(fmt.Sprintf("revert %v, %d moves", reverts, moves), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					r := newMoveRig(t, int64(moves), []queue.ID{rigQueue})
					n, home := r.nodes[leader.EdgeID{Node: "a", Epoch: 1}], r.groups[1]
					home.fill(rigQueue, "old 1", "old 2")
					k := &stalledConsumer{memory: inflight.NewHolder(nil, "", 1)}
					var err error
					k.sub, err = n.edge.Consume(t.Context(), rigQueue, leader.Consumer{Messages: 2, Bytes: 1 << 20}, k.memory, k)
					must(t, err)
					time.Sleep(5 * time.Second)

					n.cutOff.Store(true)
					home.restart(reverts)
					if reverts {
						home.fill(rigQueue, "new 1", "new 2")
					}
					k.sub.Settle(leader.Ack, one(1))
					for number, left := uint64(1), moves; left > 0 && !t.Failed(); number++ {
						if to := r.move(rigQueue, number, home); to != home {
							home, left = to, left-1
						}
						time.Sleep(time.Minute)
					}
					home.apply(queue.EncodeCommands(queue.Mark{Queue: rigQueue, Seq: 100})) // as if another consumer had got the messages
					home.restart(false)
					n.cutOff.Store(false)
					time.Sleep(time.Minute)
					synctest.Wait()

					home.log.Locked(func(s *queue.State) {
						want := map[bool]uint64{false: 1, true: 2}[reverts]
						if got := s.Queue(rigQueue).Messages(); got != want || (k.cancelled != nil) != reverts {
							t.Errorf("the queue has %d messages, want %d; the consumer has the error %v", got, want, k.cancelled)
						}
					})
				})
			})
		}
	}
}

// The queue passes through more groups' terms than its trail has room for, while the consumer gets no delivery.
func TestAnIdleConsumerOutlivesManyMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newMoveRig(t, 1, []queue.ID{rigQueue})
		n, home := r.nodes[leader.EdgeID{Node: "a", Epoch: 1}], r.groups[1]
		home.fill(rigQueue, "held")
		k := &stalledConsumer{memory: inflight.NewHolder(nil, "", 1)}
		_, err := n.edge.Consume(t.Context(), rigQueue, leader.Consumer{Messages: 1, Bytes: 1 << 20}, k.memory, k)
		must(t, err)
		for number := range uint64(4 * lineage.MaxTrail) {
			time.Sleep(time.Second)
			home.log.Locked(func(s *queue.State) { s.Lineage().Note(1, s.Lineage().Last().Index, time.Now().UnixNano()) }) // ends the term
			home = r.move(rigQueue, number+1, home)
		}
		synctest.Wait()
		must(t, k.cancelled)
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
		r.changeLeader()
		r.wantCanceled(k, false)
	})
}
