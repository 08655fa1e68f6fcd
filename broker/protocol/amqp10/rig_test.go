package amqp10_test

import (
	"context"
	"crypto/tls"
	"net"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/protocol/amqp10"
	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/peer/memconn"
)

// rig is a server on an in-memory broker and network.
type rig struct {
	*coretest.Broker
	t testing.TB

	// These may be changed until the first client connects.
	cfg     amqp10.Config
	coreCfg core.Config
	tls     *tls.ConnectionState // reported for every connection

	network *memconn.Network
	broker  *core.Broker
	server  *amqp10.Server
	stop    func() // returns when all connections have ended
}

func newRig(t testing.TB) *rig {
	b := coretest.New(t)
	cfg := b.Config()
	cfg.Committer = committer{b: b}
	return &rig{Broker: b, t: t, coreCfg: cfg}
}

// run runs a test in virtual time.
func run(t *testing.T, test func(*testing.T, *rig)) {
	synctest.Test(t, func(t *testing.T) { test(t, newRig(t)) })
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func (r *rig) start() {
	r.network, r.broker = memconn.New(), coretest.Run(r.t, r.coreCfg)
	r.server = must(amqp10.New(r.broker, r.cfg))
	listeners := must(listener.NewServer(listener.Config{Logger: r.coreCfg.Logger}))
	endpoint := listener.Endpoint{Listener: must(r.network.Listen("server:1"))}
	ctx, cancel := context.WithCancel(context.Background())
	var serving sync.WaitGroup
	serve := func(ctx context.Context, c *listener.Conn) {
		c.TLS = r.tls
		r.server.Serve(ctx, c, nil)
	}
	serving.Go(func() {
		if err := listeners.Serve(ctx, serve, endpoint); err != nil {
			r.t.Error(err)
		}
	})
	r.stop = func() {
		cancel()
		serving.Wait()
	}
	r.t.Cleanup(r.stop)
}

func (r *rig) dial() net.Conn {
	if r.network == nil {
		r.start()
	}
	return must(r.network.Dialer("client")(r.t.Context(), "server:1"))
}

// connect returns a client with a session on channel 0.
func (r *rig) connect() *amqp10test.Client {
	r.t.Helper()
	return amqp10test.New(r.t, r.dial()).Connect()
}

// declare declares durable queues.
func (r *rig) declare(names ...string) {
	for _, name := range names {
		must(r.Apply(r.t.Context(), topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: name, Durable: true}}))
	}
}

// ready waits until the server is idle and returns the queue's ready message count.
func (r *rig) ready(queue string) uint64 {
	synctest.Wait()
	n, _, err := r.Counts(r.t.Context(), r.Queue("/", queue).ID)
	return must(n, err)
}
