package edge

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/transient"
	"github.com/warrenmq/warren/internal/inflight"
	"github.com/warrenmq/warren/internal/testtier"
)

// txFault is a fault injected into one step of a transaction.
type txFault int

const (
	noFault          txFault = iota
	stepLost                 // the leader fails before the step is applied
	replyLost                // the leader fails after the step is applied
	crashBefore              // the coordinator fails, and the step is lost
	crashAfter               // the coordinator fails, and the step is applied
	crashAndLateStep         // the coordinator fails, and the step is applied after the participants have given up
	slowStep                 // the step takes much longer than the participants wait for a silent coordinator
	txFaults
)

// Queue q is in group q/10.
const (
	txInput queue.ID = 10
	txLocal queue.ID = 11
	txLeft  queue.ID = 20
	txRight queue.ID = 30
)

// txRig runs three groups and one coordinator at a time. It restarts any engine that fails.
type txRig struct {
	t       *testing.T
	ctx     context.Context
	running sync.WaitGroup
	groups  [4]*txGroup
	peers   *Edge // the edge of the node that leads all groups
	fault   func(step int) txFault

	mu     sync.Mutex
	steps  int
	client *Edge
	crash  context.CancelFunc // stops client

	settleFault txFault        // fault to inject into the next command that settles, reschedules or cancels messages
	slowSteps   sync.WaitGroup // delayed steps that have yet to be proposed
}

type txGroup struct {
	*transient.Log
	local
	rig   *txRig
	order chan struct{} // semaphore held while a batch is in flight
}

func (r *txRig) Engine(group uint64) (*leader.Engine, uint64, bool) {
	return r.groups[group].local.Engine(group)
}
func (r *txRig) Leader(uint64) (string, bool) { return "self", true }

func newTxRig(t *testing.T) *txRig {
	ctx, stop := context.WithCancel(context.Background())
	r := &txRig{t: t, ctx: ctx}
	t.Cleanup(func() { stop(); r.running.Wait() })
	for id := range r.groups {
		g := &txGroup{rig: r, order: make(chan struct{}, 1)}
		g.Log = transient.NewLog(1<<30, func(touched []queue.ID) {
			if e, _, ok := g.local.Engine(0); ok {
				e.Applied(touched)
			}
		})
		r.groups[id] = g
	}
	r.peers = r.newEdge(0)
	r.restartClient()
	for id := uint64(1); id <= 3; id++ {
		r.running.Go(func() { r.lead(id) })
	}
	for _, id := range []queue.ID{txInput, txLocal, txLeft, txRight} {
		r.configure(id, queue.Settings{})
	}
	return r
}

func (r *txRig) newEdge(epoch uint64) *Edge {
	return New(Config{
		Self: leader.EdgeID{Node: "self", Epoch: epoch}, Session: queue.Session{Incarnation: 7, Epoch: epoch}, Local: r,
		Locate: func(id queue.ID) (Target, bool) { return Target{Group: uint64(id / 10)}, id != txDeleted },
	})
}

func (r *txRig) configure(id queue.ID, s queue.Settings) {
	s.Name = fmt.Sprint(id)
	if err := r.peers.Configure(r.ctx, id, s); err != nil {
		r.t.Fatal(err)
	}
}

// restartClient crashes the coordinator, and starts its next process.
func (r *txRig) restartClient() {
	r.mu.Lock()
	defer r.mu.Unlock()
	epoch := uint64(1)
	if r.client != nil {
		r.crash()
		epoch = r.client.cfg.Self.Epoch + 1
	}
	e := r.newEdge(epoch)
	var ctx context.Context
	ctx, r.crash = context.WithCancel(r.ctx)
	e.ctx, r.client = ctx, e // set e.ctx here instead of in Run, so that the edge is usable at once
	r.running.Go(func() {
		e.follow(ctx)
		e.mu.Lock()
		e.ended = true
		e.mu.Unlock()
		e.running.Wait()
	})
}

func (r *txRig) edge() *Edge {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.client
}

func (r *txRig) lead(id uint64) {
	g := r.groups[id]
	for r.ctx.Err() == nil {
		e := leader.New(leader.Config{
			Log: g, TxPeers: r.peers, Logger: slog.New(slog.DiscardHandler),
			Edges:    func() []leader.EdgeID { return []leader.EdgeID{r.edge().cfg.Self} },
			EdgeGone: func(edge leader.EdgeID) bool { return edge != r.edge().cfg.Self },
			Announce: func(context.Context, leader.EdgeID) (bool, error) {
				_, term, _ := r.Engine(id)
				return r.edge().Announced(id, term, "self"), nil
			},
		})
		g.set(e)
		if err := e.Run(r.ctx); err != nil && !errors.Is(err, errShaken) {
			r.t.Errorf("group %d: %v", id, err)
		}
		g.set(nil)
		g.order <- struct{}{} // wait for the batch in flight, as a new Raft leader would
		<-g.order
	}
}

func (g *txGroup) Propose(batch []byte, done func([]queue.Result, error)) {
	fault, r := noFault, g.rig
	if commands, _ := queue.Decode(batch); len(commands) == 1 {
		r.mu.Lock()
		if _, ok := commands[0].(queue.Tx); ok && r.fault != nil {
			fault = r.fault(r.steps)
			r.steps++
		}
		switch commands[0].(type) {
		case queue.Settle, queue.Reschedule, queue.CancelScheduled:
			fault, r.settleFault = r.settleFault, noFault
		}
		if fault == slowStep || fault == crashAndLateStep {
			r.slowSteps.Add(1)
		}
		r.mu.Unlock()
	}
	if fault == crashBefore || fault == crashAfter || fault == crashAndLateStep {
		r.restartClient()
	}
	switch fault {
	case stepLost, crashBefore:
		done(nil, errShaken)
	case replyLost:
		g.Log.Propose(batch, func([]queue.Result, error) { done(nil, errShaken) })
	case slowStep, crashAndLateStep: // unlike a real log, let other entries overtake the step
		g.order <- struct{}{}
		r.running.Go(func() {
			time.Sleep(8 * time.Second)
			g.Log.Propose(batch, done)
			<-g.order
			r.slowSteps.Done()
		})
	default:
		g.Log.Propose(batch, done)
	}
}

func routed(body string, to ...queue.ID) queue.Routed {
	return queue.Routed{Queues: to, Message: queue.Message{Body: []byte(body), TTL: queue.NoTTL}}
}

func (r *txRig) fill(id queue.ID, bodies ...string) {
	var tx Transaction
	for _, body := range bodies {
		tx.Messages = append(tx.Messages, routed(body, id))
	}
	if err := r.edge().Commit(r.ctx, tx); err != nil {
		r.t.Fatal(err)
	}
}

// contents returns the bodies of a queue's unsettled messages, sorted.
func (r *txRig) contents(id queue.ID) (list []string) {
	g := r.groups[id/10]
	var items []queue.Item
	g.Locked(func(s *queue.State) { items = s.Queue(id).List(nil, 0, 1000) })
	for _, it := range items {
		m, _, err := g.Message(it.Ref)
		if err != nil {
			r.t.Fatal(err)
		}
		list = append(list, string(m.Body))
	}
	slices.Sort(list)
	return list
}

func (r *txRig) want(id queue.ID, bodies ...string) {
	r.t.Helper()
	if got := r.contents(id); !slices.Equal(got, bodies) {
		r.t.Errorf("queue %d has %v, want %v", id, got, bodies)
	}
}

// leftovers counts the prepared parts, decisions and transaction records left in the logs.
func (r *txRig) leftovers() (prepared, decisions, records int) {
	for _, g := range r.groups {
		g.Locked(func(s *queue.State) {
			prepared += s.PreparedCount()
			decisions += len(maps.Collect(s.TxDecisions()))
			records += len(maps.Collect(s.TxRecords()))
		})
	}
	return prepared, decisions, records
}

// take gets a message from the input queue. The returned transaction settles that message and copies it to the given queues.
func (r *txRig) take(e *Edge, outcome leader.Outcome, to ...queue.ID) (tx Transaction, ok bool) {
	got, held, err := e.Fetch(e.ctx, txInput, inflight.Get{})
	if err != nil || !got.OK {
		return tx, false
	}
	if len(to) > 0 {
		tx.Messages = []queue.Routed{routed(string(got.Delivery.Message.Body), to...)}
	}
	tx.Settlements = []Settlement{{held, outcome, one(got.Delivery.Seq)}}
	return tx, true
}

// transfer moves all messages from the input queue to the given queues. It checks each commit's result against the logs.
func (r *txRig) transfer(bodies []string, to ...queue.ID) {
	for began := time.Now(); len(r.contents(txInput)) > 0; {
		if time.Since(began) > 10*time.Minute {
			r.t.Fatalf("the input is stuck: %v", r.contents(txInput))
		}
		e := r.edge()
		tx, ok := r.take(e, leader.Ack, to...)
		if !ok {
			time.Sleep(100 * time.Millisecond)
			continue
		}
		err := e.Commit(e.ctx, tx)
		_, aborted := errors.AsType[*leader.TxAbortedError](err)
		for _, id := range to {
			if has := slices.Contains(r.contents(id), string(tx.Messages[0].Message.Body)); (err == nil && !has) || (aborted && has) {
				r.t.Fatalf("the commit returned %v, and queue %d has %v", err, id, r.contents(id))
			}
		}
		tx.Settlements[0].Subscription.Release(leader.Fail)
	}
	r.mu.Lock()
	r.fault = nil
	r.mu.Unlock()
	r.slowSteps.Wait() // several may be queued, and the recovery's time starts after the last fault
	time.Sleep(12 * time.Second)
	for _, id := range to {
		r.want(id, bodies...)
	}
	if prepared, decisions, _ := r.leftovers(); prepared+decisions > 0 {
		r.t.Errorf("%d prepared parts and %d decisions remain", prepared, decisions)
	}
	if c, err := r.peers.Counts(r.ctx, txInput); err != nil || c.Ready+c.Unacked > 0 {
		r.t.Errorf("the input queue counts %+v, %v", c, err)
	}
}

func (r *txRig) inject(fault func(step int) txFault) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.fault = fault
}

var txShapes = map[string][]queue.ID{"one group": {txLocal}, "two groups": {txLeft}, "three groups": {txLocal, txLeft, txRight}}

func TestTransactionalMoveSurvivesEachFaultAtEachStep(t *testing.T) {
	for name, to := range txShapes {
		for fault := stepLost; fault < txFaults; fault++ {
			for at := range 2*len(to) + 1 {
				t.Run(fmt.Sprintf("%s/fault %d at step %d", name, fault, at), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						r := newTxRig(t)
						r.fill(txInput, "a", "b")
						r.inject(func(step int) txFault {
							if step == at {
								return fault
							}
							return noFault
						})
						r.transfer([]string{"a", "b"}, to...)
					})
				})
			}
		}
	}
}

func TestTransactionalMovesSurviveRandomFaults(t *testing.T) {
	seeds := testtier.Size[int64](30, 500)
	bodies := []string{"a", "b", "c", "d", "e", "f"}
	for s := *seed; s < *seed+seeds; s++ {
		t.Run(fmt.Sprint("seed ", s), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, rng := newTxRig(t), rand.New(rand.NewSource(s))
				r.fill(txInput, bodies...)
				r.inject(func(int) txFault {
					if fault := txFault(rng.Intn(4 * int(txFaults))); fault < txFaults {
						return fault
					}
					return noFault
				})
				r.transfer(bodies, txLocal, txLeft, txRight)
			})
		})
	}
}

func wantAbort(t *testing.T, err error, reason queue.TxReason) {
	t.Helper()
	if abort, ok := errors.AsType[*leader.TxAbortedError](err); !ok || abort.Reason != reason {
		t.Fatalf("the commit returned %v, want an abort for %v", err, reason)
	}
}

func TestTransactionUnlocksItsMessageSoonAfterTheCoordinatorCrashes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTxRig(t)
		r.fill(txInput, "a")
		tx, _ := r.take(r.edge(), leader.Ack, txLeft)
		r.inject(func(step int) txFault { return map[int]txFault{0: crashAfter}[step] })
		e := r.edge()
		wantAbort(t, e.Commit(e.ctx, tx), queue.TxTimedOut)
		time.Sleep(time.Second)
		if _, ok := r.take(r.edge(), leader.Ack); ok {
			t.Fatal("a locked message was delivered")
		}
		if n, err := r.peers.Purge(r.ctx, txInput); n != 0 || err != nil {
			t.Fatalf("a purge removed %d messages, %v", n, err)
		}
		time.Sleep(2 * time.Second)
		if _, ok := r.take(r.edge(), leader.Ack); !ok || r.peers.TxStats().ResolvedAborts != 1 {
			t.Fatalf("the message is still locked after 3 s: %+v", r.peers.TxStats())
		}
		time.Sleep(5 * time.Minute)
		if _, _, records := r.leftovers(); records > 0 {
			t.Errorf("%d logs still remember transactions", records)
		}
	})
}

func TestSlowCommitStepsDoNotAbortTheTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTxRig(t)
		r.fill(txInput, "a")
		tx, _ := r.take(r.edge(), leader.Ack, txLeft)
		r.inject(func(step int) txFault { return map[int]txFault{0: slowStep, 1: slowStep}[step] })
		if err := r.edge().Commit(r.ctx, tx); err != nil || r.peers.TxStats().ResolvedAborts > 0 {
			t.Fatalf("the commit returned %v: %+v", err, r.peers.TxStats())
		}
	})
}

func TestTransactionAbortsWithoutApplyingItsAckIfATargetQueueIsFull(t *testing.T) {
	for _, full := range []queue.ID{txLocal, txLeft, txRight} {
		synctest.Test(t, func(t *testing.T) {
			r := newTxRig(t)
			r.fill(txInput, "a")
			r.configure(full, queue.Settings{MaxLength: queue.Limit{Set: true}, Overflow: queue.RejectPublish})
			tx, _ := r.take(r.edge(), leader.Ack, txLocal, txLeft, txRight)
			wantAbort(t, r.edge().Commit(r.ctx, tx), queue.TxQueueFull)
			if prepared, _, _ := r.leftovers(); prepared > 0 {
				t.Errorf("%d parts are still prepared", prepared)
			}
			r.configure(full, queue.Settings{})
			must(t, r.edge().Commit(r.ctx, tx))
			r.want(txInput)
			for _, id := range []queue.ID{txLocal, txLeft, txRight} {
				r.want(id, "a")
			}
			wantAbort(t, r.edge().Commit(r.ctx, Transaction{Messages: tx.Messages, Settlements: tx.Settlements}), queue.TxRedelivered)
		})
	}
}

func TestRequeuesInATransactionCountTowardTheDeliveryLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTxRig(t)
		r.configure(txInput, queue.Settings{Quorum: true, DeliveryLimit: queue.Limit{Set: true, N: 1}, DeadLetters: true})
		r.fill(txInput, "a", "b")
		for i, step := range []struct {
			outcome leader.Outcome
			want    leader.Counts
		}{
			{leader.Requeue, leader.Counts{Ready: 2}},
			{leader.Fail, leader.Counts{Ready: 2}},
			{leader.Fail, leader.Counts{Ready: 1, DeadLetters: 1}},
			{leader.Reject, leader.Counts{DeadLetters: 2}},
		} {
			tx, _ := r.take(r.edge(), step.outcome, txLeft)
			must(t, r.edge().Commit(r.ctx, tx))
			if got, err := r.peers.Counts(r.ctx, txInput); got != step.want || err != nil {
				t.Fatalf("after commit %d the queue counts %+v, %v; want %+v", i, got, err, step.want)
			}
		}
		r.want(txLeft, "a", "a", "a", "b")
	})
}

// txDeleted is a queue that is no longer in the definitions.
const txDeleted queue.ID = 29

func TestTransactionAbortsWithoutApplyingItsAckIfATargetQueueWasDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTxRig(t)
		r.fill(txInput, "a")
		tx, _ := r.take(r.edge(), leader.Ack, txLeft, txDeleted)
		wantAbort(t, r.edge().Commit(r.ctx, tx), queue.TxQueueDeleted)

		// The group has removed the queue, but the coordinator's definitions still list it.
		must(t, r.peers.Revise(r.ctx, queue.Revise{Queue: txRight, Revision: 1, Settings: queue.Settings{Name: "level 4"}}))
		must(t, r.peers.ForgetQueue(r.ctx, txRight, Target{Group: uint64(txRight / 10)}))
		tx.Messages = []queue.Routed{routed("a", txLeft, txRight)}
		wantAbort(t, r.edge().Commit(r.ctx, tx), queue.TxQueueDeleting)

		tx.Messages = []queue.Routed{routed("again", txLeft)}
		must(t, r.edge().Commit(r.ctx, tx))
		r.want(txLeft, "again")
	})
}

func TestTransactionsAndDeletedQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTxRig(t)
		r.fill(txInput, "a")
		resumed, _ := r.take(r.edge(), leader.Ack, txLeft)
		r.inject(func(step int) txFault { return map[int]txFault{0: stepLost}[step] })
		r.fill(txInput, "b") // the injected fault changes the leader during this call
		held, _ := r.take(r.edge(), leader.Ack, txLocal)
		must(t, r.peers.ForgetQueue(r.ctx, txInput, Target{Group: 1}))
		if err := r.edge().Commit(r.ctx, held); err != nil {
			t.Errorf("a message that was held until the deletion: %v", err)
		}
		r.want(txLocal, "b")
		wantAbort(t, r.edge().Commit(r.ctx, resumed), queue.TxQueueDeleted)
		if err := r.edge().Commit(r.ctx, Transaction{Settlements: resumed.Settlements}); err != nil {
			t.Errorf("acknowledging only: %v", err)
		}

		if _, err := r.peers.Seal(r.ctx, txRight, false, false); err != nil {
			t.Fatal(err)
		}
		publish := Transaction{Messages: []queue.Routed{routed("b", txLeft, txRight)}}
		wantAbort(t, r.edge().Commit(r.ctx, publish), queue.TxQueueDeleting)
		r.want(txLeft)
	})
}
