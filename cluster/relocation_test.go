package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/transient"
	"github.com/warrenmq/warren/internal/revert"
)

const (
	movedQueue = queue.ID(1)
	moveGroups = 3
)

// movingCluster has a meta group and three queue groups with one queue. It records their logs, so that a test can restore any part of them.
type movingCluster struct {
	definedHere
	tb      *testing.T
	level   uint64
	engines Engines
	reverts *revert.Record
	logs    [1 + moveGroups]*transient.Log

	mu       sync.Mutex
	commands []topology.Command
	batches  [1 + moveGroups][][]byte
	moments  [1 + moveGroups][]int // lengths of each log; 0 is the meta group's
	sessions atomic.Uint64
}

func newMovingCluster(t *testing.T, at uint64) *movingCluster {
	c := &movingCluster{definedHere: definedHere{topology.New()}, tb: t, level: at, reverts: revert.NewRecord(slog.New(slog.DiscardHandler))}
	c.t.SetLevel(at)
	for g := uint64(1); g <= moveGroups; g++ {
		c.logs[g] = transient.NewLog(1<<20, func(touched []queue.ID) { c.engines.Applied(g, touched) })
	}
	return c
}

func (c *movingCluster) Level() uint64 { return c.level }

func (c *movingCluster) View(f func(*topology.Topology)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f(c.t)
}

func (c *movingCluster) Apply(_ context.Context, command topology.Command) (topology.Result, error) {
	c.mu.Lock()
	r, err := c.t.Apply(command)
	c.commands = append(c.commands, command)
	c.mu.Unlock()
	c.engines.Changed(r.Changes)
	return r, err
}

func (c *movingCluster) define(command topology.Command) {
	if _, err := c.Apply(c.tb.Context(), command); err != nil {
		c.tb.Fatal(err)
	}
}

func (c *movingCluster) definition() (q *topology.Queue) {
	c.View(func(t *topology.Topology) { q = t.QueueByID(movedQueue) })
	return q
}

func (c *movingCluster) propose(_ context.Context, group uint64, batch []byte) (results []queue.Result, err error) {
	c.logs[group].Propose(batch, func(r []queue.Result, e error) { results, err = r, e })
	c.mu.Lock()
	defer c.mu.Unlock()
	c.batches[group] = append(c.batches[group], batch)
	return results, err
}

func (c *movingCluster) commit(group uint64, batch []byte) queue.Result {
	results, err := c.propose(c.tb.Context(), group, batch)
	if err != nil || results[len(results)-1].Status != queue.Applied {
		c.tb.Fatalf("group %d: %+v, %v", group, results, err)
	}
	return results[0]
}

// publish resends a message until the queue's group confirms it, like an edge.
func (c *movingCluster) publish(body string) error {
	for range 300 {
		var b queue.Builder
		b.Add([]queue.ID{movedQueue}, &queue.Message{Body: []byte(body), TTL: queue.NoTTL})
		session := queue.Session{Incarnation: c.sessions.Add(1), Epoch: 1}
		if r, err := c.propose(c.tb.Context(), c.definition().Group, b.Seal(session, 1)); err != nil || r[0].Status == queue.Applied {
			return err
		}
		time.Sleep(100 * time.Millisecond)
	}
	return fmt.Errorf("message %q is never confirmed", body)
}

// bodies returns the messages that a group stores under the given IDs.
func (c *movingCluster) bodies(group uint64, ids ...queue.ID) (list []string) {
	var items []queue.Item
	c.logs[group].Locked(func(s *queue.State) {
		for _, id := range ids {
			if q := s.Queue(id); q != nil {
				items = q.List(items, 0, 1000)
			}
		}
	})
	for _, it := range items {
		m, _, err := c.logs[group].Message(it.Ref)
		if err != nil {
			c.tb.Fatal(err)
		}
		list = append(list, string(m.Body))
	}
	return list
}

// moment notes the state of all logs as one that a restore can return to.
func (c *movingCluster) moment() {
	c.moments[0] = append(c.moments[0], len(c.commands))
	for g := 1; g <= moveGroups; g++ {
		c.moments[g] = append(c.moments[g], len(c.batches[g]))
	}
}

type recordedBodies struct {
	queue.RecordedBodies
	log *transient.Log
}

func (b recordedBodies) Payload(index uint64) ([]byte, error) { return b.log.Resident(index), nil }

// move takes the steps of a move by hand, and publishes between them.
func (c *movingCluster) move(to, floor uint64, canceled bool) {
	from := c.definition().Group
	c.define(topology.BeginMove{ID: movedQueue, From: from, To: to, Floor: floor})
	c.moment()
	number := c.definition().Move().Number
	settings, _ := currentSettings(c, movedQueue)
	step := func(group uint64, s queue.RelocationStep, then ...queue.Command) uint64 {
		defer c.moment()
		return c.commit(group, queue.EncodeCommands(append([]queue.Command{queue.Relocate{Queue: movedQueue, Number: number, Step: s}}, then...)...)).Count
	}
	publish := func() {
		defer c.moment()
		if err := c.publish(fmt.Sprint("old ", c.sessions.Load())); err != nil {
			c.tb.Fatal(err)
		}
	}
	epoch := step(to, queue.OpenCopy, settings.Command())
	round := func() {
		defer c.moment()
		var position queue.Position
		var b queue.MirrorBuilder
		emit := func(_ queue.ID, piece []byte) error { return b.Add(queue.CopyID(movedQueue), piece) }
		c.logs[to].Locked(func(s *queue.State) { position, _ = s.CopyPosition(movedQueue) })
		c.logs[from].Locked(func(s *queue.State) {
			r, _, err := s.RecordQueue(movedQueue, number, 0)
			if err == nil {
				_, err = r.Select(movedQueue, position)
				err = errors.Join(err, r.Additions(recordedBodies{log: c.logs[from]}, emit), r.Removals(emit))
			}
			if err != nil {
				c.tb.Fatal(err)
			}
		})
		c.commit(to, b.Seal(epoch))
	}
	publish()
	round()
	publish()
	step(from, queue.Hold)
	round()
	if canceled {
		from, to = to, from
	}
	c.define(topology.EndMove{ID: movedQueue, Number: number, Group: to})
	c.moment()
	step(to, queue.Arrive)
	step(to, queue.Serve)
	publish()
	step(from, queue.Leave)
}

// moveHistory moves the queue from group 1 to 2, cancels a move to 3, and then moves it to 3 and back to 1. It stops after the given moves.
func moveHistory(t *testing.T, at uint64, moves int) *movingCluster {
	c := newMovingCluster(t, at)
	c.define(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "q", Durable: true, Group: 1}})
	for g := uint64(1); g <= moveGroups; g++ {
		c.commit(g, queue.EncodeCommands(queue.Level{Level: at}))
	}
	settings, _ := currentSettings(c, movedQueue)
	c.commit(1, queue.EncodeCommands(settings.Command()))
	if err := c.publish("first"); err != nil {
		t.Fatal(err)
	}
	c.moment()
	for i, to := range []uint64{2, 3, 3, 1}[:moves] {
		c.move(to, map[uint64]uint64{level.Seventh: uint64(1000 * (i + 1))}[at], i == 1)
	}
	return c
}

// restore returns a cluster whose logs have the given lengths. It must be called at the virtual time of the history, so that the entries get
// their original timestamps.
func (c *movingCluster) restore(t *testing.T, lengths [1 + moveGroups]int) *movingCluster {
	restored := newMovingCluster(t, c.level)
	restored.sessions.Store(c.sessions.Load())
	for _, command := range c.commands[:lengths[0]] {
		restored.define(command)
	}
	for g := uint64(1); g <= moveGroups; g++ {
		for _, batch := range c.batches[g][:lengths[g]] {
			restored.commit(g, batch)
		}
	}
	return restored
}

// lead runs a group's engine, reconciler and relocator until the test ends.
func (c *movingCluster) lead(group uint64) {
	logger, ctx := slog.New(slog.DiscardHandler), c.tb.Context()
	engine := leader.New(leader.Config{
		Log: c.logs[group], Logger: logger, Edges: func() []leader.EdgeID { return nil },
		DeadLetter: func(_ context.Context, _ queue.Settings, d leader.Dead, done func(error)) {
			body := string(d.Message.Body)
			go func() { done(c.publish(body)) }()
		},
	})
	r := newReconciler(group, leader.EdgeID{}, c, c.logs[group], engine, logger)
	r.relocator.repair = moveRepair{r: r, propose: c.propose, reverts: c.reverts}
	c.engines.add(group, 1, engine, r)
	go func() {
		if err := engine.Run(ctx); err != nil && ctx.Err() == nil {
			c.tb.Error(err)
		}
	}()
	go r.run(ctx)
	go r.relocator.run(ctx)
}

// settle starts the groups, of which one may be late, and returns what the queue has in the end. Clients publish the given messages meanwhile.
func (c *movingCluster) settle(late uint64, publish ...string) []string {
	var clients sync.WaitGroup
	for i, body := range publish {
		clients.Go(func() {
			time.Sleep(time.Duration(i) * 2 * reclaimWait)
			if err := c.publish(body); err != nil {
				c.tb.Error(err)
			}
		})
	}
	synctest.Wait()
	for g := uint64(1); g <= moveGroups; g++ {
		if g != late {
			c.lead(g)
		}
	}
	if time.Sleep(reclaimWait + time.Second); late != 0 {
		c.lead(late)
	}
	time.Sleep(time.Second)
	if q := c.definition(); q.Move().Active { // as the mover does when it gives up
		c.define(topology.EndMove{ID: movedQueue, Number: q.Move().Number, Group: q.Group})
	}
	clients.Wait()
	time.Sleep(4 * reclaimWait)
	home := c.definition().Group
	for g := uint64(1); g <= moveGroups; g++ {
		c.logs[g].Locked(func(s *queue.State) {
			r, _ := s.Relocation(movedQueue)
			if serves := s.Queue(movedQueue) != nil; serves != (g == home) || len(s.InTransit()) > 0 || r.Phase == queue.Arriving {
				c.tb.Errorf("the definitions name group %d, and group %d has %+v; it serves the queue: %v", home, g, r, serves)
			}
		})
	}
	return c.bodies(home, movedQueue)
}

// checkRestore verifies that the queue keeps the messages of all groups, and those that clients publish after the restore.
func checkRestore(t *testing.T, history *movingCluster, lengths [1 + moveGroups]int, late uint64, publish ...string) {
	synctest.Test(t, func(t *testing.T) {
		c, want, anyMessage := history.restore(t, lengths), slices.Clone(publish), false
		var partial [][]string
		for g := uint64(1); g <= moveGroups; g++ {
			var r queue.Relocation
			c.logs[g].Locked(func(s *queue.State) { r, _ = s.Relocation(movedQueue) })
			held := c.bodies(g, movedQueue, queue.CopyID(movedQueue))
			if anyMessage = anyMessage || len(held) > 0; r.Partial {
				partial = append(partial, held)
			} else {
				want = append(want, held...)
			}
		}
		got := c.settle(late, publish...)
		for _, held := range partial {
			if len(held) > len(got) { // a partial copy has no proof, so it counts only if it is ahead of the queue
				want = append(want, held...)
			}
		}
		if lost := slices.DeleteFunc(want, func(body string) bool { return slices.Contains(got, body) }); len(lost) > 0 {
			t.Errorf("the queue has %q, and has lost %q", got, lost)
		}
		causes := make(map[string]bool)
		for _, e := range c.reverts.Events() {
			causes[e.Cause] = true
		}
		if !anyMessage && !causes["queue_arrived_without_copy"] && !causes["queue_taken_back"] {
			t.Errorf("no group has the messages, and the reports are %v", slices.Collect(maps.Keys(causes)))
		}
		if distinct := slices.Compact(slices.Sorted(slices.Values(got))); len(distinct) < len(got) && !causes["queue_in_two_groups"] {
			t.Errorf("unreported duplicates in %q", got)
		}
		if t.Failed() {
			t.Logf("logs of the lengths %v, late group %d, new messages %q; definitions: %+v", lengths, late, publish, c.commands)
		}
	})
}

func recordMoves(t *testing.T, at uint64, moves int) (history *movingCluster) {
	synctest.Test(t, func(t *testing.T) { history = moveHistory(t, at, moves) })
	return history
}

func TestAMovedQueueSurvivesEveryCombinationOfRestoredMoments(t *testing.T) {
	history := recordMoves(t, level.Seventh, 1)
	distinct := func(g int) []int { return slices.Compact(slices.Clone(history.moments[g])) }
	for _, meta := range distinct(0) {
		for _, source := range distinct(1) {
			for _, target := range distinct(2) {
				for late := range uint64(3) {
					checkRestore(t, history, [...]int{meta, source, target, 1}, late)
					checkRestore(t, history, [...]int{meta, source, target, 1}, late, "at once", "later")
				}
			}
		}
	}
}

func TestAMovedQueueSurvivesRestoresThatAreSeveralMovesApart(t *testing.T) {
	history, rng := recordMoves(t, level.Seventh, 4), rand.New(rand.NewPCG(1, 1))
	for range 1000 {
		var lengths [1 + moveGroups]int
		for g, moments := range history.moments {
			lengths[g] = moments[rng.IntN(len(moments))]
		}
		checkRestore(t, history, lengths, rng.Uint64N(1+moveGroups), []string{"at once", "later"}[:rng.IntN(3)]...)
	}
}

// If all groups continue from the same moment, nothing has gone back.
func TestAnInterruptedMoveEndsWithoutDuplicatesOrReports(t *testing.T) {
	for _, at := range []uint64{level.Sixth, level.Seventh} {
		history := recordMoves(t, at, 4)
		for moment := range history.moments[0] {
			synctest.Test(t, func(t *testing.T) {
				var lengths [1 + moveGroups]int
				for g := range lengths {
					lengths[g] = history.moments[g][moment]
				}
				c := history.restore(t, lengths)
				want := c.bodies(c.definition().Group, movedQueue, queue.CopyID(movedQueue))
				if got := c.settle(0); !slices.Equal(got, want) || len(c.reverts.Events()) > 0 {
					t.Errorf("level %d, moment %d: got %q, want %q; reports: %+v", at, moment, got, want, c.reverts.Events())
				}
			})
		}
	}
}

func TestTheSourceTakesBackAQueueWhoseTargetLacksTheCopy(t *testing.T) {
	history := recordMoves(t, level.Seventh, 1)
	const held = 6 // the moment after Hold
	for _, target := range history.moments[2][:held+1] {
		synctest.Test(t, func(t *testing.T) {
			c := history.restore(t, [...]int{len(history.commands), history.moments[1][held], target, 1})
			want := c.bodies(1, queue.CopyID(movedQueue))
			got, events := c.settle(0), c.reverts.Events()
			if len(want) != 3 || !slices.Equal(got, want) || c.definition().Group != 1 || len(events) != 1 || events[0].Cause != "queue_taken_back" {
				t.Errorf("a target with %d entries: group %d has %q, want %q; reports: %+v", target, c.definition().Group, got, want, events)
			}
		})
	}
}

func TestAHeldQueueThatTheDefinitionsHaveLostIsKept(t *testing.T) {
	history := recordMoves(t, level.Seventh, 1)
	synctest.Test(t, func(t *testing.T) {
		c := history.restore(t, [...]int{0, history.moments[1][6], 1, 1})
		c.lead(1)
		if time.Sleep(time.Minute); len(c.bodies(1, queue.CopyID(movedQueue))) != 3 {
			t.Errorf("the group has %q", c.bodies(1, queue.CopyID(movedQueue)))
		}
	})
}

// The meta group has lost the declaration, and the source of a move has lost the move.
func TestARecoveredOrphanGetsTheMessagesOfBothItsGroups(t *testing.T) {
	history := recordMoves(t, level.Seventh, 1)
	for _, source := range slices.Compact(slices.Clone(history.moments[1]))[:3] { // before the hold
		for _, chosen := range []uint64{1, 2} {
			synctest.Test(t, func(t *testing.T) {
				c := history.restore(t, [...]int{0, source, len(history.batches[2]), 1})
				c.t.SkipCounters(func(n uint64) uint64 { return n + 100 })
				c.t.SkipIDs(true)
				want := slices.Concat(c.bodies(1, movedQueue), c.bodies(2, movedQueue))
				c.lead(1)
				c.lead(2)
				time.Sleep(time.Minute)
				c.define(topology.RecoverQueue{Queue: topology.Queue{ID: movedQueue, VHost: "/", Name: "found", Group: chosen}})
				time.Sleep(time.Minute)
				got, left := c.bodies(chosen, movedQueue), c.bodies(3-chosen, movedQueue)
				if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(want))) || len(left) > 0 {
					t.Errorf("source with %d entries: group %d has %q, want %q; the other group has %q", source, chosen, got, want, left)
				}
				if events := c.reverts.Events(); len(events) != 1 || events[0].Cause != "queue_in_two_groups" {
					t.Errorf("source with %d entries, group %d: the reports are %+v", source, chosen, events)
				}
			})
		}
	}
}
