package follower_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cmd/node/internal/standby/follower"
	"github.com/warrenmq/warren/cmd/node/internal/standby/source"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/lineage"
	"github.com/warrenmq/warren/internal/revert"
	"github.com/warrenmq/warren/internal/standby/pair"
	"github.com/warrenmq/warren/internal/xmaps"
)

// world connects a real follower to a real source. Everything around them is a fake that records its steps. Each side has the groups 1
// and 2, and each group has the queue with its number.
type world struct {
	t                *testing.T
	primary, standby *store

	mu            sync.Mutex
	steps         []string
	failures      map[string]error // the step fails once
	primaryEpochs map[uint64]uint64
	primaryLevel  uint64
	standbyLevel  uint64
	marks         map[uint64]int // how often each group of the standby was marked as a copy
	roundBytes    uint64
	deadLettering []queue.ID
	slowAdditions bool
	damaged       bool
	ahead         queue.FreezeState // of the standby's groups, unless its epoch is below the pair's
	stray         bool              // the standby's group 2 also has queue 1
	reverts       *revert.Record
	recoveries    uint64 // of the standby's group 1
	cut           bool

	backlog                                  map[queue.ID]int // the passes that a queue's additions take beyond the first
	otherHistory                             map[uint64]bool  // by group
	lostRetained                             uint64
	loseInRound                              bool
	risky                                    bool
	noSpace                                  bool
	primaryBytes, standbyBytes, lackingBytes uint64 // in each group
	shortage                                 uint64
	noMemory                                 bool
	sharedBytes                              uint64 // part of lackingBytes
	tiered                                   tieredBytes

	silent      uint64                    // the primary's group that does not respond
	primaryNext uint64                    // of the primary's queue 2
	copies      map[uint64]queue.Position // the standby's positions, by queue
	deleted     bool                      // the primary has deleted queue 2
	deletions   source.Deletions
	noted       bool // deletions has that deletion, as one in group 3 of a queue with dead letters
	unnumbered  bool // the standby reports no position for queue 2
}

// tieredBytes are the parts of a group's sizes that belong to tiered streams. The offloaded part is the standby's.
type tieredBytes struct{ primary, standby, lacking, offloaded uint64 }

// run runs a test in virtual time. The follower starts with the first call of world.sleep.
func run(t *testing.T, test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		since := pair.Progress{Since: time.Now()}
		w := &world{
			t: t, failures: map[string]error{}, primaryEpochs: map[uint64]uint64{1: 0, 2: 0}, primaryLevel: 5, standbyLevel: 5, lackingBytes: 1,
			primary: &store{state: pair.State{ID: "p", Generation: 1, Role: pair.Primary, Progress: since}},
			standby: &store{state: pair.State{ID: "p", Generation: 1, Role: pair.Standby, Frozen: true, Progress: since}},
		}
		w.reverts = revert.NewRecord(slog.New(slog.DiscardHandler))
		f := w.newFollower(w.newSource())
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { time.Sleep(time.Millisecond); f.Run(ctx) })
		defer running.Wait()
		defer cancel()
		test(w)
	})
}

func (w *world) newSource() *source.Source {
	w.deletions.Note([]topology.Change{{Kind: topology.Reset}}, 0, nil)
	return source.New(source.Config{
		Deletions: &w.deletions, Unlisted: func() (map[uint64]uint64, []uint64) { return map[uint64]uint64{}, nil },
		Store: w.primary, Groups: primaryGroups{groups{w}}, Definitions: definitions{w}, Parts: []round.Part{part{w}}, Now: time.Now, Uses: w.uses,
		RecoveryEpochs: func() (m map[uint64]uint64) { w.set(func() { m = maps.Clone(w.primaryEpochs) }); return m },
		Level:          func() (n uint64) { w.set(func() { n = w.primaryLevel }); return n },
		MetaLineage: func(lineage.Point) (last lineage.Point, same bool) {
			w.set(func() { same = !w.otherHistory[0] })
			return lineage.Point{Term: 1, Index: uint64(time.Now().UnixNano())}, same
		},
		Defined: func(id queue.ID) bool { return id <= 3 }, Logger: slog.New(slog.DiscardHandler),
	})
}

func (w *world) newFollower(s *source.Source) *follower.Follower {
	defined := topology.New()
	for group := range uint64(2) {
		q := topology.Queue{VHost: "/", Name: fmt.Sprint("q", group), Durable: true, Group: group + 1}
		if _, err := defined.Apply(topology.DeclareQueue{Queue: q}); err != nil {
			w.t.Fatal(err)
		}
	}
	return follower.New(follower.Config{
		Reverts: w.reverts, Store: w.standby, Caller: caller{w, s}, Groups: groups{w}, Definitions: definitions{w}, Parts: []round.Part{part{w}},
		NewWriter:         func(pair.State) round.Writer { return &writer{w: w} },
		LostRetained:      func(context.Context, lineage.Point) (lineage.Point, bool, error) { return lineage.Point{}, false, nil },
		BeginRound:        func(bytes uint64) { w.set(func() { w.roundBytes = bytes }) },
		View:              func(read func(*topology.Topology)) { read(defined) },
		RecoveryEpochs:    func() (m map[uint64]uint64) { w.set(func() { m = map[uint64]uint64{1: w.recoveries, 2: 0} }); return m },
		Unlisted:          func() (map[uint64]uint64, []uint64) { return map[uint64]uint64{9: 1}, nil },
		Uses:              w.uses,
		MetaRecoveryEpoch: func() uint64 { return 0 },
		DiskShortage:      func() (n uint64) { w.set(func() { n = w.shortage }); return n },
		Level:             func() (n uint64) { w.set(func() { n = w.standbyLevel }); return n }, Now: time.Now, Logger: slog.New(slog.DiscardHandler),
	})
}

func (*world) uses() map[uint64]round.Use { return map[uint64]round.Use{1: round.Used, 2: round.Used} }

func (w *world) set(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
}

func (w *world) step(name string) (err error) {
	w.set(func() {
		w.steps, err = append(w.steps, name), w.failures[name]
		delete(w.failures, name)
	})
	return err
}

// sleep returns the steps of the next period, without repeating consecutive ones.
func (w *world) sleep(d time.Duration) (steps string) {
	time.Sleep(d)
	synctest.Wait()
	w.set(func() { steps, w.steps = strings.Join(slices.Compact(w.steps), ", "), nil })
	return steps
}

type store struct {
	mu    sync.Mutex
	state pair.State
}

func (s *store) change(f func(*pair.State)) pair.State {
	s.mu.Lock()
	defer s.mu.Unlock()
	f(&s.state)
	return s.state
}

func (s *store) Get() pair.State                             { return s.change(func(*pair.State) {}) }
func (s *store) Current(context.Context) (pair.State, error) { return s.Get(), nil }
func (s *store) Watch(func())                                {}

func (s *store) Set(_ context.Context, next pair.State) (pair.State, error) {
	return s.change(func(old *pair.State) { *old = old.Replace(next) }), nil
}

func (s *store) SetProgress(_ context.Context, _ pair.State, p pair.Progress) error {
	s.change(func(old *pair.State) { old.Progress = p })
	return nil
}

type caller struct {
	w      *world
	source *source.Source
}

type response struct{ bytes.Buffer }

func (*response) Flush() error { return nil }

func (c caller) Call(ctx context.Context, _ pair.Peer, _ string, request []byte) (io.ReadCloser, error) {
	var cut bool
	if c.w.set(func() { cut = c.w.cut }); cut {
		return nil, errors.New("unreachable")
	}
	var r response
	return io.NopCloser(&r), c.source.Serve(ctx, bytes.NewReader(request), &r)
}

type groups struct{ w *world }

func (g groups) Start(_ context.Context, group, _ uint64) (round.Capture, error) {
	return capture{g.w, queue.ID(group)}, g.w.step("start")
}

func (g groups) Status(_ context.Context, group, _ uint64) (s round.GroupStatus, _ error) {
	s.Epoch, s.Frozen, s.Positions = g.w.standby.Get().Epoch, true, []round.QueuePosition{{Queue: queue.ID(group)}}
	g.w.set(func() { s.Damaged, s.Bytes, s.LostRetained = g.w.damaged, g.w.standbyBytes, g.w.lostRetained })
	g.w.set(func() { s.Tiered, s.Offloaded = g.w.tiered.standby, g.w.tiered.offloaded })
	g.w.set(func() {
		if g.w.marks[group] > 0 {
			s.History = "\x00\x00\x00\x00" // the meta group, before its first entry
		}
		if g.w.ahead.Epoch >= s.Epoch {
			s.FreezeState = g.w.ahead
		}
		if s.Positions[0].Position = g.w.copies[group]; g.w.unnumbered && group == 2 {
			s.Positions = nil
		}
		if g.w.stray && group == 2 {
			s.Positions = append(s.Positions, round.QueuePosition{Queue: 1, Position: queue.Position{Next: 100}})
		}
	})
	return s, nil
}

type primaryGroups struct{ groups }

func (g primaryGroups) Status(ctx context.Context, group, since uint64) (round.GroupStatus, error) {
	s, err := g.groups.Status(ctx, group, since)
	g.w.set(func() {
		if group == 2 {
			s.Positions = []round.QueuePosition{{Queue: 2, Position: queue.Position{Next: g.w.primaryNext}}}
		}
		if group == g.w.silent {
			err = errors.New("no leader")
		}
	})
	return s, err
}

func (groups) PromotedPositions(context.Context, uint64) ([]round.QueuePosition, error) {
	return nil, errors.ErrUnsupported
}

func (groups) PositionsAt(context.Context, uint64, lineage.Point) ([]round.QueuePosition, error) {
	return nil, errors.ErrUnsupported
}

func (g groups) Propose(_ context.Context, group uint64, batch []byte) ([]queue.Result, error) {
	if commands, err := queue.Decode(batch); err == nil && len(commands) == 1 {
		if c, ok := commands[0].(queue.Mirroring); ok && c.History != "" {
			g.w.set(func() { xmaps.Put(&g.w.marks, group, g.w.marks[group]+1) })
			return nil, nil
		}
	}
	return nil, errors.Join(g.w.step("propose"), errors.ErrUnsupported)
}

type capture struct {
	w     *world
	queue queue.ID
}

func (c capture) Started() (s round.GroupStatus) {
	s.Epoch, s.Frozen = 7, c.w.primary.Get().Frozen
	c.w.set(func() {
		s.Bytes, s.Tiered, s.HasRetained, s.LostRetained = c.w.primaryBytes, c.w.tiered.primary, true, c.w.lostRetained
	})
	return s
}

func (c capture) Cut(context.Context, lineage.Point) (cut round.Cut, _ error) {
	c.w.set(func() { cut = round.Cut{Changed: []queue.ID{c.queue, 99}, DeadLettering: c.w.deadLettering} })
	c.w.set(func() {
		cut.Last, cut.OtherHistory = lineage.Point{Term: 1, Index: uint64(time.Now().UnixNano())}, c.w.otherHistory[uint64(c.queue)]
		if c.w.loseInRound {
			c.w.loseInRound, c.w.lostRetained = false, c.w.lostRetained+1
		}
	})
	return cut, c.w.step("cut")
}

func (c capture) Select(_ context.Context, queues []round.QueuePosition) (b round.Backlog, _ error) {
	if len(queues) != 1 || queues[0].Queue != c.queue || queues[0].Next != 0 {
		c.w.t.Errorf("selected %v, want only queue %d from its start", queues, c.queue)
	}
	c.w.set(func() {
		b = round.Backlog{Bytes: c.w.lackingBytes - c.w.sharedBytes, Shared: c.w.sharedBytes, Tiered: c.w.tiered.lacking}
	})
	return b, nil
}

func (c capture) Additions(_ uint64, emit round.Emit) (unfinished int, _ error) {
	var slow bool
	piece := "add"
	c.w.set(func() {
		if slow, unfinished = c.w.slowAdditions, c.w.backlog[c.queue]; c.w.backlog != nil {
			piece, c.w.backlog[c.queue] = fmt.Sprint("add ", c.queue), max(unfinished-1, 0)
		}
	})
	if slow {
		time.Sleep(20 * time.Second)
	}
	return unfinished, errors.Join(emit(c.queue, []byte(piece)), c.w.step("send additions"))
}

func (c capture) Removals(early round.Early, emit round.Emit) error {
	return emit(c.queue, []byte([]string{"remove", "trim streams", "remove early"}[early]))
}

func (capture) Close() {}

type definitions struct{ w *world }

func (d definitions) Export(context.Context) (round.Export, error) {
	e := round.Export{Data: []byte("d"), Digest: "d", Queues: map[queue.ID]uint64{1: 1, 2: 2}}
	d.w.set(func() {
		if d.w.deleted {
			e.Digest, e.Queues = "without 2", map[queue.ID]uint64{1: 1}
		}
		if d.w.deleted && !d.w.noted {
			q := &topology.Queue{ID: 2, Group: 3, Delays: "x"}
			changes := []topology.Change{{Kind: topology.QueueAdded, Queue: q}, {Kind: topology.QueueRemoved, Queue: q}}
			d.w.deletions.Note(changes, uint64(time.Now().UnixNano()), nil)
			d.w.noted = true
		}
	})
	return e, d.w.step("export")
}

func (d definitions) Import(_ context.Context, p pair.State, _ []byte, remove bool) (kept bool, _ error) {
	var risky bool
	if d.w.set(func() { risky = d.w.risky }); risky && !remove && !p.Progress.GivenUp {
		return false, round.ErrRisky
	}
	if remove {
		return false, d.w.step("import and delete")
	}
	return true, d.w.step("import")
}

func (definitions) Revision() uint64 { return 0 }

type part struct{ w *world }

func (p part) Read(context.Context, pair.State, []byte) (round.PartChanges, error) {
	return p, p.w.step("read part")
}

func (p part) Copy(pair.State) round.PartCopy                      { return p }
func (part) Send(_ context.Context, emit func([]byte) error) error { return emit([]byte("part")) }
func (part) Close()                                                {}
func (part) Cursor(context.Context) ([]byte, error)                { return nil, nil }
func (p part) Apply(context.Context, []byte) error                 { return p.w.step("apply part") }
func (p part) Finish(context.Context) error                        { return p.w.step("commit part") }

type writer struct {
	w       *world
	pending bool
}

func (w *writer) Write(_ context.Context, _ round.Target, piece []byte) error {
	var noSpace, noMemory bool
	switch w.w.set(func() { noSpace, noMemory = w.w.noSpace, w.w.noMemory }); {
	case string(piece) != "add":
	case noSpace:
		return round.ErrNoSpace
	case noMemory:
		return round.ErrNoMemory
	}
	w.pending = true
	return w.w.step(string(piece))
}

func (*writer) WriteShared(context.Context, []round.Target, []byte) error {
	return errors.ErrUnsupported
}

func (w *writer) Flush(context.Context) error {
	if !w.pending {
		return nil
	}
	w.pending = false
	return w.w.step("commit")
}

func (*writer) Close() {}
