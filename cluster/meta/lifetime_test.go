package meta

import (
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/topology"
)

// volatile declares an exchange that is not durable.
func (c *simCluster) volatile(name string) {
	c.t.Helper()
	x := topology.Exchange{VHost: "/", Name: name, Type: topology.Fanout}
	if _, err := c.leader().running().Apply(c.t.Context(), topology.DeclareExchange{Exchange: x}); err != nil {
		c.t.Fatal(err)
	}
}

func (n *simNode) hasExchange(name string) (ok bool) {
	n.running().View(func(t *topology.Topology) { ok = t.Exchange("/", name) != nil })
	return ok
}

func TestNonDurableExchangesSurviveARollingRestart(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		nodes := c.startThreeVoters(nil)
		c.volatile("x")
		for range 2 {
			for _, n := range nodes {
				n.stop()
				time.Sleep(2 * time.Second)
				n.start()
				c.awaitReady(20 * time.Second)
				time.Sleep(2 * time.Second)
			}
		}
		for _, n := range nodes {
			if !n.hasExchange("x") {
				t.Errorf("%s has lost the exchange", n.id())
			}
		}
	})
}

func TestNonDurableExchangesAreDroppedByAFullRestart(t *testing.T) {
	for _, tt := range []struct {
		name   string
		missed int // number of nodes that do not come back
		within time.Duration
	}{
		{"all come back", 0, 5 * time.Second},
		{"one does not", 1, 20 * time.Second},
	} {
		t.Run(tt.name, func(t *testing.T) {
			simulate(t, func(t *testing.T, c *simCluster) {
				nodes := c.startThreeVoters(nil)
				c.volatile("before")
				c.stopAll()
				time.Sleep(5 * time.Second)
				back := nodes[tt.missed:]
				for _, n := range back {
					n.start()
				}
				eventually(t, 20*time.Second, "the nodes are back", func() bool {
					for _, n := range back {
						if !isReady(n.running()) {
							return false
						}
					}
					return true
				})
				c.volatile("after")
				eventually(t, tt.within, "the earlier exchange is gone", func() bool { return !back[0].hasExchange("before") && !back[1].hasExchange("before") })
				time.Sleep(30 * time.Second)
				if !back[0].hasExchange("after") || !back[1].hasExchange("after") {
					t.Error("the later exchange is gone too")
				}
			})
		})
	}
}

// After a long partition, a process counts as exited. Its non-durable exchanges survive, because other processes ran at the same time.
func TestNonDurableExchangesSurviveAPartition(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		c.startThreeVoters(nil)
		c.volatile("x")
		alone := c.follower()
		c.isolate(alone)
		time.Sleep(30 * time.Second)
		c.isolate()
		c.awaitReady(20 * time.Second)
		for _, n := range c.list() {
			if !n.hasExchange("x") {
				t.Errorf("%s has lost the exchange", n.id())
			}
		}
	})
}

// restartLog collects the log of all nodes.
type restartLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *restartLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *restartLog) count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.text.String(), text)
}

func TestAFullRestartKeepsRoutingToAReplicatedQueueAndLogsItsDeletions(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		var log restartLog
		c.log = slog.New(slog.NewTextHandler(&log, nil))
		nodes := c.startThreeVoters(nil)
		apply := func(commands ...topology.Command) {
			for _, command := range commands {
				_, err := c.leader().running().Apply(t.Context(), command)
				must(t, err)
			}
		}
		restart := func(together ...*simNode) {
			for _, n := range together {
				n.stop()
			}
			time.Sleep(2 * time.Second)
			for _, n := range together {
				n.start()
			}
			c.awaitReady(20 * time.Second)
			time.Sleep(5 * time.Second)
		}
		expect := func(when string, kept bool) {
			t.Helper()
			for _, n := range nodes {
				if n.hasExchange("bound") != kept || n.hasExchange("unbound") {
					t.Errorf("after %s, %s has the bound exchange: %v, and the unbound one: %v", when, n.id(), n.hasExchange("bound"), n.hasExchange("unbound"))
				}
			}
		}
		c.volatile("bound")
		c.volatile("unbound")
		binding := topology.Binding{VHost: "/", Source: "bound", Destination: "q"}
		apply(topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "q", Durable: true, Group: 1}}, topology.Bind{Binding: binding},
			topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "local", Home: nodes[0].id(), HomeEpoch: nodes[0].epoch}})
		restart(nodes...)
		expect("a full restart", true)

		apply(topology.Unbind{Binding: binding})
		for _, n := range nodes {
			restart(n)
		}
		expect("an unbind and a rolling restart", true)
		restart(nodes...)
		expect("another full restart", false)
		for _, name := range []string{"exchange=bound", "exchange=unbound", "queue=local"} {
			if n := log.count(name); n != 1 {
				t.Errorf("the logs have %s %d times, want once", name, n)
			}
		}
	})
}

// Below level 7, the state machine deletes every non-durable exchange when the last process of a full restart registers.
func TestTheRestartOfAnUpgradeKeepsRoutingToAReplicatedQueue(t *testing.T) {
	for _, tt := range []struct {
		name     string
		nodes    []string
		upgraded int // the other nodes stay down
		level    uint64
	}{
		{"a single node", []string{"a"}, 1, level.Seventh},
		{"all nodes at once", []string{"a", "b", "c"}, 3, level.Seventh},
		{"one node stays down", []string{"a", "b", "c"}, 2, level.Sixth},
	} {
		for _, bound := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s, bound %v", tt.name, bound), func(t *testing.T) {
				simulate(t, func(t *testing.T, c *simCluster) {
					nodes := c.addAll(func(cfg *Config) { cfg.Self.Level, cfg.Expect = level.Sixth, len(tt.nodes) }, tt.nodes...)
					c.awaitLevel(t, level.Sixth)
					time.Sleep(time.Minute)
					c.volatile("x")
					if bound {
						c.bindReplicatedQueue("x")
					}
					for restart := range 2 {
						for _, n := range nodes {
							if n.running() != nil {
								n.stop()
							}
						}
						time.Sleep(2 * time.Second)
						for _, n := range nodes[:tt.upgraded] {
							n.cfg.Self.Level = level.Seventh
							n.start()
						}
						c.awaitLevel(t, tt.level)
						time.Sleep(time.Minute)
						for _, n := range nodes[:tt.upgraded] {
							if n.hasExchange("x") != bound {
								t.Errorf("after restart %d, %s has the exchange: %v", restart+1, n.id(), !bound)
							}
						}
					}
				})
			})
		}
	}
}

func (c *simCluster) bindReplicatedQueue(exchange string) {
	for _, command := range []topology.Command{
		topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "q", Durable: true, Group: 1}},
		topology.Bind{Binding: topology.Binding{VHost: "/", Source: exchange, Destination: "q"}},
	} {
		if _, err := c.leader().running().Apply(c.t.Context(), command); err != nil {
			c.t.Fatal(err)
		}
	}
}

func TestAForcedRecoveryDuringAnUpgradeKeepsRoutingToAReplicatedQueue(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		left := c.startThreeVoters(knows(level.Sixth))[2]
		c.volatile("x")
		c.bindReplicatedQueue("x")
		time.Sleep(time.Minute)
		c.stopAll()
		left.cfg.Self.Level = level.Seventh
		left.start()
		must(t, left.running().StandAlone(t.Context()))
		left.stop()
		left.start()
		eventually(t, firstWait-time.Second, "it serves without a wait for the forgotten nodes", func() bool { return isReady(left.running()) })
		time.Sleep(time.Minute)
		if !left.hasExchange("x") {
			t.Error("the exchange is gone")
		}
	})
}
