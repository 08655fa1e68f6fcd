package groups

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"reflect"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/transient"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/lineage"
	"github.com/warrenmq/warren/internal/wait"
)

// fake is a leader with its replica, its captures and its alarms.
type fake struct {
	*transient.Log
	positions []round.QueuePosition
	pieces    [][]byte
	selectErr error

	notLeading, open, strict    atomic.Int32
	applied                     atomic.Int64
	lowDisk, lowMemory, blocked atomic.Bool
}

func (f *fake) Retry(ctx context.Context, _ uint64, request func(context.Context, string) error) error {
	for {
		if err := request(ctx, "leader"); err == nil || !wait.Sleep(ctx, 100*time.Millisecond) {
			return err
		}
	}
}

func (f *fake) BlockedOn(string, []string) (string, <-chan struct{}, bool) {
	if f.lowMemory.Load() {
		return "low on memory", nil, f.blocked.Load()
	}
	return "low on disk", nil, f.blocked.Load()
}

func (f *fake) AwaitCommitted(_ context.Context, trustLease bool) error {
	if !trustLease {
		f.strict.Add(1)
	}
	return nil
}

func (f *fake) LowDisk() bool                           { return f.lowDisk.Load() }
func (f *fake) AwaitTransactions(context.Context) error { return nil }
func (f *fake) AppliedBytes() int64                     { return f.applied.Load() }
func (f *fake) start(uint64) (round.Capture, error)     { f.open.Add(1); return f, nil }
func (f *fake) Close()                                  { f.open.Add(-1) }

func (f *fake) Removals(early round.Early, emit round.Emit) error {
	return emit(2, []byte{byte(early)})
}

func (f *fake) CheckHeadroom(int64) error {
	if f.lowDisk.Load() {
		return errors.New("no headroom")
	}
	return nil
}

func (f *fake) Started() round.GroupStatus {
	return round.GroupStatus{FreezeState: queue.FreezeState{Epoch: 1, Frozen: true, Damaged: true, History: "\xff"}, Index: 2, Level: 5, Prepared: 3,
		Bytes: 4, Tiered: 9, Offloaded: 8, LostQueues: 7, HasRetained: true, LostRetained: 6}
}

func (f *fake) status(uint64) round.GroupStatus {
	s := f.Started()
	s.Positions = f.positions
	return s
}

func (f *fake) Cut(_ context.Context, copied lineage.Point) (cut round.Cut, _ error) {
	cut.Last, cut.OtherHistory = copied, true
	for _, p := range f.positions {
		cut.Changed = append(cut.Changed, p.Queue)
	}
	cut.DeadLettering = []queue.ID{3}
	return cut, nil
}

func (f *fake) Select(_ context.Context, queues []round.QueuePosition) (round.Backlog, error) {
	if f.selectErr == nil && !reflect.DeepEqual(queues, f.positions) {
		return round.Backlog{}, errors.New("the positions differ")
	}
	return round.Backlog{Bytes: 42, Shared: 5, Tiered: 3}, f.selectErr
}

func (f *fake) Additions(share uint64, emit round.Emit) (int, error) {
	for _, piece := range f.pieces {
		if err := emit(1, piece); err != nil {
			return 0, err
		}
	}
	return int(share) - 1, nil
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// onBothNodes runs a test on the leader, and on a node that calls the leader through gRPC.
func onBothNodes(t *testing.T, test func(*testing.T, *Groups, *fake)) {
	for _, self := range []string{"leader", "other"} {
		t.Run(self, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := &fake{Log: transient.NewLog(1<<20, func([]queue.ID) {})}
				listener, server := bufconn.Listen(1<<16), grpc.NewServer()
				conn, err := grpc.NewClient("passthrough:///leader", grpc.WithTransportCredentials(insecure.NewCredentials()),
					grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }))
				must(t, err)
				defer conn.Close()
				g := New(Config{
					Self: self, Leaders: f, Alarms: f, Replicas: func(uint64) []string { return nil },
					Conn: func(string) (*grpc.ClientConn, error) { return conn, nil },
				})
				g.local.open = func(uint64) (replica, error) {
					if f.notLeading.Add(-1) >= 0 {
						return nil, leader.ErrNotLeading
					}
					return f, nil
				}
				g.Register(server)
				go server.Serve(listener)
				defer server.Stop()
				test(t, g, f)
			})
		})
	}
}

func TestRoundCarriesLongListsAndLargePieces(t *testing.T) {
	onBothNodes(t, func(t *testing.T, g *Groups, f *fake) {
		for i := range uint64(2*listPart + 1) {
			p := queue.Position{Next: i, Scheduled: 1, DeadLetter: 2, Rest: []byte{3}}
			f.positions = append(f.positions, round.QueuePosition{Queue: queue.ID(i + 1), Position: p})
		}
		f.pieces = [][]byte{[]byte("a"), bytes.Repeat([]byte("large"), 1<<20), []byte("b")}
		f.notLeading.Store(2)
		status, err := g.Status(t.Context(), 1, 0)
		if want := f.status(0); err != nil || !reflect.DeepEqual(status, want) {
			t.Fatalf("Status returned %d positions, %v", len(status.Positions), err)
		}
		c, err := g.Start(t.Context(), 1, 0)
		must(t, err)
		time.Sleep(time.Minute) // the capture outlives the timeouts of Start
		copied := lineage.Point{Term: 1, Began: 2, Index: 3}
		cut, err := c.Cut(t.Context(), copied)
		if want, _ := f.Cut(t.Context(), copied); err != nil || !reflect.DeepEqual(cut, want) || f.strict.Load() != 1 {
			t.Fatalf("Cut returned %d queues, %v, after %d strict barriers", len(cut.Changed), err, f.strict.Load())
		}
		backlog := round.Backlog{Bytes: 42, Shared: 5, Tiered: 3}
		if n, err := c.Select(t.Context(), f.positions); n != backlog || err != nil || !reflect.DeepEqual(c.Started(), f.Started()) {
			t.Fatalf("Select returned %d, %v; started at %+v", n, err, c.Started())
		}
		var got [][]byte
		collect := func(_ queue.ID, piece []byte) error { got = append(got, bytes.Clone(piece)); return nil }
		if n, err := c.Additions(8, collect); n != 7 || err != nil {
			t.Fatalf("Additions returned %d, %v", n, err)
		}
		must(t, c.Removals(round.EarlyAll, collect))
		c.Close()
		synctest.Wait()
		if !reflect.DeepEqual(got, append(f.pieces, []byte{byte(round.EarlyAll)})) || f.open.Load() != 0 {
			t.Errorf("received %d pieces; %d captures are open", len(got), f.open.Load())
		}
	})
}

func TestErrorsKeepTheirKind(t *testing.T) {
	onBothNodes(t, func(t *testing.T, g *Groups, f *fake) {
		for _, kind := range []error{round.ErrDiverged, round.ErrMalformed} {
			f.selectErr = fmt.Errorf("queue 1: %w", kind)
			c, err := g.Start(t.Context(), 1, 0)
			must(t, err)
			if _, err := c.Select(t.Context(), nil); !errors.Is(err, kind) || err.Error() != f.selectErr.Error() {
				t.Errorf("%v came back as %v", f.selectErr, err)
			}
			c.Close()
			synctest.Wait()
		}
		f.notLeading.Store(1 << 20)
		if _, err := g.Status(t.Context(), 1, 0); !errors.Is(err, leader.ErrNotLeading) {
			t.Errorf("a leaderless group returned %v", err)
		}
	})
}

func TestBlockedStandbyCannotKeepACaptureOpen(t *testing.T) {
	onBothNodes(t, func(t *testing.T, g *Groups, f *fake) {
		f.pieces = [][]byte{{1}, make([]byte, 32<<20), {2}} // more than gRPC buffers
		for name, provoke := range map[string]func(){
			"time":   func() { time.Sleep(maxCaptureTime) },
			"alarm":  func() { f.lowDisk.Store(true); f.applied.Add(minHeldBytes + 1) },
			"growth": func() { f.applied.Add(maxHeldBytes + 1) },
		} {
			c, err := g.Start(t.Context(), 1, 0)
			must(t, err)
			_, err = c.Additions(1, func(_ queue.ID, piece []byte) error {
				if piece[0] == 1 {
					provoke()
					time.Sleep(2 * diskPoll)
				}
				if f.open.Load() != 0 {
					t.Errorf("%s: the capture is still open", name)
				}
				return nil
			})
			if err == nil {
				t.Errorf("%s: the additions look complete", name)
			}
			c.Close()
			f.lowDisk.Store(false)
		}
	})
}

func TestDiskAlarmSparesACaptureThatHoldsLittle(t *testing.T) {
	onBothNodes(t, func(t *testing.T, g *Groups, f *fake) {
		f.lowDisk.Store(true)
		c, err := g.Start(t.Context(), 1, 0)
		must(t, err)
		defer c.Close()
		discard := func(queue.ID, []byte) error { return nil }
		f.applied.Add(minHeldBytes)
		time.Sleep(5 * diskPoll)
		_, err = c.Additions(1, discard)
		must(t, err)
		f.applied.Add(maxHeldBytes) // the log is released by now
		time.Sleep(5 * diskPoll)
		must(t, c.Removals(round.NotEarly, discard))
	})
}

func TestSmallRoundsPassAnAlarmUpToALimit(t *testing.T) {
	onBothNodes(t, func(t *testing.T, g *Groups, f *fake) {
		const size = alarmAllowance / 16
		passes := func(group uint64) bool {
			var b queue.Builder
			b.Add([]queue.ID{9}, &queue.Message{TTL: queue.NoTTL, Body: make([]byte, size-1024)})
			_, err := g.Propose(t.Context(), group, b.SealCarried())
			return !errors.Is(err, round.ErrNoSpace) // the fake log may be full
		}
		for range 2 {
			f.blocked.Store(true)
			if g.BeginRound(alarmAllowance); passes(1) {
				t.Fatal("a large round has passed")
			}
			g.BeginRound(size) // too low an estimate
			for i := range uint64(17) {
				if got := passes(1 + i%2); got != (i < 16) {
					t.Fatalf("batch %d passed: %v", i, got)
				}
			}
			f.blocked.Store(false)
			g.BeginRound(0)
		}
	})
}

func TestCapturesAreLimitedAndEndWithTheirContext(t *testing.T) {
	onBothNodes(t, func(t *testing.T, g *Groups, f *fake) {
		for range 2 {
			ctx, cancel := context.WithCancel(t.Context())
			for i := range maxCaptures + 1 {
				if _, err := g.Start(ctx, 1, 0); (err != nil) != (i == maxCaptures) {
					t.Errorf("capture %d returned %v", i, err)
				}
			}
			cancel()
			synctest.Wait()
			if f.open.Load() != 0 {
				t.Errorf("%d captures are open", f.open.Load())
			}
		}
	})
}

func TestProposeReturnsResultsAndOnlyMessagesWaitForAlarms(t *testing.T) {
	onBothNodes(t, func(t *testing.T, g *Groups, f *fake) {
		f.blocked.Store(true)
		f.notLeading.Store(1)
		results, err := g.Propose(t.Context(), 1, queue.EncodeCommands(queue.Freeze{Epoch: 1, Frozen: true},
			queue.Configure{Queue: 9}, queue.Freeze{Epoch: 2, ForcedEpoch: 2}, queue.Forget{Queue: 8}))
		want := []queue.Result{{Status: queue.Applied}, {Status: queue.Applied}, {Status: queue.Applied}, {Status: queue.NoQueue}}
		if !reflect.DeepEqual(results, want) {
			t.Errorf("Propose returned %+v, %v", results, err)
		}
		if list, err := g.PromotedPositions(t.Context(), 1); err != nil || len(list) != 1 || list[0].Queue != 9 || list[0].Next != 1 {
			t.Errorf("PromotedPositions returned %+v, %v", list, err)
		}
		var b queue.Builder
		b.Add([]queue.ID{9}, &queue.Message{TTL: queue.NoTTL})
		began := time.Now()
		_, err = g.Propose(t.Context(), 1, b.SealCarried())
		if !errors.Is(err, round.ErrNoSpace) || time.Since(began) != diskPatience {
			t.Errorf("messages during a disk alarm returned %v after %v", err, time.Since(began))
		}
		f.lowMemory.Store(true)
		b.Add([]queue.ID{9}, &queue.Message{TTL: queue.NoTTL})
		began = time.Now()
		_, err = g.Propose(t.Context(), 1, b.SealCarried())
		if !errors.Is(err, round.ErrNoMemory) || time.Since(began) != alarmPatience {
			t.Errorf("messages during a memory alarm returned %v after %v", err, time.Since(began))
		}
		f.blocked.Store(false)
		if _, err := g.Propose(t.Context(), 1, []byte{1, 2, 3}); !errors.Is(err, round.ErrMalformed) {
			t.Errorf("a malformed batch returned %v", err)
		}
	})
}
