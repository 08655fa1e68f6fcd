// Package protocol_test checks rules that must hold in all front ends.
package protocol_test

import (
	"bytes"
	"context"
	"io"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/confirm"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/listener"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/mqttstate/memstore"
	"github.com/warrenmq/warren/broker/protocol/amqp091"
	"github.com/warrenmq/warren/broker/protocol/amqp10"
	"github.com/warrenmq/warren/broker/protocol/mqtt"
	"github.com/warrenmq/warren/broker/protocol/stomp"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/peer/memconn"
)

// account is the state of the user guest.
type account struct {
	mu               sync.Mutex
	read, readTopic  string
	deleted, noVHost bool
}

func (a *account) change(f func(*account)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	f(a)
}

func allowAll(a *account) { a.read, a.readTopic, a.deleted, a.noVHost = ".*", ".*", false, false }

func (a *account) checker() *auth.Checker {
	a.change(allowAll)
	hash := auth.HashPassword("guest", [4]byte{})
	return auth.New(auth.Config{
		User: func(string) (u auth.User, ok bool) {
			a.change(func(a *account) { u, ok = auth.User{Name: "guest", PasswordHash: hash}, !a.deleted })
			return u, ok
		},
		Permission: func(user, vhost string) (p auth.Permission, ok bool) {
			a.change(func(a *account) {
				p, ok = auth.Permission{User: user, VHost: vhost, Configure: ".*", Write: ".*", Read: a.read}, !a.deleted && !a.noVHost
			})
			return p, ok
		},
		TopicPermission: func(string, string, string) (p auth.TopicPermission, ok bool) {
			a.change(func(a *account) { p = auth.TopicPermission{Write: ".*", Read: a.readTopic} })
			return p, true
		},
		VHost: func(string) bool { return true },
	})
}

// tokens is a backend whose first token has the rights of Backend, and whose refreshed token has those of next.
type tokens struct {
	auth.Backend
	auth.Permissions
	next auth.Permissions
}

func guestRights(b auth.Backend) auth.Permissions {
	return must(b.Authorize(context.Background(), auth.Credentials{User: "guest"})).Rights
}

func (b tokens) Authenticate(context.Context, auth.Credentials) (auth.Account, error) {
	b.Permissions = guestRights(b.Backend)
	return auth.Account{User: "guest", Rights: b}, nil
}

func (b tokens) Expires() time.Time { return time.Now().Add(time.Hour) }

func (b tokens) Renew(context.Context, string) (auth.Permissions, error) {
	b.Permissions = b.next
	return b, nil
}

// rig serves the protocols on one in-memory broker, in virtual time.
type rig struct {
	*coretest.Broker
	t               *testing.T
	user, refreshed account
	users           *auth.Checker
	useTokens       bool
	afterApply      func(context.Context, topology.Command) // may be nil
	broker          *core.Broker
	network         *memconn.Network
}

// definitions calls rig.afterApply after each change that a client makes.
type definitions struct{ *rig }

func (d definitions) Apply(ctx context.Context, c topology.Command) (topology.Result, error) {
	result, err := d.rig.Apply(ctx, c)
	if d.afterApply != nil {
		d.afterApply(ctx, c)
	}
	return result, err
}

func run(t *testing.T, name string, useTokens bool, test func(*testing.T, *rig)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			r := &rig{Broker: coretest.New(t), t: t, useTokens: useTokens, network: memconn.New()}
			cfg := r.Config()
			r.users = r.user.checker()
			cfg.Authenticator, cfg.Definitions = r.users, definitions{r}
			if useTokens {
				backend := tokens{Backend: r.users, next: guestRights(r.refreshed.checker())}
				cfg.Authenticator = auth.New(auth.Config{VHost: func(string) bool { return true }, Backends: []auth.Step{{Authenticates: backend}}})
			}
			r.broker = coretest.Run(t, cfg)
			version10 := must(amqp10.New(r.broker, amqp10.Config{}))
			mqttServer := must(mqtt.New(r.broker, mqtt.Cluster{Store: memstore.New(func(string, string) {}).Node("a")}, mqtt.DefaultConfig()))
			t.Cleanup(mqttServer.Close)
			for address, serve := range map[string]listener.Handler{
				"amqp091:1": must(amqp091.New(r.broker, amqp091.Config{})).Serve,
				"amqp10:1":  func(ctx context.Context, c *listener.Conn) { version10.Serve(ctx, c, nil) },
				"stomp:1":   must(stomp.New(r.broker, stomp.DefaultConfig())).Serve,
				"mqtt:1":    mqttServer.Serve,
			} {
				sockets, endpoint := must(listener.NewServer(listener.Config{Logger: cfg.Logger})), listener.Endpoint{Listener: must(r.network.Listen(address))}
				t.Cleanup(coretest.Go(t, func(ctx context.Context) error { return sockets.Serve(ctx, serve, endpoint) }))
			}
			test(t, r)
		})
	})
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// peer is a client's socket. It records everything that the client reads.
type peer struct {
	net.Conn
	refresh func() // sends a new token; nil if the protocol cannot
	stop    func() // stops the XMPP gateway; nil for other protocols

	mu       sync.Mutex
	received []byte
}

func (r *rig) dial(protocol string) *peer {
	p := &peer{Conn: must(r.network.Dialer("client")(r.t.Context(), protocol+":1"))}
	r.t.Cleanup(func() { p.Close() })
	return p
}

func (p *peer) Read(b []byte) (int, error) {
	n, err := p.Conn.Read(b)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.received = append(p.received, b[:n]...)
	return n, err
}

// listen reads in the background until the socket is closed.
func (p *peer) listen() *peer {
	must(0, p.SetDeadline(time.Time{}))
	go io.Copy(io.Discard, p)
	synctest.Wait()
	return p
}

func (p *peer) got(text string) bool {
	synctest.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	return bytes.Contains(p.received, []byte(text))
}

// inject routes and stores a message without a client, as the firehose does.
func (r *rig) inject(exchange, key, body string) {
	m := &queue.Message{Exchange: exchange, RoutingKey: key, Properties: []byte{0, 0}, Body: []byte(body), TTL: queue.NoTTL}
	to := r.Routes.Route("/", exchange, key, nil, new(message.Of(m))).Queues
	must(0, r.Publish(r.t.Context(), to, m, confirm.Receipt{}))
	synctest.Wait()
}

// totals returns the ready messages and the consumers of all queues.
func (r *rig) totals() (ready uint64, consumers int) {
	synctest.Wait()
	var queues []*topology.Queue
	r.View(func(t *topology.Topology) { queues = t.Queues("/") })
	for _, q := range queues {
		n, k, err := r.Counts(r.t.Context(), q.ID)
		ready, consumers = ready+must(n, err), consumers+k
	}
	return ready, consumers
}
