package mqtt

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/mqttstate/memstore"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/peer/memconn"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

const v3, v5 = packet.V311, packet.V5

// rig is a server on an in-memory broker, store and network, in virtual time. test/sim covers node failures.
type rig struct {
	*coretest.Broker
	t     *testing.T
	state *memstore.Cluster

	// These may be changed until the first client connects.
	cfg     Config
	coreCfg core.Config
	cluster Cluster
	accept  func(*listener.Conn) // lets a test make a connection look like TLS or WebSocket

	network *memconn.Network
	broker  *core.Broker
	server  *Server
	stop    func() // returns when all connections have ended
}

func run(t *testing.T, test func(*testing.T, *rig)) {
	synctest.Test(t, func(t *testing.T) { test(t, newRig(t)) })
}

func newRig(t *testing.T) *rig {
	b := coretest.New(t)
	r := &rig{Broker: b, t: t, cfg: DefaultConfig(), coreCfg: b.Config(), accept: func(*listener.Conn) {}}
	r.state = memstore.New(func(vhost, name string) {
		if q := b.Queue(vhost, name); q != nil && !q.Exclusive {
			r.apply(topology.DeleteQueue{VHost: vhost, Name: name})
		}
	})
	r.cluster.Store, r.cluster.CheckOpen = r.state.Node("a"), r.state.Node("a").CheckOpen
	return r
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func (r *rig) apply(commands ...topology.Command) {
	for _, c := range commands {
		must(r.Apply(context.Background(), c))
	}
}

func (r *rig) start() {
	r.network, r.broker = memconn.New(), coretest.Run(r.t, r.coreCfg)
	r.server = must(New(r.broker, r.cluster, r.cfg))
	listeners := must(listener.NewServer(listener.Config{Logger: r.coreCfg.Logger}))
	endpoint := listener.Endpoint{Listener: must(r.network.Listen("server:1883"))}
	r.stop = coretest.Go(r.t, func(ctx context.Context) error {
		defer r.server.Close()
		return listeners.Serve(ctx, func(ctx context.Context, c *listener.Conn) {
			defer func() {
				if p := recover(); p != nil { // fail the test, because the listener would only log the panic
					r.t.Errorf("panic: %v", p)
				}
			}()
			r.accept(c)
			r.server.Serve(ctx, c)
		}, endpoint)
	})
	r.t.Cleanup(r.stop)
}

func (r *rig) record(clientID string) (record *mqttstate.Session) {
	r.cluster.Store.Read(func(s *mqttstate.State) { record, _ = s.Session(mqttstate.Key{VHost: "/", ClientID: clientID}) })
	return r.addFlows(record)
}

// stored counts the ready and the unacknowledged messages of a queue.
func (r *rig) stored(name string) int {
	synctest.Wait()
	ready, _, err := r.Counts(r.t.Context(), r.Queue("/", name).ID)
	return int(must(ready, err)) + r.Held("/", name)
}

func (r *rig) bindings() (keys []string) {
	r.View(func(t *topology.Topology) {
		for _, b := range t.BindingsFrom("/", r.cfg.Exchange) {
			keys = append(keys, b.RoutingKey)
		}
	})
	return keys
}

// client reads packets in the background, so that a test can assert that none has arrived.
type client struct {
	*mc.Client
	t       *testing.T
	packets chan mc.Packet // closed with the connection
}

// dialRaw returns a client that does not read.
func (r *rig) dialRaw(v packet.Version) *mc.Client {
	if r.network == nil {
		r.start()
	}
	c := mc.New(must(r.network.Dialer("client")(r.t.Context(), "server:1883")), v)
	r.t.Cleanup(func() { c.Close() })
	return c
}

func (r *rig) dial(v packet.Version) *client {
	c := &client{Client: r.dialRaw(v), t: r.t, packets: make(chan mc.Packet, 2*receiveMaximum)}
	go func() {
		defer close(c.packets)
		for p, err := c.Next(); err == nil; p, err = c.Next() {
			c.packets <- p
		}
	}()
	return c
}

// open sends CONNECT and expects the given packets.
func (r *rig) open(v packet.Version, p packet.Connect, want ...string) *client {
	r.t.Helper()
	c := r.dial(v)
	p.Version = v
	c.write(p.Append(nil))
	c.expect(want...)
	return c
}

func (r *rig) connect(v packet.Version, p packet.Connect) *client {
	r.t.Helper()
	return r.open(v, p, "CONNACK")
}

// subscriber connects and subscribes.
func (r *rig) subscriber(v packet.Version, p packet.Connect, filter string, o packet.Options) *client {
	r.t.Helper()
	return r.connect(v, p).subscribe(filter, o)
}

// publish sends the packets on a separate connection and completes their QoS handshakes.
func (r *rig) publish(packets ...*packet.Publish) {
	r.t.Helper()
	c := r.connect(v5, mc.Clean(""))
	for _, p := range packets {
		c.send(p)
		if p.QoS > 0 && c.next().Reasons[0].Failed() {
			r.t.Fatalf("publish to %s failed", p.Topic)
		}
		if p.QoS == 2 {
			c.send(mc.Ack(packet.PUBREL, p.ID)).next()
		}
	}
	c.drop()
}

func (c *client) write(b []byte) {
	if _, err := c.Write(b); err != nil {
		c.t.Logf("write: %v", err) // the server may have closed the connection
	}
	synctest.Wait()
}

// send sends the packets in a single write and waits until the server is idle.
func (c *client) send(packets ...mc.Encodable) *client {
	var b []byte
	for _, p := range packets {
		b = p.Append(b, c.Version)
	}
	c.write(b)
	return c
}

func (c *client) subscribe(filter string, o packet.Options) *client {
	c.t.Helper()
	c.send(mc.Subscribe(filter, o)).expect(fmt.Sprintf("SUBACK #1 0x%02X", o.QoS()))
	return c
}

// drop closes the socket without DISCONNECT.
func (c *client) drop() {
	c.Close()
	synctest.Wait()
}

const closed = "(closed)"

func (c *client) next() mc.Packet {
	c.t.Helper()
	select {
	case p := <-c.packets:
		return p
	case <-time.After(time.Minute):
		c.t.Fatal("no packet arrived")
		panic("unreachable")
	}
}

// expect checks the next packets and returns the last one.
func (c *client) expect(want ...string) (p mc.Packet) {
	c.t.Helper()
	for _, w := range want {
		got := closed
		if p = c.next(); p.Type != 0 {
			got = p.String()
		}
		if got != w {
			reason, _ := p.Properties.Find(packet.ReasonString)
			c.t.Fatalf("got %s %s, want %s", got, reason.Value, w)
		}
	}
	return p
}

// expectOnly calls c.expect, then checks that the connection stays open and receives nothing more.
func (c *client) expectOnly(want ...string) {
	c.t.Helper()
	c.expect(want...)
	select {
	case p := <-c.packets:
		c.t.Fatalf("unexpected packet after [%s]: %v", strings.Join(want, ", "), p)
	case <-time.After(time.Second):
	}
}

func retained(p *packet.Publish) *packet.Publish {
	p.Retain = true
	return p
}

func withProperties(p *packet.Publish, properties packet.Properties) *packet.Publish {
	p.Properties = properties
	return p
}

func number(id packet.PropertyID, v uint32) packet.Properties {
	return packet.Properties{}.AppendNumber(id, v)
}
