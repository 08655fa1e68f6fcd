// Package live runs complete nodes inside the test process, with real files and sockets.
package live

import (
	"context"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/logs"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/ports"
)

// Patience is the limit for every wait in a test with real nodes. It only guards against a hang, so it is far above the time that a slow
// machine needs. It also replaces those of a node's default timeouts that a slow machine could exceed.
const Patience = 3 * time.Minute

// Node is a node that runs until its test ends.
type Node struct {
	Name string
	Dir  string // data directory, short enough for a socket path
	AMQP string // AMQP listener address
	HTTP string // management API address

	stop    context.CancelFunc
	stopped chan struct{}
}

// Stop stops the node before its test ends, and waits until it has stopped.
func (n Node) Stop() {
	n.stop()
	<-n.stopped
}

// Start starts a cluster with the settings in cfg and returns when all nodes are ready. If cfg.DataDir is set, the only node uses that
// directory, which the caller must remove. A setting that cfg leaves at zero has the server's default.
func Start(t testing.TB, cfg node.Config, names ...string) []Node {
	t.Helper()
	cfg = withDefaults(cfg)
	free, err := ports.Addresses(4 * len(names))
	if err != nil {
		t.Fatal(err)
	}
	gossip := free[:len(names)]
	cfg.Seeds = nil // a single node with seeds would first search for an existing cluster, for 5 s
	if len(names) > 1 {
		cfg.Seeds = gossip
	}
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, len(names))
	var nodes []Node
	t.Cleanup(func() {
		stop()
		for range nodes {
			if err := <-ended; err != nil {
				t.Error(err)
			}
		}
		for _, n := range nodes { // remove the data directories only after the nodes have stopped
			if n.Dir != cfg.DataDir {
				os.RemoveAll(n.Dir)
			}
		}
	})
	ready := make(chan *node.Node, len(names))
	for i, name := range names {
		dir := cfg.DataDir
		if dir == "" || len(names) > 1 {
			if dir, err = os.MkdirTemp("", "live"); err != nil {
				t.Fatal(err)
			}
		}
		ctx, stop := context.WithCancel(ctx)
		n := Node{name, dir, free[len(names)+i], free[3*len(names)+i], stop, make(chan struct{})}
		cfg := cfg
		cfg.Name, cfg.DataDir, cfg.Expect = name, dir, len(names)
		cfg.Listen, cfg.Management.Listen, cfg.Gossip, cfg.Peer = n.AMQP, n.HTTP, gossip[i], free[2*len(names)+i]
		if cfg.Log == nil {
			log, err := logs.Open(logs.Config{})
			if err != nil {
				t.Fatal(err)
			}
			cfg.Log = log
			if cfg.Logger == nil {
				cfg.Logger = log.Logger()
			}
		}
		var first sync.Once // a node calls Ready again after a reset
		notify := cfg.World.Ready
		cfg.World.Ready = func(n *node.Node) {
			if notify != nil {
				notify(n)
			}
			first.Do(func() { ready <- n })
		}
		nodes = append(nodes, n)
		go func() {
			defer close(n.stopped)
			ended <- node.Run(ctx, cfg)
		}()
	}
	var started []*node.Node
	for range names {
		select {
		case n := <-ready:
			started = append(started, n)
		case err := <-ended:
			ended <- err
			t.Fatal(err)
		}
	}
	if len(started) > 1 {
		awaitLeaders(t, started)
	}
	return nodes
}

// awaitLeaders waits for the first elections of a cluster. A client request times out after 5 s, which is too short for these elections on
// a slow machine.
func awaitLeaders(t testing.TB, nodes []*node.Node) {
	t.Helper()
	deadline := time.Now().Add(Patience)
	for _, n := range nodes {
		for err := n.Readiness(); err != nil; err = n.Readiness() {
			if time.Now().After(deadline) {
				t.Fatalf("a node is not ready after %v: %v", Patience, err)
			}
			time.Sleep(10 * time.Millisecond)
		}
	}
}
