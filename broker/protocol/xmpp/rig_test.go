package xmpp

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/protocol/xmpp/stanza"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/peer/memconn"
)

const (
	secret = "the-component-secret"
	alice  = "alice@example.org"
)

// rig is a gateway between an in-memory broker and a fake XMPP server, in virtual time. It implements Cluster.
type rig struct {
	*coretest.Broker
	t *testing.T

	// These may be changed until start.
	cfg       Config
	coreCfg   core.Config
	host      Host
	serverTLS *tls.Config

	broker    *core.Broker
	stop      func()
	streams   chan *stream // receives each connection's stream after the handshake
	standing  atomic.Pointer[Standing]
	announced atomic.Bool
	log       lockedBuffer
}

type lockedBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (r *rig) logged(text string) bool {
	synctest.Wait()
	r.log.mu.Lock()
	defer r.log.mu.Unlock()
	return strings.Contains(r.log.text.String(), text)
}

func (r *rig) Standing() Standing      { return *r.standing.Load() }
func (r *rig) Announce(connected bool) { r.announced.Store(connected) }

func run(t *testing.T, test func(*rig)) {
	synctest.Test(t, func(t *testing.T) {
		b := coretest.New(t)
		r := &rig{Broker: b, t: t, coreCfg: b.Config(), streams: make(chan *stream, 100), cfg: Config{
			Server: "server:5347", Domain: "gw", Secret: secret, VHost: "/", User: "guest", MaxStanzaSize: MinStanzaSize, MaxOnline: 10,
			Senders: AllowList{"*@example.org"}, Commanders: AllowList{"admin@example.org"},
		}}
		r.coreCfg.Logger = slog.New(slog.NewTextHandler(&r.log, &slog.HandlerOptions{Level: slog.LevelDebug}))
		r.standing.Store(&Standing{Eligible: true, Majority: true})
		test(r)
		if r.logged(secret) {
			t.Error("the secret is in the log")
		}
	})
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func (r *rig) start() {
	network := memconn.New()
	listener := must(network.Listen(r.cfg.Server))
	r.t.Cleanup(func() { listener.Close() })
	go func() {
		for nc, err := listener.Accept(); err == nil; nc, err = listener.Accept() {
			go r.serve(nc)
		}
	}()
	r.broker = coretest.Run(r.t, r.coreCfg)
	r.host.Broker, r.host.Cluster, r.host.Identify, r.host.Dial = r.broker, r, r.LoginConfigured, func(ctx context.Context, address string) (net.Conn, error) {
		nc, err := network.Dialer("gateway")(ctx, address)
		return loopback{nc}, err
	}
	r.stop = coretest.Go(r.t, New(r.cfg, r.host).Run)
	r.t.Cleanup(r.stop)
}

// loopback reports a loopback address, so that the guest user can log in.
type loopback struct{ net.Conn }

func (loopback) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 5347} }

// stream is the server's side of a connection.
type stream struct {
	t       *testing.T
	nc      net.Conn
	stanzas chan string // received stanzas other than pings; closed when the stream ends

	mu       sync.Mutex
	holding  bool // if set, pings are held instead of echoed
	heldPing string
}

func (r *rig) serve(nc net.Conn) {
	defer nc.Close()
	if r.serverTLS != nil {
		nc = tls.Server(nc, r.serverTLS)
	}
	in := stanza.NewReader(nc, r.cfg.MaxStanzaSize)
	if _, err := in.ReadHeader(); err != nil {
		return
	}
	fmt.Fprintf(nc, `<stream:stream xmlns='%s' xmlns:stream='%s' id='id1'>`, stanza.NSComponent, stanza.NSStream)
	if e, err := in.Next(); err != nil || e.Text != stanza.Handshake("id1", secret).Text {
		fmt.Fprintf(nc, `<stream:error><not-authorized xmlns='%s'/></stream:error>`, stanza.NSStreamErrors)
		return
	}
	s := &stream{t: r.t, nc: nc, stanzas: make(chan string, 1000)}
	defer close(s.stanzas)
	r.streams <- s
	for e, err := in.Next(); err == nil; e, err = in.Next() {
		text := string(e.Append(nil))
		if e.Child(nsPing, "ping") == nil {
			s.stanzas <- text
			continue
		}
		s.mu.Lock()
		holding := s.holding
		s.heldPing = text
		s.mu.Unlock()
		if !holding {
			io.WriteString(nc, text)
		}
	}
}

// connect accepts the gateway's next connection.
func (r *rig) connect() *stream {
	if r.broker == nil {
		r.start()
	}
	s := <-r.streams
	s.send("<handshake/>")
	return s
}

// send writes XML and waits until the gateway is idle.
func (s *stream) send(format string, args ...any) {
	fmt.Fprintf(s.nc, format, args...)
	synctest.Wait()
}

func (s *stream) say(from, to, body string) {
	s.send("%s", stanza.New("", "message", "id", "m1", "from", from, "to", to).Add(stanza.NewText("", "body", body)).Append(nil))
}

func (s *stream) presence(kind, from, to string) {
	s.send("%s", stanza.New("", "presence", "type", kind, "from", from, "to", to).Append(nil))
}

func (s *stream) holdPings() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.holding, s.heldPing = true, ""
}

func (s *stream) releasePings() {
	s.mu.Lock()
	ping := s.heldPing
	s.holding = false
	s.mu.Unlock()
	s.send("%s", ping)
}

// expect consumes all received stanzas. Each must contain every "|"-separated part of the corresponding pattern.
func (s *stream) expect(patterns ...string) (got []string) {
	s.t.Helper()
	for synctest.Wait(); len(s.stanzas) > 0; {
		got = append(got, <-s.stanzas)
	}
	ok := len(got) == len(patterns)
	for i := 0; ok && i < len(got); i++ {
		for part := range strings.SplitSeq(patterns[i], "|") {
			ok = ok && strings.Contains(got[i], part)
		}
	}
	if !ok {
		s.t.Fatalf("got %.500q, want %q", got, patterns)
	}
	return got
}

func (s *stream) awaitClose() {
	for range s.stanzas {
	}
	synctest.Wait()
}

// subscribe approves a subscription to an exchange's address.
func (s *stream) subscribe(user, to string) {
	s.t.Helper()
	s.presence("subscribed", user, to)
	s.expect("type='subscribed'", "<presence from=", "type='probe'")
}

// online returns a stream with the user alice online and subscribed to amq.fanout.
func (r *rig) online() *stream {
	s := r.connect()
	s.subscribe(alice, "amq.fanout@gw")
	s.presence("", alice+"/pc", "amq.fanout@gw")
	return s
}

// put adds messages from amq.fanout to a queue.
func (r *rig) put(name string, bodies ...string) {
	for _, body := range bodies {
		m := &queue.Message{Exchange: "amq.fanout", RoutingKey: "k", Properties: []byte{0, 0}, Body: []byte(body)}
		must(0, r.Publish(r.t.Context(), []queue.ID{r.Queue("/", name).ID}, m, confirm.Receipt{}))
	}
	synctest.Wait()
}

// expectQueue checks the number of ready and of unacknowledged messages.
func (r *rig) expectQueue(name string, ready, unacked int) {
	r.t.Helper()
	synctest.Wait()
	n, _, err := r.Counts(r.t.Context(), r.Queue("/", name).ID)
	if held := r.Held("/", name); err != nil || int(n) != ready || held != unacked {
		r.t.Fatalf("%d ready and %d unacknowledged, want %d and %d; error %v", n, held, ready, unacked, err)
	}
}

// declare creates and binds an ordinary queue, without the argument that marks a queue as the gateway's.
func (r *rig) declare(name, exchange, key string) {
	must(r.Apply(r.t.Context(), topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: name, Durable: true, Group: 1}}))
	must(r.Apply(r.t.Context(), topology.Bind{Binding: topology.Binding{VHost: "/", Source: exchange, Destination: name, RoutingKey: key}}))
}
