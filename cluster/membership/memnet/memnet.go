// Package memnet is an in-memory network for gossip in tests and simulations. It provides memberlist transports with partitions, delay,
// packet loss and silent failures.
//
// The network works inside and outside a testing/synctest bubble. Inside a bubble, all delays and timeouts use virtual time. Faults come
// from a seeded random source and do not depend on the content of the traffic. A host is an IP address, and every rule applies to a pair of
// hosts.
package memnet

import (
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
	"time"
)

// Network connects transports. It is safe for concurrent use.
type Network struct {
	mu         sync.Mutex
	rng        *rand.Rand
	transports map[netip.AddrPort]*Transport
	crashed    map[netip.AddrPort]bool // addresses where a dial hangs instead of being refused
	sides      map[netip.Addr]int      // each host's side of the partition
	cut        map[[2]netip.Addr]bool  // blocked directions, keyed by {from, to}
	delay      time.Duration
	jitter     time.Duration
	loss       float64
}

// New returns a network without faults.
func New(seed uint64) *Network {
	return &Network{
		rng:        rand.New(rand.NewPCG(seed, 0)),
		transports: make(map[netip.AddrPort]*Transport),
		crashed:    make(map[netip.AddrPort]bool),
		sides:      make(map[netip.Addr]int),
		cut:        make(map[[2]netip.Addr]bool),
	}
}

// Listen opens a transport at addr (ip:port). The address must not be in use.
func (n *Network) Listen(addr string) (*Transport, error) {
	at, err := netip.ParseAddrPort(addr)
	if err != nil {
		return nil, fmt.Errorf("listen on %q: %w", addr, err)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.transports[at] != nil {
		return nil, fmt.Errorf("listen on %s: address already in use", at)
	}
	t := newTransport(n, at)
	n.transports[at] = t
	delete(n.crashed, at)
	return t, nil
}

// Move gives hosts new IP addresses, all at once. The map's keys are the old addresses. Dials to an abandoned address hang. Partitions and
// cuts stay with the addresses that they name.
func (n *Network) Move(hosts map[string]string) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	moved := make(map[netip.AddrPort]*Transport)
	for at, t := range n.transports {
		if host, ok := hosts[at.Addr().String()]; ok {
			ip, err := netip.ParseAddr(host)
			if err != nil {
				return fmt.Errorf("move %s: %w", at, err)
			}
			at = netip.AddrPortFrom(ip, at.Port())
		}
		if moved[at] != nil {
			return fmt.Errorf("move to %s: address already in use", at)
		}
		moved[at] = t
	}
	for at := range n.transports {
		n.crashed[at] = true
	}
	for at, t := range moved {
		t.address.Store(&at)
		delete(n.crashed, at)
	}
	n.transports = moved
	return nil
}

// SetDelay sets the delay of each packet and stream chunk to a random time from base to base+jitter. Packets may be reordered, but stream
// chunks stay in order.
func (n *Network) SetDelay(base, jitter time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.delay, n.jitter = base, jitter
}

// SetLoss sets the fraction of packets that are dropped. Streams are not affected.
func (n *Network) SetLoss(share float64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.loss = share
}

// Partition isolates the groups of hosts from each other, replacing any earlier partition. An unlisted host can reach all hosts.
func (n *Network) Partition(groups ...[]string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.sides)
	for side, hosts := range groups {
		for _, host := range hosts {
			n.sides[netip.MustParseAddr(host)] = side
		}
	}
}

// Cut drops traffic from one host to another, in that direction only.
func (n *Network) Cut(from, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cut[[2]netip.Addr{netip.MustParseAddr(from), netip.MustParseAddr(to)}] = true
}

// Heal removes all partitions and cuts. Streams broken by a partition or cut stay dead, as if TCP retransmission had timed
// out.
func (n *Network) Heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.sides)
	clear(n.cut)
}

// passes reports whether traffic from the first host reaches the second.
func (n *Network) passes(from, to netip.Addr) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.passesLocked(from, to)
}

func (n *Network) passesLocked(from, to netip.Addr) bool {
	a, inA := n.sides[from]
	b, inB := n.sides[to]
	return !n.cut[[2]netip.Addr{from, to}] && (!inA || !inB || a == b)
}

// transit returns a random network delay.
func (n *Network) transit() time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.transitLocked()
}

func (n *Network) transitLocked() time.Duration {
	if n.jitter <= 0 {
		return n.delay
	}
	return n.delay + time.Duration(n.rng.Int64N(int64(n.jitter)))
}

// packet returns the recipient and delay of a packet. The recipient is nil if the packet is lost.
func (n *Network) packet(from *Transport, to netip.AddrPort) (*Transport, time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	lost := n.rng.Float64() < n.loss
	if lost || n.transports[from.at()] != from || !n.passesLocked(from.at().Addr(), to.Addr()) {
		return nil, 0
	}
	return n.transports[to], n.transitLocked()
}

// listener returns the transport at an address, or nil. The boolean is false if a partition or a crash would leave a dial unanswered.
func (n *Network) listener(from *Transport, to netip.AddrPort) (t *Transport, answers bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.transports[from.at()] != from || n.crashed[to] ||
		!n.passesLocked(from.at().Addr(), to.Addr()) || !n.passesLocked(to.Addr(), from.at().Addr()) {
		return nil, false
	}
	return n.transports[to], true
}

// remove takes t off the network. Traffic on its way to t is lost.
func (n *Network) remove(t *Transport, crashed bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.transports[t.at()] == t {
		delete(n.transports, t.at())
		n.crashed[t.at()] = crashed
	}
}

var _ net.Addr = addr{}

// addr is an address on the network.
type addr struct{ netip.AddrPort }

func (addr) Network() string { return "memnet" }
