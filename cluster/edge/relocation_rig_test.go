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
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/transient"
	"github.com/warrenmq/warren/internal/wait"
)

// moveRig runs three queue groups and two edges in virtual time. It moves queues with the steps of the queuemove and cluster packages.
type moveRig struct {
	t       *testing.T
	ctx     context.Context
	running sync.WaitGroup
	groups  map[uint64]*moveGroup
	nodes   map[leader.EdgeID]*moveNode
	// failOneIn is the average number of proposals per leader failure, or 0 for none.
	failOneIn atomic.Int64

	mu  sync.Mutex
	rng *rand.Rand
}

// placement is what the definitions say about a queue.
type placement struct {
	queue  queue.ID
	group  uint64
	moving bool
}

const moveGroups = 3

// newMoveRig starts with all queues in group 1.
func newMoveRig(t *testing.T, seed int64, queues []queue.ID) *moveRig {
	ctx, stop := context.WithCancel(context.Background())
	r := &moveRig{
		t: t, ctx: ctx, rng: rand.New(rand.NewSource(seed)), groups: make(map[uint64]*moveGroup), nodes: make(map[leader.EdgeID]*moveNode),
	}
	t.Cleanup(func() { stop(); r.running.Wait() })
	for id := uint64(1); id <= moveGroups; id++ {
		g := &moveGroup{rig: r, id: id}
		g.emptyLog()
		time.Sleep(time.Millisecond) // the time of its first entry tells one log from another
		r.groups[id] = g
	}
	for _, id := range queues {
		r.groups[1].apply(queue.EncodeCommands(settingsOf(id).Command()))
	}
	for i, name := range []string{"a", "b"} {
		n := &moveNode{rig: r, name: name, changes: make(chan func(), 1000), placements: make(map[queue.ID]placement)}
		for _, id := range queues {
			n.placements[id] = placement{queue: id, group: 1}
		}
		n.edge = New(Config{
			Self: leader.EdgeID{Node: name, Epoch: 1}, Session: queue.Session{Incarnation: uint64(i + 1), Epoch: 1}, Local: n,
			Locate: func(id queue.ID) (Target, bool) { return Target{Group: n.placement(id).group}, true },
			Moving: func(id queue.ID) bool { return n.placement(id).moving },
			Logger: slog.New(slog.DiscardHandler),
		})
		r.nodes[n.edge.cfg.Self] = n
		r.running.Go(func() { r.check(n.edge.Run(ctx)) })
		r.running.Go(n.followDefinitions)
	}
	for _, g := range r.groups {
		r.running.Go(func() {
			for ctx.Err() == nil {
				if !g.leaderless.Load() {
					g.leadOneTerm()
				}
				wait.Sleep(ctx, r.delay())
			}
		})
	}
	return r
}

func settingsOf(id queue.ID) queue.Revise {
	return queue.Revise{Queue: id, Settings: queue.Settings{Name: fmt.Sprint(id)}}
}

// check is like must, for any goroutine.
func (r *moveRig) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Error(err)
	}
}

func (r *moveRig) intn(n int) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.rng.Intn(n)
}

// delay returns a duration that is usually short, and sometimes exceeds relocationRetry or relocationPatience.
func (r *moveRig) delay() time.Duration {
	limit := []time.Duration{time.Millisecond, relocationRetry / 4, 2 * relocationRetry}[r.intn(3)]
	if r.intn(20) == 0 {
		limit = 2 * relocationPatience
	}
	return time.Duration(r.intn(int(limit)))
}

// await repeats try until it succeeds, and fails the test if that takes a minute. It gives up once the test has failed.
func (r *moveRig) await(what string, try func() bool) {
	for deadline := time.Now().Add(time.Minute); !try(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			r.t.Errorf("gave up waiting for %s", what)
		}
		if r.t.Failed() {
			return
		}
	}
}

// move moves a queue to another group, or cancels the move before or after the hold. It returns the queue's group.
func (r *moveRig) move(id queue.ID, number uint64, from *moveGroup) (home *moveGroup) {
	to := r.groups[(from.id+uint64(r.intn(moveGroups-1)))%moveGroups+1]
	r.define(placement{id, from.id, true})
	epoch := to.apply(queue.EncodeCommands(queue.Relocate{Queue: id, Number: number, Step: queue.OpenCopy})).Count
	to.apply(queue.EncodeCommands(settingsOf(id).Command()))
	copyRound := func() {
		for _, batch := range from.record(id, number, epoch, to) {
			to.apply(batch)
		}
		time.Sleep(r.delay())
	}
	copyRound()
	fate := r.intn(8)
	if fate > 0 {
		from.drive(id, number, func(p queue.Phase) bool { return p == queue.OnHold }, func(e *leader.Engine) error {
			return e.Hold(r.ctx, id, number)
		})
		time.Sleep(r.delay())
		copyRound()
	}
	home, other := to, from
	if fate < 2 {
		home, other = from, to
	}
	r.define(placement{id, home.id, false})
	var steps sync.WaitGroup
	for g, step := range map[*moveGroup]queue.RelocationStep{home: queue.Arrive, other: queue.Leave} {
		reached := func(p queue.Phase) bool { return p == queue.Gone }
		if g == home {
			reached = queue.Phase.Serves
		}
		steps.Go(func() {
			time.Sleep(r.delay())
			g.drive(id, number, reached, func(e *leader.Engine) error {
				return e.Relocate(r.ctx, queue.Relocate{Queue: id, Number: number, Step: step}, settingsOf(id))
			})
		})
	}
	steps.Wait()
	return home
}

// define changes the definitions. Each node learns of the changes in order, with its own delay.
func (r *moveRig) define(p placement) {
	for _, n := range r.nodes {
		due := time.Now().Add(r.delay())
		if n.lag > 0 {
			due = due.Add(time.Duration(r.intn(int(n.lag))))
		}
		n.changes <- func() {
			time.Sleep(time.Until(due))
			n.mu.Lock()
			before := n.placements[p.queue]
			n.placements[p.queue] = p
			n.mu.Unlock()
			if before.group != p.group {
				n.edge.Relocated(p.queue, Target{Group: p.group})
			}
		}
	}
}

// moveNode is an edge with its copy of the definitions. It reaches every leader as a local one.
type moveNode struct {
	rig     *moveRig
	name    string
	edge    *Edge
	changes chan func()
	cutOff  atomic.Bool   // the node can reach no leader, and no leader can reach it
	lag     time.Duration // the limit of an additional delay of the definitions

	mu         sync.Mutex
	placements map[queue.ID]placement
}

func (n *moveNode) Engine(group uint64) (*leader.Engine, uint64, bool) {
	if n.cutOff.Load() {
		return nil, 0, false
	}
	return n.rig.groups[group].Engine(group)
}

func (n *moveNode) Leader(uint64) (string, bool) { return n.name, true }

func (n *moveNode) placement(id queue.ID) placement {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.placements[id]
}

func (n *moveNode) followDefinitions() {
	for {
		select {
		case change := <-n.changes:
			change()
		case <-n.rig.ctx.Done():
			return
		}
	}
}

// moveGroup is a queue group with a series of leaders.
type moveGroup struct {
	local
	rig    *moveRig
	id     uint64
	log    *transient.Log
	depose context.CancelFunc // ends the current term; guarded by mu

	leaderless atomic.Bool // no leader follows the current one
}

// emptyLog gives the group a new log.
func (g *moveGroup) emptyLog() {
	g.log = transient.NewLog(1<<30, func(touched []queue.ID) {
		if e, _, ok := g.Engine(g.id); ok {
			e.Applied(touched)
		}
	})
	g.apply(queue.EncodeCommands(queue.Level{Level: level.Seventh}))
}

// restart changes the group's leader. With revert, the new one has an empty log.
func (g *moveGroup) restart(revert bool) {
	synctest.Wait()
	if revert {
		g.emptyLog()
	}
	g.mu.Lock()
	g.depose()
	g.mu.Unlock()
	time.Sleep(time.Second)
}

// fill creates a queue with the given messages.
func (g *moveGroup) fill(id queue.ID, bodies ...string) {
	g.apply(queue.EncodeCommands(settingsOf(id).Command()))
	var b queue.Builder
	for _, body := range bodies {
		b.Add([]queue.ID{id}, &queue.Message{Body: []byte(body), Properties: []byte{0, 0}, TTL: queue.NoTTL})
	}
	g.apply(b.Seal(queue.Session{Incarnation: 9, Epoch: 1}, 1))
}

// apply commits a batch without a leader, and returns its last result.
func (g *moveGroup) apply(batch []byte) (last queue.Result) {
	g.log.Propose(batch, func(results []queue.Result, err error) {
		if g.rig.check(err); err == nil {
			last = results[len(results)-1]
		}
	})
	if last.Status != queue.Applied {
		g.rig.t.Errorf("group %d: the batch %x has the status %v", g.id, batch, last.Status)
	}
	return last
}

// drive repeats a step at the group's leader until the queue has reached a phase of the given move.
func (g *moveGroup) drive(id queue.ID, number uint64, reached func(queue.Phase) bool, step func(*leader.Engine) error) {
	g.rig.await(fmt.Sprintf("a step of move %d of queue %d in group %d", number, id, g.id), func() bool {
		var have queue.Relocation
		g.log.Locked(func(s *queue.State) { have, _ = s.Relocation(id) })
		if have.Number == number && reached(have.Phase) {
			return true
		}
		if e, _, ok := g.Engine(g.id); ok {
			_ = step(e) // the state shows whether the step has taken effect, even after an error
		}
		return false
	})
}

// record returns the batches that complete the copy of a queue in another group.
func (g *moveGroup) record(id queue.ID, number, epoch uint64, to *moveGroup) (batches [][]byte) {
	var position queue.Position
	to.log.Locked(func(s *queue.State) { position, _ = s.CopyPosition(id) })
	emit := func(_ queue.ID, piece []byte) error {
		var b queue.MirrorBuilder
		err := b.Add(queue.CopyID(id), piece)
		batches = append(batches, b.Seal(epoch))
		return err
	}
	g.log.Locked(func(s *queue.State) {
		recording, _, err := s.RecordQueue(id, number, 0)
		if err == nil {
			_, err = recording.Select(id, position)
		}
		if err == nil {
			err = errors.Join(recording.Additions(residentBodies{log: g.log}, emit), recording.Removals(emit))
		}
		g.rig.check(err)
	})
	return batches
}

// residentBodies reads the entries of a locked log. It has no segments.
type residentBodies struct {
	queue.RecordedBodies
	log *transient.Log
}

func (b residentBodies) Payload(index uint64) ([]byte, error) { return b.log.Resident(index), nil }

// leadOneTerm runs a leader until it fails, or until the test ends.
func (g *moveGroup) leadOneTerm() {
	r := g.rig
	ctx, depose := context.WithCancel(r.ctx)
	defer depose()
	g.mu.Lock()
	g.depose = depose
	g.mu.Unlock()
	log := &termLog{Log: g.log, rig: r, depose: depose}
	e := leader.New(leader.Config{
		Log: log, Logger: slog.New(slog.DiscardHandler),
		Edges: func() []leader.EdgeID { return slices.Collect(maps.Keys(r.nodes)) },
		Announce: func(_ context.Context, edge leader.EdgeID) (bool, error) {
			if r.nodes[edge].cutOff.Load() {
				return false, leader.ErrUnavailable
			}
			_, term, _ := g.Engine(g.id)
			return r.nodes[edge].edge.Announced(g.id, term, edge.Node), nil
		},
		Resuming: func(ctx context.Context, edge leader.EdgeID, id queue.ID, move uint64) (bool, error) {
			if r.nodes[edge].cutOff.Load() {
				return false, leader.ErrUnavailable
			}
			return r.nodes[edge].edge.Resuming(ctx, g.id, edge, id, move)
		},
	})
	g.set(e)
	if err := e.Run(ctx); ctx.Err() == nil {
		r.t.Errorf("the leader of group %d has stopped: %v", g.id, err)
	}
	g.set(nil)
	log.end()
}

// termLog is one leader's access to its group's log. Commits take time, so several batches are in flight. When the leader fails, some of
// the oldest are still committed, but without a response.
type termLog struct {
	*transient.Log
	rig    *moveRig
	depose func()

	mu       sync.Mutex
	previous chan struct{} // closed when the latest proposal has its response
	ended    bool

	failed, losing bool // used only by the oldest proposal in flight
}

func (l *termLog) Propose(batch []byte, done func([]queue.Result, error)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	previous, finished, ended := l.previous, make(chan struct{}), l.ended
	l.previous = finished
	go func() {
		defer close(finished)
		if !ended {
			time.Sleep(time.Duration(l.rig.intn(int(3 * time.Millisecond))))
		}
		if previous != nil {
			<-previous
		}
		if ended {
			done(nil, leader.ErrNotLeading)
			return
		}
		l.commit(batch, done)
	}()
}

func (l *termLog) commit(batch []byte, done func([]queue.Result, error)) {
	if n := l.rig.failOneIn.Load(); !l.failed && (n == 0 || l.rig.intn(int(n)) > 0) {
		l.Log.Propose(batch, done)
		return
	}
	l.depose()
	if l.failed, l.losing = true, l.losing || l.rig.intn(2) == 0; !l.losing {
		l.Log.Propose(batch, func(_ []queue.Result, err error) { l.rig.check(err) })
	}
	done(nil, errShaken)
}

// end refuses further proposals, and waits for those in flight, as the next Raft leader would.
func (l *termLog) end() {
	l.mu.Lock()
	l.ended = true
	last := l.previous
	l.mu.Unlock()
	if last != nil {
		<-last
	}
}
