package sim

import (
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/cluster/log/memfs"
	"github.com/warrenmq/warren/cluster/membership/memnet"
	"github.com/warrenmq/warren/cluster/peer/memconn"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/chaos/promotion"
	"github.com/warrenmq/warren/test/chaos/variant"
	"github.com/warrenmq/warren/test/chaos/workload"
)

const (
	amqpPort   = ":5672"
	mqttPort   = ":" + workload.MQTTPort
	gossipPort = ":" + gossipPortNumber
	peerPort   = ":" + peerPortNumber

	gossipPortNumber, peerPortNumber = "7946", "7947"

	linkLatency = 300 * time.Microsecond
	syncTime    = time.Millisecond

	// segmentBytes is small, so that a simulation fills several log segments.
	segmentBytes = 256 << 10

	// transientBytes is small, so that a test can exceed it.
	transientBytes = 1 << 20
)

// Cluster is a set of simulated machines and the networks between them.
type Cluster struct {
	Machines []*Machine // the initial members, which clients connect to
	spares   []*Machine // machines that were added later

	vhosts map[string]string // by client host, for the hosts that do not use the default virtual host

	tb      testing.TB
	rng     *rand.Rand
	network *memconn.Network
	gossip  *memnet.Network
	log     *record
	logger  *slog.Logger
	running sync.WaitGroup // processes that have been started
	limits  group.SnapshotLimits

	diskWasFull atomic.Bool       // whether any machine's disk has been full
	moves       history.MoveStats // set when a campaign ends
	jobBackup   []byte            // see workload.JobRound

	protocols          []string      // enabled protocols, using the names in test/chaos/workload; AMQP is always enabled
	serveHTTP          bool          // if true, the nodes serve the HTTP API
	serveControl       bool          // if true, the nodes serve their control sockets
	exitsExpected      bool          // if true, a process may exit after a forced boot or its removal
	encrypted          bool          // if true, the nodes have a cluster secret, and rpcDelays have no effect
	namedSeeds         bool          // if true, the seeds are names instead of IP addresses
	replicateTransient bool          // sets node.Config.ReplicateTransient
	spillFails         bool          // if true, creating a spill file for transient messages fails
	stallTimeout       time.Duration // the nodes' disk stall timeout; 0 selects the default
	groupsPerNode      int           // number of groups per node that awaitConverged expects
	pollPeriod         time.Duration // polling interval of Await
	clusterLimits      topology.Limits
	objects            *objectStore // the nodes' object store, or nil
	traces             *collector   // nil unless the nodes run with tracing

	variant     variant.Variant // the zero value keeps the server's defaults
	messageCost time.Duration   // sets node.World.MessageCost; without it, the balancer finds no load in virtual time

	configure func(*node.Config) // optional hook to change each node's configuration
	// onChange is called with history.Returning before a process starts, and with history.Unavailable after it has ended.
	onChange func(*Machine, history.Type)

	mu       sync.Mutex
	cuts     map[[2]int]int // number of active Cut calls, by source and destination
	silenced map[[2]int]int // number of active faults that block gossip, by source and destination
	failures []string

	delays    rpcDelays
	addresses addressBook
	throttled sync.Map        // the end of the current pause of Throttle, by host
	linkBytes atomic.Int64    // sent and received on the connections that nodes have opened to an HTTP API
	link      *promotion.Link // limits those connections

	faults      outages // the periods of all faults
	unreachable outages // periods in which a machine may be unreachable from some peer
	isolated    outages // periods in which a machine cannot reach a majority
}

// Snapshot settings. completeLogs takes frequent snapshots but never truncates the Raft logs, so that a test can replay them. shortLogs
// truncates early, so that a lagging follower needs a snapshot.
var (
	completeLogs = group.SnapshotLimits{Bytes: 256 << 10, Entries: 512, Trailing: math.MaxInt64, TrailingEmpty: math.MaxInt64}
	shortLogs    = group.SnapshotLimits{Bytes: 1 << 10, Entries: 8, Trailing: 256, TrailingEmpty: 64, TrailingHeld: 1 << 20}
)

// NewCluster creates stopped machines with empty disks. It must be called in a synctest bubble.
func NewCluster(tb testing.TB, seed uint64, machines int) *Cluster {
	c := &Cluster{
		tb: tb, network: memconn.New(), gossip: memnet.New(seed), log: &record{began: time.Now()}, cuts: make(map[[2]int]int),
		silenced: make(map[[2]int]int), limits: completeLogs, groupsPerNode: 4, pollPeriod: 50 * time.Millisecond,
		link: new(promotion.Link),
	}
	c.onChange = func(*Machine, history.Type) {}
	c.logger = slog.New(&nodeHandler{record: c.log, name: "sim"})
	c.gossip.SetDelay(linkLatency, linkLatency)
	c.rng = rand.New(rand.NewPCG(seed, 1))
	for i := range machines {
		c.Machines = append(c.Machines, c.machine(i))
	}
	for _, a := range c.Machines {
		c.delay(a, linkLatency)
	}
	return c
}

// machine creates machine i with an empty disk.
func (c *Cluster) machine(i int) *Machine {
	return &Machine{c: c, Name: fmt.Sprintf("n%d", i+1), host: fmt.Sprintf("127.0.0.%d", i+1), sync: syncTime, disk: c.disk()}
}

func (c *Cluster) disk() *disk {
	return &disk{files: memfs.New(c.rng.Uint64()), incarnation: fmt.Sprintf("%016x", c.rng.Uint64()), stores: make(map[string]*raftState)}
}

// all returns the initial machines followed by the spares.
func (c *Cluster) all() []*Machine { return slices.Concat(c.Machines, c.spares) }

// Spare adds a stopped machine. Once started, the machine's node joins the cluster.
func (c *Cluster) Spare() *Machine {
	m := c.machine(len(c.Machines) + len(c.spares))
	m.joins = true
	c.spares = append(c.spares, m)
	c.delay(m, linkLatency)
	return m
}

// Start starts all machines.
func (c *Cluster) Start() {
	for _, m := range c.Machines {
		m.Start()
	}
}

// Close kills all nodes and waits for their goroutines. A synctest bubble cannot end until all its goroutines have exited.
func (c *Cluster) Close() {
	for _, m := range c.all() {
		m.Kill()
		if m.powerLoss {
			c.network.Return(m.host)
		}
	}
	c.network.HealAll()
	c.running.Wait()
	if c.traces != nil {
		c.traces.server.Stop()
	}
	time.Sleep(30 * time.Second)
}

// delay sets the latency of all links to and from a machine.
func (c *Cluster) delay(m *Machine, d time.Duration) {
	for _, other := range c.Machines {
		c.network.Latency(m.host, other.host, d)
		c.network.Latency(other.host, m.host, d)
	}
}

// Cut holds back the traffic from one machine to another. Each call needs a matching call of Heal.
func (c *Cluster) Cut(from, to int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := c.all()
	c.cuts[[2]int{from, to}]++
	c.network.Cut(all[from].host, all[to].host)
	c.cutGossip(from, to, 1)
}

// Heal undoes one Cut.
func (c *Cluster) Heal(from, to int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := c.all()
	if c.cuts[[2]int{from, to}]--; c.cuts[[2]int{from, to}] == 0 {
		c.network.Heal(all[from].host, all[to].host)
	}
	c.cutGossip(from, to, -1)
}

// cutGossip adds `change` to the number of gossip faults on a path. Gossip is dropped while that number is positive. The caller holds mu.
func (c *Cluster) cutGossip(from, to, change int) {
	all := c.all()
	c.silenced[[2]int{from, to}] += change
	c.gossip.Heal()
	for link, n := range c.silenced {
		if n > 0 {
			c.gossip.Cut(c.addresses.ip(all[link[0]].host), c.addresses.ip(all[link[1]].host))
		}
	}
}

// Isolate cuts a machine off from all others, in both directions.
func (c *Cluster) Isolate(i int) (heal func()) {
	c.logger.Info("-- isolated", "node", c.Machines[i].Name)
	for j := range c.all() {
		if j != i {
			c.Cut(i, j)
			c.Cut(j, i)
		}
	}
	return func() {
		c.logger.Info("-- isolation ended", "node", c.Machines[i].Name)
		for j := range c.all() {
			if j != i {
				c.Heal(i, j)
				c.Heal(j, i)
			}
		}
	}
}

// failure records a violation.
func (c *Cluster) failure(format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.failures) < 20 {
		c.failures = append(c.failures, fmt.Sprintf(format, args...))
	}
	c.logger.Error("!! " + fmt.Sprintf(format, args...))
}

// Failed returns the recorded violations.
func (c *Cluster) Failed() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return append([]string(nil), c.failures...)
}

// Await polls in virtual time until the condition holds. A timeout is recorded as a violation.
func (c *Cluster) Await(within time.Duration, what string, holds func() bool) bool {
	for deadline := time.Now().Add(within); !holds(); time.Sleep(c.pollPeriod) {
		if time.Now().After(deadline) {
			c.failure("timed out after %v waiting until: %s", within, what)
			return false
		}
	}
	return true
}

// AwaitReady waits until every node is ready for clients.
func (c *Cluster) AwaitReady(within time.Duration) bool {
	return c.Await(within, "all nodes serve", func() bool {
		for _, m := range c.Machines {
			if m.Node() == nil {
				return false
			}
		}
		return true
	})
}
