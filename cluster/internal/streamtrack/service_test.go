package streamtrack

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cluster/internal/streamgroup"
	"github.com/warrenmq/warren/internal/wait"
	pb "github.com/warrenmq/warren/proto"
)

const stream, deleted queue.ID = 1, 2

// fixture is a node that leads one queue group. The stream is declared, but has not reached the group.
type fixture struct {
	*Service
	leader.Log
	t        *testing.T
	stop     func()
	resign   func()
	unleased atomic.Bool
	level    atomic.Uint64

	mu      sync.Mutex
	state   *queue.State
	entries uint64
}

func run(t *testing.T, test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{t: t, state: queue.NewState()}
		f.level.Store(level.Fourth)
		f.Service = New(Config{
			Self: leader.EdgeID{Node: "n"}, Leaders: f, Create: f.create, Exited: func(leader.EdgeID) bool { return false },
			VHost: func(id queue.ID) string { return fmt.Sprint(id / 100) },
			Level: f.level.Load, NodeName: strings.ToUpper, Logger: slog.New(slog.DiscardHandler),
		})
		f.stop = background(func(ctx context.Context) { f.check(f.Run(ctx)) })
		f.lead()
		defer func() { f.stop(); f.resign() }()
		test(f)
	})
}

func background(run func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { run(ctx) })
	synctest.Wait()
	return func() { cancel(); running.Wait() }
}

func (f *fixture) lead() { f.resign = background(func(ctx context.Context) { f.Lead(ctx, 1, f) }) }

func (f *fixture) check(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) GroupOf(id queue.ID) (uint64, bool) { return 1, id != deleted }
func (f *fixture) Leased() bool                       { return !f.unleased.Load() }

func (f *fixture) Flush(context.Context, queue.ID) error { return nil }

func (f *fixture) Retry(ctx context.Context, _ uint64, request func(context.Context, string) error) error {
	for {
		err := request(ctx, "n")
		if err == nil || !wait.Sleep(ctx, 100*time.Millisecond) {
			return err
		}
	}
}

func (f *fixture) Locked(read func(*queue.State)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	read(f.state)
}

func (f *fixture) Propose(batch []byte, done func([]queue.Result, error)) {
	commands, err := queue.Decode(batch)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.entries++
	answers, _ := f.state.Apply(queue.Entry{Index: f.entries, Commands: commands})
	done(answers, err)
}

func (f *fixture) create(_ context.Context, id queue.ID) (err error) {
	f.Propose(queue.EncodeCommands(queue.Configure{Queue: id, Settings: queue.Settings{Stream: true}}), func(_ []queue.Result, e error) { err = e })
	return err
}

// store waits for the result of a store.
func (f *fixture) store(q queue.ID, name string, offset uint64) error {
	done := make(chan error, 1)
	f.Tracking.StoreOffset(q, name, offset, func(err error) { done <- err })
	return <-done
}

func (f *fixture) expectOffset(name string, want uint64) {
	f.t.Helper()
	if got, ok, err := f.Tracking.Offset(f.t.Context(), stream, name); got != want || !ok || err != nil {
		f.t.Fatalf("Offset(%q) = %d, %v, %v; want %d", name, got, ok, err, want)
	}
}

func TestStreamThatHasNotReachedItsGroupIsEmpty(t *testing.T) {
	run(t, func(f *fixture) {
		list, err := f.Tracking.Tracking(f.t.Context(), stream)
		if err != nil || list.Bounds != (leader.StreamBounds{First: 1, Next: 1}) || len(list.Offsets) > 0 {
			t.Errorf("%+v, %v", list, err)
		}
		if _, _, err := f.Tracking.Sequence(f.t.Context(), deleted, "p"); !errors.Is(err, leader.ErrNoQueue) {
			t.Errorf("deleted stream: %v", err)
		}
		f.Tracking.StoreOffset(stream, "c", 7, nil)
		f.expectOffset("c", 7)
	})
}

// The client of an abandoned declaration may have declared the reference elsewhere, and must not be fenced.
func TestAnAbandonedDeclarationIsNotProposed(t *testing.T) {
	run(t, func(f *fixture) {
		ctx, cancel := context.WithCancel(f.t.Context())
		cancel()
		before := f.entries
		_, err := namedPublishers{log: f}.declare(ctx, queue.DeclarePublisher{Queue: stream, Reference: "p"})
		if !errors.Is(err, context.Canceled) || f.entries != before {
			t.Errorf("error %v and %d new log entries, want a cancellation and none", err, f.entries-before)
		}
	})
}

func TestStoresAreCoalesced(t *testing.T) {
	run(t, func(f *fixture) {
		var done atomic.Uint64
		for offset := range uint64(1000) {
			f.Tracking.StoreOffset(stream, "a", offset, func(error) { done.Add(1) })
			f.Tracking.StoreOffset(stream, "b", 1000-offset, nil)
			time.Sleep(time.Millisecond)
		}
		f.expectOffset("a", 999)
		f.expectOffset("b", 1)
		if limit := uint64(time.Second/leader.GatherInterval) + 4; f.entries > limit || done.Load() != 1000 {
			t.Errorf("%d log entries and %d results, want at most %d and 1000", f.entries, done.Load(), limit)
		}
	})
}

func TestDeleteKeepsItsPlaceAmongStores(t *testing.T) {
	run(t, func(f *fixture) {
		f.check(f.store(stream, "other", 0))
		f.Tracking.StoreOffset(stream, "c", 1, nil)
		go func() { time.Sleep(time.Millisecond); f.Tracking.StoreOffset(stream, "c", 2, nil) }()
		if found, err := f.Tracking.DeleteOffset(f.t.Context(), stream, "c"); !found || err != nil {
			t.Errorf("DeleteOffset = %v, %v", found, err)
		}
		f.expectOffset("c", 2)
		if found, err := f.Tracking.DeleteOffset(f.t.Context(), stream, "unknown"); found || err != nil {
			t.Errorf("DeleteOffset of an unknown name = %v, %v", found, err)
		}
	})
}

func TestAbandonedAttemptCannotOverwriteNewerOffset(t *testing.T) {
	run(t, func(f *fixture) {
		f.check(f.store(stream, "c", 1))
		late := &pb.TrackingRequest{Group: 1, Leadership: f.server.leading[1].id, Request: &pb.TrackingRequest_Store{Store: &pb.TrackingChanges{
			Number: f.Tracking.client.numbers.Add(1), Changes: []*pb.TrackingChange{{Queue: uint64(stream), Name: []byte("c"), Offset: 2}},
		}}}
		f.check(f.store(stream, "c", 3))
		if _, err := f.server.serve(f.t.Context(), f.server.cfg.Self, late); !errors.Is(err, errOvertaken) {
			t.Errorf("same leader: %v", err)
		}
		f.resign()
		f.lead()
		if reply, err := f.server.serve(f.t.Context(), f.server.cfg.Self, late); err != nil || reply.Leadership == late.Leadership {
			t.Errorf("new leader: %v, %v", reply, err)
		}
		f.expectOffset("c", 3)
	})
}

func TestReadWithoutLeaseFails(t *testing.T) {
	run(t, func(f *fixture) {
		f.unleased.Store(true)
		ctx, cancel := context.WithTimeout(f.t.Context(), time.Second)
		defer cancel()
		if _, _, err := f.Tracking.Sequence(ctx, stream, "p"); !errors.Is(err, leader.ErrUnavailable) {
			t.Errorf("got %v", err)
		}
	})
}

func TestStoreOutlastsLeaderChangeAndIsCountedUntilThen(t *testing.T) {
	run(t, func(f *fixture) {
		f.resign()
		f.Tracking.StoreOffset(stream, "c", 4, nil)
		time.Sleep(time.Second)
		f.Tracking.StoreOffset(stream, "c", 5, nil)
		if unstored, _ := f.Unstored(); len(unstored) != 1 {
			t.Errorf("without a leader, the unstored offsets are %v", unstored)
		}
		f.lead()
		time.Sleep(time.Second)
		if unstored, failures := f.Unstored(); len(unstored) != 0 || failures != 0 {
			t.Errorf("with a leader, the unstored offsets are %v, and %d have failed", unstored, failures)
		}
		f.stop()
		if got, want := f.Lags(), []leader.ConsumerLag{{Queue: stream, Name: "c", Offset: 5}}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
		if err := f.store(stream, "c", 6); !errors.Is(err, errStopping) {
			t.Errorf("store after the shutdown: %v", err)
		}
	})
}

func TestFailedStoresAreCounted(t *testing.T) {
	run(t, func(f *fixture) {
		expect := func(name string, want error, failures uint64) {
			t.Helper()
			if err := f.store(stream, name, 1); !errors.Is(err, want) || f.Tracking.stores.failures.Load() != failures {
				t.Fatalf("got %v and %d failures, want %v and %d", err, f.Tracking.stores.failures.Load(), want, failures)
			}
		}
		f.level.Store(level.Third)
		expect("c", errLevel, 1)
		f.level.Store(level.Fourth)
		expect(strings.Repeat("c", queue.MaxStreamName+1), errName, 2)
		f.unleased.Store(true)
		expect("c", leader.ErrUnavailable, 3)
		for i := range maxStreamBacklog {
			f.Tracking.StoreOffset(stream, fmt.Sprint(i), 1, nil)
		}
		expect("c", errBacklog, 4)
		f.unleased.Store(false)
		f.expectOffset("0", 1)
		expect("c", errTableFull, 5+maxStreamBacklog-queue.MaxStoredOffsets)
	})
}

func TestLagSkipsGapsAndRemovedMessages(t *testing.T) {
	run(t, func(f *fixture) {
		apply := func(batch []byte) { f.Propose(batch, func(_ []queue.Result, err error) { f.check(err) }) }
		publish := func(number uint64) {
			var b queue.Builder
			for range 5 {
				b.Add([]queue.ID{stream}, &queue.Message{Body: []byte("m"), TTL: queue.NoTTL})
			}
			apply(b.Seal(queue.Session{Incarnation: 1, Epoch: 1}, number))
		}
		f.check(f.store(stream, "new", leader.BeforeFirstOffset))
		f.check(f.store(stream, "past the end", math.MaxUint64-1))
		f.check(f.store(stream, "reading", 3))
		publish(1)
		apply(queue.EncodeCommands(queue.Renew{Queue: stream, Life: 1}, queue.Purge{Queue: stream, Through: 2}))
		publish(2)
		var got []uint64
		for _, l := range f.Lags() {
			got = append(got, l.Lag)
		}
		if want := []uint64{8, 0, 6}; !slices.Equal(got, want) {
			t.Errorf("lags %v, want %v", got, want)
		}
		list, err := f.Tracking.Tracking(f.t.Context(), stream)
		f.check(err)
		if listed, lagging := int64(list.Offsets[0].Value), int64(f.Lags()[0].Offset); listed != -1 || lagging != -1 {
			t.Errorf("a new consumer is listed at the offsets %d and %d, want -1", listed, lagging)
		}
	})
}

func (f *fixture) join(superStream string) (leader.GroupMembership, chan bool, error) {
	changes := make(chan bool, 8)
	m, err := f.Groups.Join(f.t.Context(), stream, leader.GroupMember{Group: "g", SuperStream: superStream, Partition: 1, Changed: func(a bool) { changes <- a }})
	return m, changes, err
}

func TestSuccessorSeesPredecessorsOffset(t *testing.T) {
	run(t, func(f *fixture) {
		stored := func() (offset uint64) {
			f.Locked(func(s *queue.State) { offset, _ = s.Queue(stream).Offset("g") })
			return offset
		}
		first, firstChanges, err := f.join("super")
		f.check(err)
		second, secondChanges, err := f.join("super")
		f.check(err)
		if _, _, err := f.join(""); !errors.Is(err, leader.ErrExclusive) {
			t.Errorf("member without a super stream: %v", err)
		}
		time.Sleep(time.Minute)
		ok, changed := second.MayDeliver()
		if !<-firstChanges || <-firstChanges || ok || len(secondChanges) > 0 {
			t.Fatal("the second member is active before the first has answered its deactivation")
		}
		f.check(f.store(stream, "g", 1)) // the next store has to wait for the gathering interval
		f.Tracking.StoreOffset(stream, "g", 2, nil)
		first.Deactivated()
		<-changed
		if !<-secondChanges || stored() != 2 {
			t.Errorf("the second member starts with offset %d", stored())
		}
		members, err := f.Groups.Members(f.t.Context(), stream)
		if err != nil || len(members) != 2 || members[0].Active || !members[1].Active || members[1].Node != "N" {
			t.Errorf("%+v, %v", members, err)
		}
		f.Tracking.StoreOffset(stream, "g", 3, nil)
		second.Leave()
		if !<-firstChanges || stored() != 3 {
			t.Errorf("the first member resumes with offset %d", stored())
		}
		first.Leave()
		synctest.Wait()
		if err := f.Groups.Activate(f.t.Context(), stream, "g"); !errors.Is(err, leader.ErrNoConsumerGroup) {
			t.Errorf("Activate of an empty group: %v", err)
		}
	})
}

func TestMemberPausesWithoutLeader(t *testing.T) {
	run(t, func(f *fixture) {
		m, changes, err := f.join("")
		f.check(err)
		<-changes
		f.resign()
		time.Sleep(leader.LeaseDuration)
		ok, changed := m.MayDeliver()
		if ok {
			t.Fatal("the lease has not ended")
		}
		f.lead()
		<-changed
		if ok, _ := m.MayDeliver(); !ok || len(changes) > 0 {
			t.Errorf("MayDeliver = %v after %d changes, want true after none", ok, len(changes))
		}
	})
}

// Streams 100 to 199 belong to one virtual host, and stream 1 to another.
func TestOneVirtualHostCannotFillTheBacklogOfStores(t *testing.T) {
	run(t, func(f *fixture) {
		f.unleased.Store(true)
		for i := range maxBacklog {
			f.Tracking.StoreOffset(queue.ID(100+i%8), fmt.Sprint(i), 1, nil)
		}
		f.Tracking.StoreOffset(stream, "c", 7, nil)
		f.unleased.Store(false)
		f.expectOffset("c", 7)
		f.check(f.store(100, "later", 1))
	})
}

func TestOneVirtualHostCannotTakeAllMembers(t *testing.T) {
	run(t, func(f *fixture) {
		join := func(q queue.ID, group int) error {
			_, err := f.Groups.Join(f.t.Context(), q, leader.GroupMember{Group: fmt.Sprint(group), Changed: func(bool) {}})
			return err
		}
		var joining sync.WaitGroup
		var joined atomic.Int64
		f.unleased.Store(true) // so that one report admits all members
		for i := range streamgroup.MaxNodeMembers {
			joining.Go(func() {
				if join(100, i) == nil {
					joined.Add(1)
				}
			})
		}
		synctest.Wait()
		f.unleased.Store(false)
		joining.Wait()
		if err := join(stream, 0); err != nil || joined.Load() != 3072 {
			t.Errorf("one virtual host has %d members, and the other one got %v", joined.Load(), err)
		}
	})
}
