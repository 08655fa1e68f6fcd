// Package live runs complete nodes inside the test process, with real files and sockets.
package live

import (
	"cmp"
	"context"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/logs"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/ports"
)

// stopTimeout is the nodes' shutdown timeout. It is far above the default, so that a slow stop on a busy machine does not fail a test.
const stopTimeout = 3 * time.Minute

// Node is a node that runs until its test ends.
type Node struct {
	Name string
	Dir  string // data directory, short enough for a socket path
	AMQP string // AMQP listener address
	HTTP string // management API address
}

// Start starts a cluster with the settings in cfg and returns when all nodes are ready.
func Start(t testing.TB, cfg node.Config, names ...string) []Node {
	t.Helper()
	cfg.StopTimeout = cmp.Or(cfg.StopTimeout, stopTimeout)
	free, err := ports.Addresses(4 * len(names))
	if err != nil {
		t.Fatal(err)
	}
	gossip := free[:len(names)]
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
			os.RemoveAll(n.Dir)
		}
	})
	ready := make(chan struct{}, len(names))
	for i, name := range names {
		dir, err := os.MkdirTemp("", "live")
		if err != nil {
			t.Fatal(err)
		}
		n := Node{name, dir, free[len(names)+i], free[3*len(names)+i]}
		cfg := cfg
		cfg.Name, cfg.DataDir, cfg.Expect, cfg.Seeds = name, dir, len(names), gossip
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
		first := sync.OnceFunc(func() { ready <- struct{}{} }) // signal only once, because a node calls Ready again after a reset
		notify := cfg.World.Ready
		cfg.World.Ready = func(n *node.Node) {
			if notify != nil {
				notify(n)
			}
			first()
		}
		nodes = append(nodes, n)
		go func() { ended <- node.Run(ctx, cfg) }()
	}
	for range names {
		select {
		case <-ready:
		case err := <-ended:
			ended <- err
			t.Fatal(err)
		}
	}
	return nodes
}
