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
)

const gap = -1

// series returns a column's samples, oldest first, with gap for the unknown ones.
func series(f *stats.Figures, family stats.Family, column int) (values []int) {
	for i, v := range slices.Backward(f.Samples[column]) {
		if f.Gaps.Has(family, i) {
			values = append(values, gap)
		} else {
			values = append(values, int(v))
		}
	}
	return values
}

// lastSeconds selects one sample for each of the last n complete seconds.
func lastSeconds(n int) *stats.Ranges {
	r := stats.Range{Last: time.Now().Unix() - 1, Step: 1, Count: n}
	return &stats.Ranges{stats.Lengths: r, stats.Rates: r}
}

// sampledNode is a recorder in a cluster of three nodes and one queue group.
type sampledNode struct {
	*observe.Recorder
	stats   stats.Node
	engine  atomic.Pointer[leader.Engine]
	running atomic.Int64 // the nodes that this node sees running
	stall   atomic.Int64 // the duration of the next poll
}

func startNode(t *testing.T) *sampledNode {
	n := new(sampledNode)
	n.running.Store(3)
	n.Recorder = observe.New(observe.Config{
		Stats: &n.stats, Clients: func() *core.Broker { return nil },
		Cluster: func() observe.Cluster { return observe.Cluster{Nodes: 3, Running: int(n.running.Load()), Groups: 1} },
		Engines: func() map[uint64]*leader.Engine {
			time.Sleep(time.Duration(n.stall.Swap(0)))
			if e := n.engine.Load(); e != nil {
				return map[uint64]*leader.Engine{1: e}
			}
			return nil
		},
	})
	go n.Run(t.Context())
	return n
}

func (n *sampledNode) lead(g *group) {
	g.engine = leader.New(leader.Config{Log: g.log})
	go g.engine.Run(g.t.Context())
	n.engine.Store(g.engine)
}

// clusterLengths sums the queue lengths as the management API does.
func clusterLengths(t *testing.T, seconds int, nodes ...*sampledNode) *stats.Figures {
	ranges := lastSeconds(seconds)
	var sum stats.Figures
	var reports []observe.Coverage
	var all []*observe.Totals
	for _, n := range nodes {
		all = append(all, new(n.Totals(t.Context(), ranges)))
	}
	observe.ExcuseOutages(all, ranges)
	for _, totals := range all {
		reports = append(reports, totals.Coverage)
		for _, v := range totals.VHosts {
			sum.Add(&v.Lengths)
		}
	}
	_, missing := observe.Missing(reports, ranges)
	sum.Add(&missing)
	return &sum
}

func wantSeries(t *testing.T, what string, got []int, want ...int) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("%s: %v, want %v", what, got, want)
	}
}

func TestQueueHistoryBeginsWithItsLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, n := newGroup(t, t.Context(), 1), startNode(t)
		lengths := func() []int {
			return series(&n.Queues(t.Context(), []queue.ID{1}, lastSeconds(5))[0].Sampled, stats.Lengths, 0)
		}
		time.Sleep(10500 * time.Millisecond)
		g.publish(1, 100)
		synctest.Wait()
		n.lead(g)
		wantSeries(t, "at once", lengths(), gap, gap, gap, gap, gap)
		time.Sleep(2 * time.Second)
		wantSeries(t, "idle", lengths(), gap, gap, gap, 100, 100)
		g.publish(1, 5)
		synctest.Wait()
		wantSeries(t, "before the change is sampled", lengths(), gap, gap, gap, 100, 100)
		time.Sleep(time.Second)
		wantSeries(t, "after the change", lengths(), gap, gap, 100, 100, 105)
	})
}

func TestClusterLengthsAreUnknownWithoutALeaderOrANode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, a, b, c := newGroup(t, t.Context(), 1), startNode(t), startNode(t), startNode(t)
		check := func(what string, nodes []*sampledNode, incomplete bool, want ...int) {
			t.Helper()
			f := clusterLengths(t, len(want), nodes...)
			wantSeries(t, what, series(f, stats.Lengths, 0), want...)
			if f.Incomplete != incomplete {
				t.Errorf("%s: incomplete is %v", what, f.Incomplete)
			}
		}
		all := []*sampledNode{a, b, c}
		time.Sleep(500 * time.Millisecond)
		a.lead(g)
		time.Sleep(time.Second)
		g.publish(1, 10)
		time.Sleep(time.Second)
		a.engine.Store(nil)
		g.publish(1, 7) // the old leader never sees these
		time.Sleep(time.Second)
		check("without a leader", all, true, gap, 0, 10, gap)
		b.lead(g)
		time.Sleep(time.Second)
		check("with a new leader", all, false, 0, 10, gap, 17)
		check("without a running node's report", all[:2], true, gap, gap, gap, gap)

		a.running.Store(2)
		b.running.Store(2)
		time.Sleep(2 * time.Second)
		check("since that node is down", all[:2], false, gap, gap, 17, 17)
		b.running.Store(1)
		time.Sleep(time.Second)
		check("in a minority", all[1:2], true, gap, gap)
	})
}

func TestAnOutageStaysKnownWhenItsNodeReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, a, b := newGroup(t, t.Context(), 1), startNode(t), startNode(t)
		time.Sleep(500 * time.Millisecond)
		a.lead(g)
		g.publish(1, 10)
		time.Sleep(3 * time.Second)
		a.running.Store(2)
		b.running.Store(2)
		time.Sleep(3 * time.Second)
		wantSeries(t, "during the outage", series(clusterLengths(t, 5, a, b), stats.Lengths, 0), gap, gap, 10, 10, 10)
		restarted := startNode(t)
		a.running.Store(3)
		b.running.Store(3)
		time.Sleep(2 * time.Second)
		wantSeries(t, "after it", series(clusterLengths(t, 7, a, b, restarted), stats.Lengths, 0), gap, gap, 10, 10, 10, 10, 10)
	})
}

func TestLengthsWithAnOlderNodeAreKnownSinceTheLastLeaderChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, n := newGroup(t, t.Context(), 1), startNode(t)
		time.Sleep(5500 * time.Millisecond)
		n.lead(g)
		time.Sleep(3 * time.Second)
		ranges := lastSeconds(5)
		counters, lengths := observe.Missing([]observe.Coverage{n.Totals(t.Context(), ranges).Coverage, {}, {}}, ranges)
		lengths.Samples = [][]uint64{make([]uint64, 5)}
		wantSeries(t, "lengths", series(&lengths, stats.Lengths, 0), gap, gap, gap, 0, 0)
		if counters.Gaps != nil || counters.Incomplete || lengths.Incomplete {
			t.Errorf("counters %+v, lengths %+v", counters, lengths)
		}
	})
}

// Of three groups, two are in use. A 0.5.0 node sends only the first five columns, and may lead either kind.
func TestLengthsNeedNoLeaderOfAnUnusedGroup(t *testing.T) {
	for name, c := range map[string]struct {
		other      []uint64
		incomplete bool
	}{
		"the unused group has no leader":    {[]uint64{2, 2, 2, 3, 1, 2, 1}, false},
		"a group in use has no leader":      {[]uint64{2, 2, 2, 3, 1, 2, 0}, true},
		"the nodes disagree about the use":  {[]uint64{2, 2, 2, 3, 2, 3, 1}, false},
		"0.5.0 leads the other groups":      {[]uint64{2, 2, 2, 3, 2}, false},
		"0.5.0 leads one group of any kind": {[]uint64{2, 2, 2, 3, 1}, true},
	} {
		reports := []observe.Coverage{{Sampled: stats.Figures{Now: []uint64{2, 2, 2, 3, 1, 2, 1}}}, {Sampled: stats.Figures{Now: c.other}}}
		if _, lengths := observe.Missing(reports, &stats.Ranges{}); lengths.Incomplete != c.incomplete {
			t.Errorf("%s: incomplete is %t", name, lengths.Incomplete)
		}
	}
}

// A queue and an exchange each count 10 messages per second throughout.
func TestRatesDoNotSpike(t *testing.T) {
	for name, disturb := range map[string]func(*testing.T, *sampledNode, *group){
		"canceled requests": func(t *testing.T, n *sampledNode, g *group) {
			for range 20 {
				g.engine.Applied([]queue.ID{1})
				synctest.Wait()
				ctx, cancel := context.WithCancel(t.Context())
				cancel()
				n.Totals(ctx, &stats.Ranges{})
			}
			if q := n.Queues(t.Context(), []queue.ID{1}, lastSeconds(50))[0]; q.Sampled.Gaps != nil {
				t.Errorf("the history was dropped: %v", series(&q.Sampled, stats.Rates, stats.Publishes))
			}
		},
		"reset":         func(t *testing.T, n *sampledNode, _ *group) { n.Forget(t.Context()) },
		"leader change": func(_ *testing.T, n *sampledNode, g *group) { n.lead(g) },
		"stalled poll":  func(_ *testing.T, n *sampledNode, _ *group) { n.stall.Store(int64(30 * time.Second)) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g, n := newGroup(t, t.Context(), 1), startNode(t)
				n.lead(g)
				x := n.stats.Exchanges.Of(stats.ExchangeName{VHost: "/"})
				time.Sleep(500 * time.Millisecond)
				for second := range 100 {
					g.publish(1, 10)
					x.In.Add(10)
					synctest.Wait()
					if second == 60 {
						disturb(t, n, g)
					}
					time.Sleep(time.Second)
					if second < 2 || name == "stalled poll" && second >= 60 && second < 90 {
						continue
					}
					q, e := n.Queues(t.Context(), []queue.ID{1}, lastSeconds(40))[0].Sampled, n.Exchanges(t.Context(), "", lastSeconds(40))[0].Sampled
					wantTenPerSecond(t, second, stats.QueueSchema, &q, stats.Publishes)
					wantTenPerSecond(t, second, stats.ExchangeSchema, &e, 0)
				}
			})
		})
	}
}

func wantTenPerSecond(t *testing.T, second int, s stats.Schema, f *stats.Figures, column int) {
	t.Helper()
	if rate := f.Rate(s, column); rate != 10 && !f.Incomplete {
		t.Errorf("second %d: the rate of %s is %v", second, s[column].Name, rate)
	}
	values := series(f, stats.Rates, column)
	for i := 1; i < len(values); i++ {
		if values[i] > 10 && values[i-1] != gap && values[i]-values[i-1] != 10 {
			t.Fatalf("second %d: the samples of %s are %v", second, s[column].Name, values)
		}
	}
}

func TestDefaultRetentionKeepsADay(t *testing.T) {
	const day = 86400
	var h stats.History
	for second := range int64(2*day + 1) {
		h.Add(second, []uint64{uint64(second)}, observe.DefaultGlobal)
	}
	for _, r := range []stats.Range{{Step: 60, Count: 61}, {Step: 600, Count: 49}, {Step: 1800, Count: 49}} { // as in the UI
		r.Last = 2 * day
		f := h.Figures(make(stats.Schema, 1), nil, r.Last, &stats.Ranges{r})
		for i, v := range f.Samples[0] {
			if f.Gaps.Has(stats.Lengths, i) || int64(v) != r.At(i) {
				t.Fatalf("%+v: the samples are %v", r, series(&f, stats.Lengths, 0))
			}
		}
	}
	if rows := observe.DefaultGlobal.Rows(); rows > 300 {
		t.Errorf("%d rows; update the memory cost in docs/operate/management.md", rows)
	}
}

// Leadership moves between newly started nodes. Every known sample must add up to the true queue length, and no move may show as a rate.
func TestMessagesAreCountedOnceAcrossLeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, t.Context(), 1)
		g.publish(1, 1000)
		synctest.Wait()
		nodes := []*sampledNode{startNode(t), startNode(t), startNode(t)}
		check := func(what string, want ...int) {
			t.Helper()
			sum := clusterLengths(t, len(want), nodes...)
			wantSeries(t, what, series(sum, stats.Lengths, 0), want...)
			if rate := sum.Rate(stats.LengthSchema, 0); rate != 0 {
				t.Errorf("%s: rate %v, want 0", what, rate)
			}
		}
		time.Sleep(2500 * time.Millisecond)
		for _, n := range nodes {
			for _, previous := range nodes {
				previous.engine.Store(nil)
			}
			n.lead(g)
			time.Sleep(time.Second)
		}
		check("after three leaders", gap, gap, 1000, 1000, 1000)
		nodes[0].lead(g) // the previous leader has not stepped down yet
		time.Sleep(time.Second)
		nodes[2].engine.Store(nil)
		time.Sleep(time.Second)
		check("after two leaders at once", 1000, gap, 1000)
		for _, n := range nodes {
			n.Forget(t.Context())
		}
		time.Sleep(2 * time.Second)
		check("after a reset", gap, 1000, 1000, 1000)
	})
}
