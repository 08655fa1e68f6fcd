// Package memconn is an in-memory network for tests. It provides listeners, dialers and stream connections between named hosts. It
// simulates latency, partitions, firewalls and lost packets. Hosts can be killed, paused or silently disconnected.
//
// The network imitates TCP as far as the tests require. Bytes written to a cut path arrive when the path heals. A killed host resets its
// connections and refuses dials. A disconnected host (see Vanish) does not respond at all.
//
// The network works with any protocol. All its blocking operations are compatible with testing/synctest, so entire nodes can run in virtual
// time. Addresses have the form "host:port". A host is created on first use.
package memconn

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xmaps"
)

// Network is a set of hosts that can reach each other. Its methods may be
// called from any goroutine.
type Network struct {
	mu        sync.Mutex
	listeners map[string]*listener
	paths     map[[2]string]*path
	conns     map[*Conn]struct{}
	gone      map[string]bool // hosts disconnected by Vanish, until Return is called
	paused    map[string]bool
	nextPort  int

	rules       []*Rule
	impairments []*Impairment
	rng         *rand.Rand // decides which packets are lost
}

// path is one direction between two hosts.
type path struct {
	latency time.Duration
	cut     bool
	refused int           // number of Refuse calls in effect
	healed  chan struct{} // closed when the cut path heals
}

// New makes a network without latency and without partitions.
func New() *Network {
	return &Network{
		listeners: make(map[string]*listener),
		paths:     make(map[[2]string]*path),
		conns:     make(map[*Conn]struct{}),
		gone:      make(map[string]bool),
		paused:    make(map[string]bool),
		nextPort:  40000,
		rng:       rand.New(rand.NewPCG(1, 1)),
	}
}

// hostOf returns the part of addr before the colon.
func hostOf(addr string) string {
	host, _, _ := strings.Cut(addr, ":")
	return host
}

func (n *Network) path(from, to string) *path {
	key := [2]string{from, to}
	return xmaps.GetOrNew(&n.paths, key)
}

// open reports whether traffic currently flows from the first host to the second.
func (n *Network) open(from, to string) bool {
	return !n.path(from, to).cut && !n.gone[from] && !n.gone[to]
}

// wakeAll makes every waiter recheck its condition.
func (n *Network) wakeAll() {
	for c := range n.conns {
		c.in.cond.Broadcast()
		c.out.cond.Broadcast()
	}
	for _, p := range n.paths {
		if p.healed != nil {
			close(p.healed)
			p.healed = nil
		}
	}
}

// Cut holds back all traffic from one host to another, in that direction only.
func (n *Network) Cut(from, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.path(from, to).cut = true
}

// Heal undoes Cut and delivers the held traffic.
func (n *Network) Heal(from, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.path(from, to).cut = false
	n.wakeAll()
}

// Partition blocks all traffic between the two sets of hosts, in both directions.
func (n *Network) Partition(one, other []string) {
	for _, a := range one {
		for _, b := range other {
			n.Cut(a, b)
			n.Cut(b, a)
		}
	}
}

// HealAll undoes every Cut and Partition.
func (n *Network) HealAll() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, p := range n.paths {
		p.cut = false
	}
	n.wakeAll()
}

// Latency delays future traffic from one host to another, in that direction only.
func (n *Network) Latency(from, to string, d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.path(from, to).latency = d
}

// Kill simulates the exit of a host's process. The host resets its connections and refuses dials until it listens again. A cut path blocks
// the resets too.
func (n *Network) Kill(host string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for addr, l := range n.listeners {
		if hostOf(addr) == host {
			l.shut()
			delete(n.listeners, addr)
		}
	}
	for c := range n.conns {
		if hostOf(string(c.local)) == host {
			c.abort(syscall.ECONNRESET)
		}
	}
	n.wakeAll()
}

// Vanish silently disconnects a host, simulating a power failure or a pulled cable. The host sends no resets, refusals or responses.
func (n *Network) Vanish(host string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.gone[host] = true
}

// Return undoes Vanish. To simulate a reboot, call Kill first, so that the host's old connections are reset.
func (n *Network) Return(host string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.gone, host)
	n.wakeAll()
}

// Listen listens on "host:port"; port 0 picks one.
func (n *Network) Listen(addr string) (net.Listener, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if host, port, ok := strings.Cut(addr, ":"); ok && port == "0" {
		addr = host + ":" + strconv.Itoa(n.port())
	}
	if n.listeners[addr] != nil {
		return nil, opError("listen", addr, syscall.EADDRINUSE)
	}
	l := &listener{network: n, addr: Addr(addr), backlog: make(chan *Conn, 128), closed: make(chan struct{})}
	n.listeners[addr] = l
	return l, nil
}

func (n *Network) port() int {
	n.nextPort++
	return n.nextPort
}

// Dialer returns a dial function for a host.
func (n *Network) Dialer(host string) func(ctx context.Context, addr string) (net.Conn, error) {
	return func(ctx context.Context, addr string) (net.Conn, error) { return n.dial(ctx, host, addr) }
}

func (n *Network) dial(ctx context.Context, from, addr string) (net.Conn, error) {
	to := hostOf(addr)
	if err := n.roundTrip(ctx, from, addr); err != nil {
		return nil, opError("dial", addr, err)
	}
	n.mu.Lock()
	l := n.listeners[addr]
	if l == nil || n.gone[from] || n.path(from, to).refused > 0 {
		n.mu.Unlock()
		return nil, opError("dial", addr, syscall.ECONNREFUSED)
	}
	local := Addr(from + ":" + strconv.Itoa(n.port()))
	near, far := n.pair(local, l.addr)
	n.mu.Unlock()
	select {
	case l.backlog <- far:
		return near, nil
	case <-l.closed:
		near.Close()
		return nil, opError("dial", addr, syscall.ECONNREFUSED)
	case <-ctx.Done():
		near.Close()
		return nil, opError("dial", addr, ctx.Err())
	}
}

// roundTrip waits for the duration of a handshake between the hosts. It blocks while either direction is cut, unless a
// firewall refuses the connection.
func (n *Network) roundTrip(ctx context.Context, from, addr string) error {
	to := hostOf(addr)
	for {
		n.mu.Lock()
		there, back := n.path(from, to), n.path(to, from)
		rule := n.rule(newCircuit(from, addr), true)
		if !n.paused[from] && (rule == nil || rule.Refuse) && (there.refused > 0 || (n.open(from, to) && n.open(to, from))) {
			delay := there.latency + back.latency + n.timeouts(from, to, synTimeout) + n.timeouts(to, from, synTimeout)
			n.mu.Unlock()
			if !wait.Sleep(ctx, delay) {
				return ctx.Err()
			}
			if rule != nil {
				return syscall.ECONNREFUSED
			}
			return nil
		}
		if there.healed == nil {
			there.healed = make(chan struct{})
		}
		healed := there.healed
		n.mu.Unlock()
		if !wait.On(ctx, healed) {
			return ctx.Err()
		}
	}
}

func opError(op, addr string, err error) error {
	return fmt.Errorf("memconn: %w", &net.OpError{Op: op, Net: "mem", Addr: Addr(addr), Err: err})
}

// Addr is the "host:port" address of an endpoint.
type Addr string

// Network returns the network name, "mem".
func (Addr) Network() string { return "mem" }

func (a Addr) String() string { return string(a) }
