package sim

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/chaos/promotion"
	"github.com/warrenmq/warren/test/chaos/variant"
	"github.com/warrenmq/warren/test/chaos/workload"
)

// regionLatency is half the round trip between two regions.
const regionLatency = 40 * time.Millisecond

// region is one of the two clusters of a warm standby.
type region struct {
	*Cluster
	site *promotion.Site
}

// regions are two clusters on one network, with one log. The nodes of east are named e1 to e3, and those of west w1 to w3.
type regions struct {
	tb          testing.TB
	east, west  region
	storeFaults *rand.Rand // nil without an object store

	mu   sync.Mutex
	cuts int // number of active cutLink calls
}

// newRegions creates two stopped clusters. East has three nodes. It must be called in a synctest bubble.
func newRegions(tb testing.TB, seed uint64, westNodes int) *regions {
	return newRegionsOf(tb, seed, 3, westNodes)
}

func newRegionsOf(tb testing.TB, seed uint64, eastNodes, westNodes int) *regions {
	east, west := NewCluster(tb, seed, eastNodes), NewCluster(tb, ^seed, westNodes)
	west.network, west.link, west.log, west.logger = east.network, east.link, east.log, east.logger
	east.variant, west.variant = variant.Of(seed), variant.Of(seed)
	r := &regions{tb: tb, east: newRegion(east, "east", 0), west: newRegion(west, "west", 1)}
	r.delayLink(regionLatency)
	return r
}

func newRegion(c *Cluster, name string, subnet int) region {
	c.protocols, c.serveHTTP, c.stallTimeout = []string{workload.MQTT, workload.Streams}, true, scheduleStallTimeout
	c.groupsPerNode, c.pollPeriod = 1, 250*time.Millisecond
	if len(c.Machines) == 1 {
		c.groupsPerNode = 2 // so that messages still move between groups
	}
	c.configure = func(cfg *node.Config) { cfg.GroupsPerNode, cfg.World.Segments = c.groupsPerNode, seamSegmentBytes }
	site := &promotion.Site{Name: name, Dial: c.network.Dialer("clients")}
	for i, m := range c.Machines {
		m.Name, m.host = fmt.Sprint(name[:1], i+1), fmt.Sprintf("127.0.%d.%d", subnet, i+1)
		api := m.host + ":" + workload.HTTPPort
		site.Nodes = append(site.Nodes, promotion.Node{AMQP: m.host + amqpPort, MQTT: m.host + mqttPort, HTTP: api, Link: api})
	}
	for _, m := range c.Machines {
		c.delay(m, linkLatency)
	}
	return region{c, site}
}

// shareObjectStore gives both clusters the same object store. Call it before they start.
func (r *regions) shareObjectStore(seed uint64, limits group.SegmentLimits) {
	store := newObjectStore(seed)
	r.storeFaults = rand.New(rand.NewPCG(seed, 7))
	for _, c := range []region{r.east, r.west} {
		c.objects = store
		c.alsoConfigure(func(cfg *node.Config) { cfg.World.SegmentLimits = limits })
	}
}

// alsoConfigure adds a change to the configuration of each node.
func (c region) alsoConfigure(change func(*node.Config)) {
	before := c.configure
	c.configure = func(cfg *node.Config) {
		before(cfg)
		change(cfg)
	}
}

func (r *regions) of(s *promotion.Site) region {
	if s == r.east.site {
		return r.east
	}
	return r.west
}

// awaitWhole starts the stopped nodes, and waits until both clusters are fully replicated.
func (r *regions) awaitWhole() error {
	r.east.Start()
	r.west.Start()
	for _, c := range []region{r.east, r.west} {
		if !c.AwaitReady(time.Minute) || (len(c.Machines) > 1 && !c.awaitConverged()) {
			return errors.New(c.site.Name + " has not recovered")
		}
	}
	return nil
}

// kill kills all nodes, and returns a function that starts them again.
func (c region) kill() (restart func()) {
	for _, m := range c.Machines {
		m.Kill()
	}
	return c.Start
}

// close stops both clusters and reports their failures. After a failure, it saves their common log.
func (r *regions) close(trace bool) {
	r.east.kill()
	r.west.kill()
	r.east.network.HealAll()
	r.west.Close()
	r.east.Close()
	if failures := slices.Concat(r.east.Failed(), r.west.Failed()); len(failures) > 0 {
		r.tb.Error(strings.Join(failures, "\n"))
	}
	if trace {
		r.tb.Log("\n" + r.east.log.String())
	} else if r.tb.Failed() {
		f, err := os.CreateTemp("", "warren-sim-standby-*.log")
		if err != nil {
			r.tb.Fatalf("cannot save the log: %v", err)
		}
		_, err = f.WriteString(r.east.log.String())
		r.tb.Logf("the log of both clusters is in %s (error: %v)", f.Name(), errors.Join(err, f.Close()))
	}
}

func (r *regions) logf(format string, args ...any) {
	r.east.logger.Info("-- " + fmt.Sprintf(format, args...))
}

// eachPath calls f for both directions between all pairs of nodes in different regions.
func (r *regions) eachPath(f func(from, to string)) {
	for _, e := range r.east.Machines {
		for _, w := range r.west.Machines {
			f(e.host, w.host)
			f(w.host, e.host)
		}
	}
}

func (r *regions) delayLink(d time.Duration) {
	r.eachPath(func(from, to string) { r.east.network.Latency(from, to, d) })
}

// cutLink holds back all traffic between the regions. Calls may overlap.
func (r *regions) cutLink() (heal func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.logf("the link is cut")
	r.cuts++
	r.eachPath(r.east.network.Cut)
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.cuts--; r.cuts == 0 {
			r.logf("the link is healed")
			r.eachPath(r.east.network.Heal)
		}
	}
}

// resetLink resets the connections between the regions.
func (r *regions) resetLink() {
	r.logf("the link is reset")
	r.eachPath(func(from, to string) { r.east.network.Refuse(from, to)() })
}

// linkBytes returns the number of bytes that have crossed between the regions.
func (r *regions) linkBytes() int64 { return r.east.linkBytes.Load() + r.west.linkBytes.Load() }

// linkConn is a connection between the regions. It limits and counts the bytes of both directions.
type linkConn struct {
	net.Conn
	link  *promotion.Link
	bytes *atomic.Int64
}

func (c linkConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	n, broken := c.link.Pass(n)
	c.bytes.Add(int64(n))
	return n, c.end(broken, err)
}

func (c linkConn) Write(b []byte) (int, error) {
	n, broken := c.link.Pass(len(b))
	n, err := c.Conn.Write(b[:n])
	c.bytes.Add(int64(n))
	return n, c.end(broken, err)
}

// end closes the connection if the link has broken, so that no later bytes follow the lost ones.
func (c linkConn) end(broken, err error) error {
	if broken != nil {
		return errors.Join(broken, c.Close())
	}
	return err
}
