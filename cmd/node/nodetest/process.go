package nodetest

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/warrenmq/warren/cluster/membership/memnet"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/cmd/node/internal/abort"
)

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

func (p *process) stopping() bool {
	select {
	case <-p.ending:
		return true
	default:
		return false
	}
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
	select {
	case <-p.serving:
		return p.node.Readiness()
	default:
		return errors.New("it has not joined the cluster; a majority of the nodes must be running")
	}
}
