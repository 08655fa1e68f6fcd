package nodetest

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/warrenmq/warren/cluster/membership/memnet"
	"github.com/warrenmq/warren/cmd/config"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/cmd/node/internal/abort"
	"github.com/warrenmq/warren/internal/wait"
)

// segmentBytes keeps the log's preallocated files small.
const segmentBytes = 4 << 20

// Node is one node of a Cluster. Its addresses and its data directory stay the same when it restarts.
type Node struct {
	// Name is node1, node2 and so on.
	Name string
	// DataDir is the node's data directory. warrenctl reaches the node with --data DataDir.
	DataDir string
	// AMQPAddr is the host and port for AMQP 0-9-1 and AMQP 1.0.
	AMQPAddr string
	// MQTTAddr and STOMPAddr are the host and port for each protocol. They are empty without WithMQTT and WithSTOMP.
	MQTTAddr, STOMPAddr string
	// StreamAddr is the host and port for the stream protocol. It is empty without WithStreamProtocol.
	StreamAddr string

	cluster                              *Cluster
	managementAddr, peerAddr, gossipAddr string
	ports                                reservedPorts

	mu      sync.Mutex
	process *process // the latest run of the node; nil before the first start
	closed  bool
}

func newNode(c *Cluster, index int) *Node {
	name := "node" + strconv.Itoa(index+1)
	return &Node{Name: name, DataDir: filepath.Join(c.dir, name), cluster: c, gossipAddr: "127.0.0.1:" + strconv.Itoa(index+1)}
}

func (n *Node) reservePorts() (err error) {
	addresses := []*string{&n.AMQPAddr, &n.managementAddr, &n.peerAddr}
	if n.cluster.options.mqtt {
		addresses = append(addresses, &n.MQTTAddr)
	}
	if n.cluster.options.stomp {
		addresses = append(addresses, &n.STOMPAddr)
	}
	if n.cluster.options.stream {
		addresses = append(addresses, &n.StreamAddr)
	}
	for _, address := range addresses {
		*address, err = n.ports.reserve()
		if err != nil {
			return err
		}
	}
	return nil
}

// URL returns the node's AMQP URL, with the credentials of guest.
func (n *Node) URL() string {
	return (&url.URL{Scheme: "amqp", User: url.UserPassword("guest", "guest"), Host: n.AMQPAddr}).String()
}

// ManagementURL returns the base URL of the node's HTTP API and management UI, without credentials.
func (n *Node) ManagementURL() string { return "http://" + n.managementAddr }

// Kill makes the node fail without warning. Its clients and the other nodes see what they would see after kill -9: connections end without a
// closing handshake, and new ones are refused. The node then shuts down in the background, so Kill does not test recovery from a torn write.
// Kill has no effect on a node that is not running.
func (n *Node) Kill() {
	if p := n.current(); p != nil {
		p.kill()
	}
}

// Stop shuts the node down gracefully, as SIGTERM does, and waits for it. The node transfers its leaderships and notifies its clients.
func (n *Node) Stop() error {
	p := n.current()
	p.cancel()
	if err := p.wait(); err != nil {
		return fmt.Errorf("nodetest: %w", err)
	}
	return nil
}

// Restart starts a killed or stopped node again, and waits until it is ready. A node can become ready only if a majority of the nodes is
// running. To restart several nodes, use Cluster.Restart.
func (n *Node) Restart() error {
	if err := startAll([]*Node{n}); err != nil {
		return fmt.Errorf("nodetest: %w", err)
	}
	return nil
}

// startAll starts all the nodes before it waits for any, because they may need each other for a majority.
func startAll(nodes []*Node) error {
	for _, n := range nodes {
		if err := n.start(); err != nil {
			return err
		}
	}
	for _, n := range nodes {
		if err := n.current().awaitReady(); err != nil {
			return err
		}
	}
	return nil
}

// start starts a new process, once the previous one has released the data directory.
func (n *Node) start() error {
	if n.running() {
		return fmt.Errorf("%s is already running; call Kill or Stop first", n.Name)
	}
	previous := n.current()
	if previous != nil {
		if err := previous.wait(); err != nil {
			return err
		}
	}
	cfg := n.config()
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case n.closed:
		return errors.New("the cluster is closed")
	case n.process != previous:
		return fmt.Errorf("%s was restarted by another goroutine", n.Name)
	}
	gossip, err := n.cluster.gossip.Listen(n.gossipAddr)
	if err != nil {
		return err
	}
	n.process = startProcess(cfg, gossip)
	return nil
}

func (n *Node) config() node.Config {
	o := n.cluster.options
	cfg := config.Defaults()
	cfg.Name, cfg.DataDir, cfg.Logger = n.Name, n.DataDir, o.logger.With("node", n.Name)
	cfg.Listen, cfg.Management.Listen, cfg.Peer, cfg.Gossip, cfg.Expect = n.AMQPAddr, n.managementAddr, n.peerAddr, n.gossipAddr, o.nodes
	cfg.Metrics, cfg.StopTimeout, cfg.World.Segments = "", stopTimeout, segmentBytes
	for _, other := range n.cluster.Nodes {
		if other != n { // a single node with seeds would first search for an existing cluster
			cfg.Seeds = append(cfg.Seeds, other.gossipAddr)
		}
	}
	cfg.Protocols.MQTT.Listen, cfg.Protocols.STOMP.Listen, cfg.Protocols.Stream.Listen = n.MQTTAddr, n.STOMPAddr, n.StreamAddr
	for _, change := range o.configure {
		change(&cfg)
	}
	return cfg
}

func (n *Node) current() *process {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.process
}

func (n *Node) running() bool {
	p := n.current()
	return p != nil && !wait.Closed(p.ending)
}

// close ends the node's last process and releases its ports.
func (n *Node) close() error {
	n.mu.Lock()
	p, wasClosed := n.process, n.closed
	n.closed = true
	n.mu.Unlock()
	if wasClosed {
		return nil
	}
	var err error
	if p != nil {
		p.kill()
		err = p.wait()
	}
	return errors.Join(err, n.ports.release())
}

const (
	// readyTimeout and stopTimeout limit the wait for a node to start and to stop. They are generous, because CI machines can be very slow.
	readyTimeout = 3 * time.Minute
	stopTimeout  = 3 * time.Minute
	// readyPoll is the interval at which a starting node's readiness is checked.
	readyPoll = 2 * time.Millisecond
)

// process is one run of a node, from its start to its exit.
type process struct {
	name    string
	network *network
	gossip  *memnet.Transport
	cancel  func()          // starts a graceful shutdown
	abort   func()          // starts a shutdown that waits for no other node
	ending  <-chan struct{} // closed once a shutdown has started, or the process has exited

	serving chan struct{} // closed once the node accepts clients
	node    *node.Node    // set before serving is closed
	exited  chan struct{} // closed once node.Run has returned
	err     error         // set before exited is closed
}

func startProcess(cfg node.Config, gossip *memnet.Transport) *process {
	ctx, cancel := context.WithCancelCause(context.Background())
	p := &process{
		name: cfg.Name, network: &network{}, gossip: gossip,
		cancel: func() { cancel(nil) }, abort: func() { cancel(abort.ErrAborted) }, ending: ctx.Done(),
		serving: make(chan struct{}), exited: make(chan struct{}),
	}
	var first sync.Once // a reset command restarts the node within node.Run
	cfg.World.Ready = func(n *node.Node) {
		first.Do(func() {
			p.node = n
			close(p.serving)
		})
	}
	cfg.World.Listen, cfg.World.Dial, cfg.World.Gossip = p.network.listen, p.network.dial, gossip
	go func() {
		defer close(p.exited)
		err := node.Run(ctx, cfg)
		p.err = errors.Join(err, gossip.Shutdown())
		p.kill()
	}()
	return p
}

// kill disconnects the process before it tells the node to stop, so that the shutdown is invisible from outside.
func (p *process) kill() {
	p.network.disconnect()
	p.gossip.Shutdown() // an in-memory transport cannot fail to shut down
	p.abort()
}

// wait waits for the process to exit.
func (p *process) wait() error {
	<-p.exited
	if p.err != nil {
		return fmt.Errorf("%s: %w", p.name, p.err)
	}
	return nil
}

// awaitReady waits until the node accepts clients and knows the leader of every queue group.
func (p *process) awaitReady() error {
	timeout := time.After(readyTimeout)
	for {
		err := p.readiness()
		if err == nil {
			return nil
		}
		select {
		case <-p.ending:
			return errors.Join(fmt.Errorf("%s stopped before it was ready", p.name), p.wait())
		case <-timeout:
			return fmt.Errorf("%s is not ready after %v: %w", p.name, readyTimeout, err)
		case <-time.After(readyPoll):
		}
	}
}

func (p *process) readiness() error {
	if !wait.Closed(p.serving) {
		return errors.New("it has not joined the cluster; a majority of the nodes must be running")
	}
	return p.node.Readiness()
}
