package observe_test

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/transient"
)

// group is an in-process queue group.
type group struct {
	t      *testing.T
	log    *transient.Log
	engine *leader.Engine
	batch  uint64
}

func newGroup(t *testing.T, ctx context.Context, queues ...queue.ID) *group {
	g := &group{t: t}
	g.log = transient.NewLog(1<<30, func(touched []queue.ID) {
		if g.engine != nil {
			g.engine.Applied(touched)
		}
	})
	g.engine = leader.New(leader.Config{Log: g.log})
	go g.engine.Run(ctx)
	for _, id := range queues {
		if err := g.engine.Configure(ctx, id, queue.Settings{VHost: "/", Name: "q"}); err != nil {
			t.Fatal(err)
		}
	}
	return g
}

func (g *group) publish(to queue.ID, n int) {
	var b queue.Builder
	for range n {
		b.Add([]queue.ID{to}, &queue.Message{Body: []byte("m"), TTL: queue.NoTTL})
	}
	g.batch++
	g.engine.Publish(b.Seal(queue.Session{Incarnation: 1, Epoch: 1}, g.batch), func(queue.Result, error) {})
}

// A queue's current statistics update immediately, but its samples and rates update once per second. Messages that were already in the
// queue do not count as a change.
func TestQueuesAreSampledEachSecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		g := newGroup(t, ctx, 1, 2, 3)
		g.publish(3, 1000)
		synctest.Wait()
		var node stats.Node
		r := observe.New(observe.Config{
			Stats: &node, Clients: func() *core.Broker { return nil },
			Engines: func() map[uint64]*leader.Engine { return map[uint64]*leader.Engine{1: g.engine} },
		})
		done := make(chan error, 1)
		go func() { done <- r.Run(ctx) }()
		began := time.Now().Unix()
		time.Sleep(500 * time.Millisecond)
		for range 10 {
			g.publish(1, 5)
			time.Sleep(time.Second)
		}
		g.publish(1, 7)
		g.publish(3, 10)
		synctest.Wait()

		asked := stats.Ranges{stats.Lengths: {Last: began + 9, Step: 2, Count: 5}}
		byID := make(map[queue.ID]observe.Queue)
		for _, q := range r.Queues(ctx, []queue.ID{1, 2, 3, 4}, &asked) {
			byID[q.Queue] = q
		}
		if q := byID[1]; q.Ready != 57 || q.Sampled.Rate(stats.QueueSchema, 3) != 5 {
			t.Errorf("busy: %d messages, rate %v; want 57 and 5", q.Ready, q.Sampled.Rate(stats.QueueSchema, 3))
		} else if got := q.Sampled.Samples[0]; len(got) != 5 || got[0] != 50 || got[4] != 10 {
			t.Errorf("samples %v, want 50 to 10", got)
		}
		if q := byID[2]; q.Ready != 0 || q.Sampled.To != nil {
			t.Errorf("idle: %+v", q)
		}
		if len(byID) != 3 {
			t.Errorf("%d queues, want 3", len(byID))
		}
		if all := r.AllQueues(ctx); len(all) != 2 {
			t.Errorf("%d queues were used, want 2", len(all))
		}
		if rates := r.Rates(ctx, 3); len(rates) != 1 || rates[0].Queue != 1 || rates[0].Value != 5 {
			t.Errorf("rates %v, want that of the busy queue", rates)
		}
		if values := r.Values(ctx, false, func(_ uint64, f *leader.Figures) float64 { return float64(f.Published) }); len(values) != 2 {
			t.Errorf("values %v, want those of two queues", values)
		}
		ages := r.Values(ctx, true, func(group uint64, f *leader.Figures) float64 {
			if f.OldestReady.IsZero() {
				return 0
			}
			return float64(group) * float64(f.OldestReady.Unix())
		})
		if len(ages) != 2 || min(ages[0].Value, ages[1].Value) < float64(began-1) {
			t.Errorf("ages %v, want those of the queues with messages", ages)
		}
		if idle, led := r.Column(ctx, observe.Column{Kind: observe.IdleSince})[1]; !led || len(idle.Values) != 1 || idle.Values[0].Queue != 2 {
			t.Errorf("idle since %v, want only the unused queue", idle)
		}
		totals := r.Totals(ctx, &stats.Ranges{})
		if len(totals.VHosts) != 1 || totals.VHosts[0].Lengths.Now[0] != 1067 {
			t.Errorf("totals %+v, want 1067 messages", totals)
		}
		time.Sleep(2 * time.Second)
		q := r.Queues(ctx, []queue.ID{3}, &stats.Ranges{})[0]
		if rate := q.Sampled.Rate(stats.QueueSchema, 3); rate != 2 {
			t.Errorf("ten messages more in a queue that had a thousand: rate %v, want 2", rate)
		}
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

// Message rates reflect only client activity. They do not change when a node gains or loses the leadership of a group.
func TestLeaderChangeDoesNotAffectRates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, t.Context(), 1)
		g.publish(1, 1000)
		synctest.Wait()
		var leads atomic.Bool
		r := observe.New(observe.Config{
			Stats: new(stats.Node), Clients: func() *core.Broker { return nil },
			Engines: func() map[uint64]*leader.Engine {
				if leads.Load() {
					return map[uint64]*leader.Engine{1: g.engine}
				}
				return nil
			},
		})
		go r.Run(t.Context())
		time.Sleep(5500 * time.Millisecond)
		check := func(what string, want float64) {
			t.Helper()
			time.Sleep(time.Second)
			for _, v := range r.Totals(t.Context(), &stats.Ranges{}).VHosts {
				for column, want := range []float64{want, want, 0} {
					if got := v.Lengths.Rate(stats.LengthSchema, column); got != want {
						t.Errorf("%s: the rate of %s is %v, want %v", what, stats.LengthSchema[column].Name, got, want)
					}
				}
			}
		}
		check("before", 0)
		leads.Store(true)
		r.Totals(t.Context(), &stats.Ranges{}) // this query may see the leader change before the periodic sampler does
		check("with a thousand messages", 0)
		g.publish(1, 10)
		check("ten more", 2)
		leads.Store(false)
		check("when another leads", 2)
		r.Forget(t.Context())
		check("resampled", 0)
		leads.Store(true)
		check("again", 0)
		r.Forget(t.Context())
		check("resampled with the messages", 0)
		g.publish(1, 5)
		check("five more in the two seconds since the reset", 2.6) // 2.5, rounded to whole messages per window
		time.Sleep(stats.RateWindow * time.Second)
		check("at rest", 0)
	})
}

// A node regains leadership of a queue. Messages published under other leaders must not affect the queue's rates, even if old samples
// remain.
func TestRegainedLeadershipDoesNotAffectQueueRates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, t.Context(), 1)
		var leads atomic.Pointer[leader.Engine]
		r := observe.New(observe.Config{
			Stats: new(stats.Node), Clients: func() *core.Broker { return nil },
			Engines: func() map[uint64]*leader.Engine {
				if e := leads.Load(); e != nil {
					return map[uint64]*leader.Engine{1: e}
				}
				return nil
			},
		})
		go r.Run(t.Context())
		leads.Store(g.engine)
		time.Sleep(1500 * time.Millisecond)
		g.publish(1, 10)
		time.Sleep(time.Second)
		leads.Store(nil)
		g.publish(1, 1000)
		time.Sleep(time.Second)
		g.engine = leader.New(leader.Config{Log: g.log})
		go g.engine.Run(t.Context())
		leads.Store(g.engine)
		time.Sleep(2 * time.Second)
		g.publish(1, 10)
		time.Sleep(time.Second)
		q := r.Queues(t.Context(), []queue.ID{1}, &stats.Ranges{})[0]
		for _, column := range []int{0, 1, 3} {
			if rate := q.Sampled.Rate(stats.QueueSchema, column); rate != 5 {
				t.Errorf("ten more in two known seconds: the rate of %s is %v, want 5", stats.QueueSchema[column].Name, rate)
			}
		}
	})
}

// In-memory queues report no disk writes.
func TestDiskColumnsOmitInMemoryQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		groups := []*group{newGroup(t, ctx, 1, 2), newGroup(t, ctx, 3)}
		groups[0].publish(2, 5) // before any sample
		synctest.Wait()
		r := observe.New(observe.Config{
			Stats: new(stats.Node), Clients: func() *core.Broker { return nil },
			Engines: func() map[uint64]*leader.Engine {
				return map[uint64]*leader.Engine{0: groups[0].engine, 1: groups[1].engine}
			},
		})
		go r.Run(ctx)
		time.Sleep(1500 * time.Millisecond)
		groups[0].publish(1, 5)
		groups[1].publish(3, 5)
		time.Sleep(2 * time.Second)
		for _, kind := range []observe.ColumnKind{observe.Rate, observe.Average, observe.AverageRate} {
			for _, onDisk := range []bool{false, true} {
				column := observe.Column{Kind: kind, Sampled: stats.Publishes, Samples: stats.Range{Last: time.Now().Unix(), Step: 1, Count: 5}, OnDisk: onDisk}
				c := r.Column(ctx, column)
				if len(c[0].Values) == 0 != onDisk || len(c[1].Values) != 1 {
					t.Errorf("%+v: %+v", column, c)
				}
			}
		}
	})
}

// slowLog is a log whose disk takes 10 ms to read a message.
type slowLog struct{ *transient.Log }

func (l slowLog) Message(ref queue.Ref) (queue.Message, bool, error) {
	time.Sleep(10 * time.Millisecond)
	return l.Log.Message(ref)
}

// Reading the first message of each queue may take at most 1 s for all groups together, because the requesting node times out after 2 s.
func TestHeadMessageReadsStopAfterOneSecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		engines := make(map[uint64]*leader.Engine)
		var ids []queue.ID
		for i := range queue.ID(4) {
			var own []queue.ID
			for n := range queue.ID(100) {
				own = append(own, 100*i+n+1)
			}
			g := newGroup(t, ctx, own...)
			for _, id := range own {
				g.publish(id, 1)
			}
			synctest.Wait()
			engines[uint64(i)] = leader.New(leader.Config{Log: slowLog{g.log}})
			go engines[uint64(i)].Run(ctx)
			ids = append(ids, own...)
		}
		r := observe.New(observe.Config{Engines: func() map[uint64]*leader.Engine { return engines }})
		began := time.Now()
		r.Heads(ctx, ids)
		if took := time.Since(began); took > 1100*time.Millisecond {
			t.Errorf("it took %v", took)
		}
	})
}

func TestDeletedVHostCountersAreDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var node stats.Node
		node.VHosts.Of("stays").Disk.Writes.Add(1)
		node.VHosts.Of("deleted").Disk.Writes.Add(1)
		r := observe.New(observe.Config{
			Stats: &node, Clients: func() *core.Broker { return nil },
			Engines:  func() map[uint64]*leader.Engine { return nil },
			HasVHost: func(name string) bool { return name == "stays" },
		})
		ctx, stop := context.WithTimeout(t.Context(), 2*time.Minute)
		defer stop()
		if err := r.Run(ctx); err != nil {
			t.Fatal(err)
		}
		var left []string
		node.VHosts.All(func(name string, _ *stats.VHost) { left = append(left, name) })
		if !slices.Equal(left, []string{"stays"}) {
			t.Errorf("counters are left of %q", left)
		}
	})
}
