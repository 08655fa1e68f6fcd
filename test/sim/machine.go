package sim

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/alarm"
	"github.com/warrenmq/warren/cluster/log/memfs"
	"github.com/warrenmq/warren/cluster/membership/memnet"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cmd/config"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/internal/controlnet"
	"github.com/warrenmq/warren/internal/objectstore"
	"github.com/warrenmq/warren/internal/optional"
	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/chaos/workload"
)

// errDead is returned by the network calls of a killed process.
var errDead = errors.New("the process has ended")

// Machine is a simulated host, which runs one node process at a time.
type Machine struct {
	c    *Cluster
	Name string
	host string

	joins bool // joins an existing cluster instead of forming one
	// otherStore, if set, replaces the cluster's object store. Change it only while the node is stopped.
	otherStore func(*process) objectstore.Store

	clockOffset atomic.Int64 // see SetClock
	capacity    atomic.Int64 // see shrinkDisk

	mu        sync.Mutex
	disk      *disk
	process   *process // nil while none runs
	powerLoss bool     // the last process ended in a power loss
	sync      time.Duration
}

// process is one run of a node, from start to exit.
type process struct {
	machine      *Machine
	files        *memfs.FS
	writes       writes
	metaWrites   atomic.Int64
	gossip       atomic.Pointer[memnet.Transport]
	opened       bool // see openIdentity; guarded by the machine's lock
	cancel       context.CancelFunc
	dead         atomic.Bool // disconnected from the network
	detached     atomic.Bool // disconnected from the disk; set under the disk's lock
	exitExpected atomic.Bool
	ended        chan struct{}             // node.Run has returned, and the machine can start another process
	err          error                     // the result of node.Run
	node         atomic.Pointer[node.Node] // nil until the node is ready
}

// Start starts the node's process.
func (m *Machine) Start() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.process != nil {
		return
	}
	if m.powerLoss {
		m.c.network.Return(m.host)
		m.powerLoss = false
	}
	m.disk.mu.Lock()
	files := m.disk.files
	m.disk.mu.Unlock()
	files.Slow(m.sync)
	p := &process{machine: m, files: files, ended: make(chan struct{})}
	if err := p.boot(); err != nil {
		m.c.tb.Errorf("%s: %v", m.Name, err)
		return
	}
	ctx, cancel := context.WithCancel(controlnet.With(context.Background(), controlSockets{network: m.c.network, p: p}))
	m.process, p.cancel = p, cancel
	m.c.onChange(m, history.Returning)
	m.c.logger.Info("-- process starts", "node", m.Name, "epoch", m.disk.epoch)
	m.c.running.Go(func() {
		defer close(p.ended) // last, because Start does nothing while the machine still has this process
		p.err = node.Run(ctx, m.config(p))
		// A forced boot stops a node whose queues may have no majority, so that it cannot commit its clients' last settlements.
		unsettled := p.err != nil && strings.HasPrefix(p.err.Error(), "some messages will be delivered again")
		if m.c.exitsExpected && (p.err == nil || unsettled || errors.Is(p.err, meta.ErrForgotten)) {
			m.c.logger.Info("-- process ends", "node", m.Name, "error", p.err)
		} else if !p.exitExpected.Load() {
			m.c.failure("%s: the process ended by itself: %v", m.Name, p.err)
		}
		m.end(p, false)
	})
}

// Kill imitates kill -9. Connections are reset, and unsynced writes survive.
func (m *Machine) Kill() {
	if p := m.running(); p != nil {
		m.c.logger.Info("-- kill", "node", m.Name)
		p.exitExpected.Store(true)
		m.end(p, false)
	}
}

// Crash imitates a power loss. Peers get no reset, and unsynced writes may be lost.
func (m *Machine) Crash() {
	if p := m.running(); p != nil {
		m.c.logger.Info("-- power cut", "node", m.Name)
		p.exitExpected.Store(true)
		m.end(p, true)
	}
}

// Stop shuts the node down gracefully and waits for it.
func (m *Machine) Stop() {
	if p := m.running(); p != nil {
		m.c.logger.Info("-- stop", "node", m.Name)
		p.exitExpected.Store(true)
		p.cancel()
		<-p.ended
	}
}

// end disconnects a process from the network and then from the disk. In the opposite order, a peer could learn of a write that never
// reached the disk. The process's goroutines keep running until they exit, but write only to a private copy of the disk.
func (m *Machine) end(p *process, powerLoss bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.process != p {
		return
	}
	m.process = nil
	m.powerLoss = powerLoss
	p.dead.Store(true)
	if powerLoss {
		m.c.network.Vanish(m.host)
		p.gossip.Load().Crash()
	} else if err := p.gossip.Load().Shutdown(); err != nil {
		m.c.failure("%s: gossip: %v", m.Name, err)
	}
	m.c.network.Kill(m.host) // after a power loss, peers see the reset only when the machine returns
	m.c.onChange(m, history.Unavailable)
	m.disk.mu.Lock()
	defer m.disk.mu.Unlock()
	p.detached.Store(true)
	if powerLoss {
		m.disk.files = p.files.Fork()
	} else {
		m.disk.files = p.files.Clone()
	}
	p.files.Release()
	p.files.FailWrites(nil)
	p.files.FailSync(nil)
	p.cancel()
}

// Wipe gives a stopped machine an empty disk.
func (m *Machine) Wipe() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.c.logger.Info("-- new disk", "node", m.Name)
	m.disk = m.c.disk()
}

func (m *Machine) running() *process {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.process
}

// Node returns the running node, or nil if it is not ready.
func (m *Machine) Node() *node.Node {
	p := m.running()
	if p == nil {
		return nil
	}
	return p.node.Load()
}

// SlowDisk makes every sync take d.
func (m *Machine) SlowDisk(d time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.sync = d
	m.disk.files.Slow(d)
}

// flip changes a random bit of the log. It avoids the tail, where corruption looks like a torn write.
func (m *Machine) flip(rng *rand.Rand) {
	m.mu.Lock()
	defer m.mu.Unlock()
	const logs = "/data/log"
	files := m.disk.files
	names, err := files.ReadDir(logs)
	names = slices.DeleteFunc(names, func(name string) bool { return path.Ext(name) != ".seg" })
	if err != nil || len(names) == 0 {
		return // nothing to corrupt: the disk is broken or has no log yet
	}
	name := path.Join(logs, names[rng.IntN(len(names))])
	b, err := files.Peek(name)
	used := len(bytes.TrimRight(b, "\x00")) / 2
	if err != nil || used == 0 {
		return
	}
	at := rng.IntN(used)
	m.c.logger.Info("-- a bit flips", "node", m.Name, "file", name, "at", at)
	if err := files.Poke(name, []byte{b[at] ^ 1<<rng.IntN(8)}, int64(at)); err != nil {
		m.c.failure("%s: %v", m.Name, err)
	}
}

// corruptMeta makes the meta group's log and hard state appear corrupt at the node's next start.
func (m *Machine) corruptMeta() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.c.logger.Info("-- the definitions are damaged", "node", m.Name)
	m.disk.metaCorrupt = true
}

// fill makes the disk full, or frees it again.
func (m *Machine) fill(full bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	room := int64(-1)
	if full {
		room = 1
	}
	m.disk.files.Limit(room)
	m.capacity.Store(0)
}

// BreakDisk makes all writes hang or fail until the process exits. The process is expected to exit on its own.
func (m *Machine) BreakDisk(hang bool) (ended <-chan struct{}) {
	p := m.running()
	if p == nil {
		return nil
	}
	p.exitExpected.Store(true)
	if hang {
		m.c.logger.Info("-- disk hangs", "node", m.Name)
		p.files.Hang()
		return p.ended
	}
	m.c.logger.Info("-- disk fails", "node", m.Name)
	p.files.FailWrites(syscall.EIO)
	p.files.FailSync(syscall.EIO)
	return p.ended
}

// config returns the server's defaults, changed by the cluster's options and by the deviations that defaults_test.go names.
func (m *Machine) config(p *process) node.Config {
	cfg := config.Defaults()
	cfg.Name, cfg.DataDir, cfg.Expect = m.Name, "/data", len(m.c.Machines)
	cfg.Listen, cfg.Gossip, cfg.Peer = m.host+amqpPort, m.host+gossipPort, m.host+peerPort
	cfg.Management.Listen, cfg.Metrics, cfg.LoopbackUsers = "", "", []string{}
	cfg.StopTimeout, cfg.StallTimeout = 10*time.Second, cmp.Or(m.c.stallTimeout, cfg.StallTimeout)
	cfg.TransientBytes, cfg.ReplicateTransient, cfg.ClusterLimits = transientBytes, m.c.replicateTransient, m.c.clusterLimits
	cfg.Logger = slog.New(&nodeHandler{record: m.c.log, name: m.Name, p: p})
	cfg.World = node.World{
		Identity:   p.openIdentity,
		FS:         p.files,
		Segments:   segmentBytes,
		Listen:     p.listen,
		Dial:       p.dial,
		Gossip:     gossipTransport{&p.gossip, m},
		Resolve:    m.c.resolve,
		MetaStores: p.openMeta,
		Stable:     func(_ string, timeout time.Duration) (node.Stable, error) { return stable{p, timeout}, nil },
		Snapshots:  func(_ string, group uint64) (raft.SnapshotStore, error) { return p.group(group), nil },
		DropSnapshots: func(_ string, group uint64) error {
			p.group(group).drop()
			return nil
		},
		Ready:          p.node.Store,
		SnapshotLimits: m.c.limits,
		WallClock:      m.wallClock,
		MessageCost:    m.c.messageCost,
		NoControl:      !m.c.serveControl,
		Resources:      func(...string) alarm.Resources { return diskResources{p: p} },
	}
	if v := m.c.variant; v.Changed {
		cfg.QueuesPerGroup, cfg.BalanceQueues = v.QueuesPerGroup, v.BalanceQueues
	}
	if slices.Contains(m.c.protocols, workload.STOMP) {
		cfg.Protocols.STOMP.Listen = m.host + ":" + workload.STOMPPort
	}
	if slices.Contains(m.c.protocols, workload.MQTT) {
		cfg.Protocols.MQTT.Listen = m.host + mqttPort
	}
	if slices.Contains(m.c.protocols, workload.Streams) {
		cfg.Protocols.Stream.Listen, cfg.World.SegmentLimits = m.host+":"+workload.StreamPort, streamSegmentLimits
	}
	if slices.Contains(m.c.protocols, workload.Progress) {
		cfg.Metrics = m.host + ":" + workload.MetricsPort
	}
	if m.c.encrypted {
		cfg.Secret = "the secret of a simulated cluster"
	}
	if m.c.serveHTTP {
		cfg.Management.Listen = m.host + ":" + workload.HTTPPort
	}
	if m.c.traces != nil {
		cfg.Traces = "http://" + collectorAddress
	}
	if m.c.objects != nil {
		cfg.World.ObjectStore = storeClient{m.c.objects, p}
	}
	if m.otherStore != nil {
		cfg.World.ObjectStore = m.otherStore(p)
	}
	if m.c.configure != nil {
		m.c.configure(&cfg)
	}
	if m.c.spillFails {
		cfg.World.FS = noSpillFiles{p.files}
	}
	if m.joins {
		cfg.Expect = 0
	}
	for _, other := range m.c.Machines {
		seed := other.host
		if m.c.namedSeeds {
			seed = other.Name
		}
		cfg.Seeds = append(cfg.Seeds, seed+gossipPort)
	}
	return cfg
}

// ampleResources reports ample memory and disk space.
type ampleResources struct{}

func (ampleResources) Memory() (used, total uint64, err error) { return 1 << 20, 1 << 30, nil }
func (ampleResources) DiskFree() (uint64, error)               { return 1 << 40, nil }

func (p *process) group(id uint64) *store { return p.store(fmt.Sprint("group ", id)) }

func (p *process) listen(addr string) (net.Listener, error) {
	if p.dead.Load() {
		return nil, errDead
	}
	ln, err := p.machine.c.network.Listen(addr)
	if err == nil && p.dead.Load() {
		ln.Close()
		return nil, errDead
	}
	if err != nil {
		return nil, err
	}
	return movingListener{ln, &p.machine.c.addresses}, nil
}

func (p *process) dial(ctx context.Context, addr string) (net.Conn, error) {
	if p.dead.Load() {
		return nil, errDead
	}
	nc, err := p.machine.c.network.Dialer(p.machine.host)(ctx, p.machine.c.addresses.route(addr))
	if err == nil && p.dead.Load() {
		nc.Close()
		return nil, errDead
	}
	if err != nil {
		return nil, err
	}
	if strings.HasSuffix(addr, amqpPort) { // a shovel or federation link
		return nc, nil
	}
	if strings.HasSuffix(addr, ":"+workload.HTTPPort) { // the link between a primary and its standby
		return linkConn{nc, p.machine.c.link, &p.machine.c.linkBytes}, nil
	}
	if p.machine.c.encrypted || addr == collectorAddress {
		return nc, nil
	}
	return newRPCConn(nc, &p.machine.c.delays), nil
}

type nothing struct{}

func (nothing) Close() error { return nil }

type identity struct {
	incarnation        string
	epoch              uint64
	fileCopies, mounts int
}

var _ optional.Locator = identity{}

func (i identity) Incarnation() string { return i.incarnation }
func (i identity) Epoch() uint64       { return i.epoch }
func (i identity) Close() error        { return nil }

func (i identity) Location() (directory, mount string) {
	return fmt.Sprint("copy ", i.fileCopies), fmt.Sprint("mount ", i.mounts)
}
