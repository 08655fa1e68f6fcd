package queuecopy

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/lineage"
)

const (
	epoch = 3
	shift = 10
)

// fakeGroup is a group with one replica, and the hold on its log.
type fakeGroup struct {
	mu       sync.Mutex
	state    *queue.State
	log      [][]byte
	released bool
}

// newGroup returns a group with the queues first and first+1.
func newGroup(t *testing.T, first queue.ID, frozen bool) *fakeGroup {
	g := &fakeGroup{state: queue.NewState()}
	g.do(t, queue.Level{Level: level.Fifth}, queue.Freeze{Epoch: epoch, Frozen: frozen},
		queue.Configure{Queue: first, Settings: queue.Settings{VHost: "/", Name: "a"}},
		queue.Configure{Queue: first + 1, Settings: queue.Settings{VHost: "/", Name: "b"}})
	return g
}

func (g *fakeGroup) propose(_ context.Context, _ uint64, batch []byte) ([]queue.Result, error) {
	if err := queue.Verify(batch); err != nil {
		return nil, err
	}
	commands, _ := queue.Decode(batch)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.log = append(g.log, batch)
	results, _ := g.state.Apply(queue.Entry{Index: uint64(len(g.log)), AppendedAt: time.Unix(1, 0), Commands: commands})
	return results, nil
}

func (g *fakeGroup) do(t *testing.T, cs ...queue.Command) {
	t.Helper()
	if _, err := g.propose(t.Context(), 1, queue.EncodeCommands(cs...)); err != nil {
		t.Fatal(err)
	}
}

func (g *fakeGroup) publish(t *testing.T, id queue.ID, messages, size int) {
	t.Helper()
	var b queue.Builder
	for range messages {
		b.Add([]queue.ID{id}, &queue.Message{Body: make([]byte, size), TTL: queue.NoTTL, Extensions: queue.Extensions(nil).AppendOwner(1)})
	}
	session := queue.Session{Incarnation: 1, Epoch: 1}
	if _, err := g.propose(t.Context(), 1, b.Seal(session, g.state.LastSeq(session)+1)); err != nil {
		t.Fatal(err)
	}
}

func (g *fakeGroup) InspectChanges(since uint64, inspect func(*queue.State, uint64, uint64)) error {
	g.Locked(func(s *queue.State) { inspect(s, uint64(len(g.log)), since) })
	return nil
}

func (g *fakeGroup) Locked(inspect func(*queue.State)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	inspect(g.state)
}

func (g *fakeGroup) Payload(index uint64) ([]byte, error) { return g.log[index-1], nil }
func (g *fakeGroup) ReadSegment(queue.Segment, uint64, *queue.StreamBuffer, int) error {
	return errors.ErrUnsupported
}
func (g *fakeGroup) Cut() (map[queue.ID]*queue.Capture, error) { return nil, nil }
func (g *fakeGroup) Release()                                  { g.released = true }

// selected returns a capture of all queues of the primary that is ready for Additions.
func selected(t *testing.T, primary, standby *fakeGroup, memory *budget.Budget) (*Capture, error) {
	c, err := start(primary, primary, 0, memory)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	cut, err := c.Cut(t.Context(), lineage.Point{})
	if err != nil {
		t.Fatal(err)
	}
	var queues []round.QueuePosition
	for _, id := range cut.Changed {
		queues = append(queues, round.QueuePosition{Queue: id, Position: standby.state.Queue(id + shift).Position()})
	}
	_, err = c.Select(t.Context(), queues)
	return c, err
}

func configFor(standby *fakeGroup) WriterConfig {
	readdress := func(_ queue.Extensions, shift int64) queue.Extensions {
		return queue.Extensions(nil).AppendOwner(queue.Owner(shift))
	}
	return WriterConfig{Epoch: epoch, Shift: shift, Propose: standby.propose, Readdress: readdress}
}

func runRound(t *testing.T, primary, standby *fakeGroup, cfg WriterConfig) error {
	c, err := selected(t, primary, standby, cfg.Memory)
	if err != nil {
		return err
	}
	defer c.Close()
	w := NewWriter(cfg)
	defer w.Close()
	emit := func(id queue.ID, piece []byte) error {
		return w.Write(t.Context(), round.Target{Queue: id + shift, Group: 1, Name: fmt.Sprint(id)}, piece)
	}
	_, err = c.Additions(math.MaxUint64, emit)
	return errors.Join(err, w.Flush(t.Context()), c.Removals(round.NotEarly, emit), w.Flush(t.Context()))
}

func TestRoundCopiesWithinAnyBudget(t *testing.T) {
	for _, limit := range []int64{1 << 20, 1 << 30} {
		synctest.Test(t, func(t *testing.T) {
			primary, standby := newGroup(t, 1, false), newGroup(t, 1+shift, true)
			primary.publish(t, 1, 4000, 1000)
			primary.publish(t, 2, 1, 3<<20)
			cfg := configFor(standby)
			cfg.Memory = budget.New(limit)
			cfg.Propose = func(ctx context.Context, group uint64, batch []byte) ([]queue.Result, error) {
				time.Sleep(time.Second / time.Duration(len(batch))) // a later, larger batch could overtake this one
				return standby.propose(ctx, group, batch)
			}
			if err := runRound(t, primary, standby, cfg); err != nil {
				t.Fatal(err)
			}
			want := primary.state.Totals()
			if got := standby.state.Totals(); got != want || standby.state.Usage().Owners[shift] != want.Bytes {
				t.Errorf("totals %+v and usage %+v, want %+v and readdressed messages", got, standby.state.Usage(), want)
			}
			if limit == 1<<30 && len(standby.log) > 8 {
				t.Errorf("%d entries for 7 MiB", len(standby.log))
			}
			if held := cfg.Memory.Traffic(); held != 0 || !primary.released {
				t.Errorf("%d bytes are still held, and the log is released: %v", held, primary.released)
			}
		})
	}
}

func TestRoundErrors(t *testing.T) {
	failed := errors.New("no leader")
	for name, c := range map[string]struct {
		prepare func(t *testing.T, primary, standby *fakeGroup, cfg *WriterConfig)
		want    error
	}{
		"a later follower": {func(t *testing.T, _, standby *fakeGroup, _ *WriterConfig) {
			standby.do(t, queue.Freeze{Epoch: epoch + 1, Frozen: true})
		}, errEpoch},
		"a failed proposal": {func(_ *testing.T, _, _ *fakeGroup, cfg *WriterConfig) {
			cfg.Propose = func(context.Context, uint64, []byte) ([]queue.Result, error) { return nil, failed }
		}, failed},
		"a lost message": {func(t *testing.T, _, standby *fakeGroup, _ *WriterConfig) {
			standby.do(t, queue.Settle{Queue: 1 + shift, Kind: queue.Corrupt, Ranges: []queue.Range{{First: 2, Last: 2}}})
		}, round.ErrDiverged},
		"a copy that is ahead": {func(t *testing.T, primary, _ *fakeGroup, _ *WriterConfig) {
			primary.state = newGroup(t, 1, false).state
		}, round.ErrDiverged},
	} {
		t.Run(name, func(t *testing.T) {
			primary, standby := newGroup(t, 1, false), newGroup(t, 1+shift, true)
			primary.publish(t, 1, 3, 10)
			cfg := configFor(standby)
			if err := runRound(t, primary, standby, cfg); err != nil {
				t.Fatal(err)
			}
			c.prepare(t, primary, standby, &cfg)
			if err := runRound(t, primary, standby, cfg); !errors.Is(err, c.want) {
				t.Errorf("the round returns %v, want %v", err, c.want)
			}
		})
	}
}

func TestWriterRefusesEverythingAfterAMalformedPiece(t *testing.T) {
	standby := newGroup(t, 1+shift, true)
	w := NewWriter(configFor(standby))
	defer w.Close()
	written := w.Write(t.Context(), round.Target{Queue: 1 + shift, Group: 1}, []byte{level.Fifth, 1})
	if flushed := w.Flush(t.Context()); !errors.Is(written, round.ErrMalformed) || flushed == nil || len(standby.log) != 1 {
		t.Errorf("Write = %v, Flush = %v, and the log has %d entries", written, flushed, len(standby.log))
	}
}

func TestCloseEndsRunningAdditions(t *testing.T) {
	primary, standby := newGroup(t, 1, false), newGroup(t, 1+shift, true)
	primary.publish(t, 1, 1000, 1000)
	c, err := selected(t, primary, standby, nil)
	if err != nil {
		t.Fatal(err)
	}
	pieces := 0
	_, err = c.Additions(math.MaxUint64, func(queue.ID, []byte) error {
		pieces++
		c.Close()
		return nil
	})
	if !errors.Is(err, errClosed) || pieces != 1 {
		t.Errorf("Additions = %v after %d pieces", err, pieces)
	}
}

func TestReplacedStateFailsTheCapture(t *testing.T) {
	primary := newGroup(t, 1, false)
	c, err := start(primary, primary, 0, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	primary.state = queue.NewState()
	if _, err := c.Cut(t.Context(), lineage.Point{}); !errors.Is(err, errReplaced) {
		t.Errorf("Cut = %v", err)
	}
}

func TestASharedMessageIsStoredOncePerGroup(t *testing.T) {
	const size = 100_000
	for _, groups := range [][2]uint64{{0, 0}, {0, 1}} {
		primary, standby := newGroup(t, 1, false), []*fakeGroup{newGroup(t, 1+shift, true), newGroup(t, 1+shift, true)}
		var b queue.Builder
		b.Add([]queue.ID{1, 2}, &queue.Message{TTL: queue.NoTTL, Body: make([]byte, size)})
		for _, batch := range [][]byte{queue.EncodeCommands(queue.Level{Level: 6}), b.Seal(queue.Session{Incarnation: 9, Epoch: 1}, 1)} {
			if _, err := primary.propose(t.Context(), 1, batch); err != nil {
				t.Fatal(err)
			}
		}
		c, err := selected(t, primary, standby[0], nil)
		if err != nil {
			t.Fatal(err)
		}
		var stored [2]int
		w := NewWriter(WriterConfig{Epoch: epoch, Propose: func(ctx context.Context, group uint64, batch []byte) ([]queue.Result, error) {
			stored[group] += len(batch) / size
			return standby[group].propose(ctx, 1, batch)
		}})
		_, err = c.Additions(math.MaxUint64, func(_ queue.ID, piece []byte) error {
			var to []round.Target
			for _, id := range queue.SharedPieceQueues(piece) {
				to = append(to, round.Target{Queue: id + shift, Group: groups[id-1]})
			}
			return w.WriteShared(t.Context(), to, piece)
		})
		if err = errors.Join(err, w.Flush(t.Context())); err != nil || stored != [2]int{1, int(groups[1])} || c.bytes > 2*size-1 {
			t.Errorf("groups %v store %v bodies, and the estimate is %d bytes: %v", groups, stored, c.bytes, err)
		}
		for i, group := range groups {
			if n := standby[group].state.Queue(queue.ID(i+1) + shift).Messages(); n != 1 {
				t.Errorf("groups %v: queue %d has %d messages", groups, i+1, n)
			}
		}
		w.Close()
		c.Close()
	}
}
