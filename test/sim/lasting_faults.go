package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/warrenmq/warren/cluster/peer/memconn"
)

// lastingKind is a way in which a node or a path can be half broken.
type lastingKind struct {
	name  string
	begin beginFunc
	// servesAll means that the clients of every node must be served, including the victim's.
	servesAll bool
}

// beginFunc starts a fault, and draws its details.
type beginFunc func(victim) (end func())

// victim is the machine that a lasting fault hits.
type victim struct {
	c   *Cluster
	i   int
	rng *rand.Rand
}

// lastingKinds lists the lasting faults. A name with "path" or "one-way" affects the traffic between two nodes, which a third node can
// relay. The "drop" and "refuse" kinds are firewall rules for connections. The "mtu" kinds drop large packets, and "low-mtu" also stops
// TLS handshakes.
var lastingKinds = []lastingKind{
	{name: "drop-in", begin: closePeerPort(victim.inbound, false)},
	{name: "mtu-path", begin: dropLarge(victim.pathBothWays, aboveHandshake), servesAll: true},
	{name: "refuse-in", begin: closePeerPort(victim.inbound, true)},
	{name: "frozen-disk", begin: func(v victim) func() { return v.machine().FreezeDisk() }},
	{name: "drop-out", begin: closePeerPort(victim.outbound, false)},
	{name: "refuse-out", begin: closePeerPort(victim.outbound, true)},
	{name: "drop-path", begin: closePeerPort(victim.path, false), servesAll: true},
	{name: "refuse-path", begin: closePeerPort(victim.path, true), servesAll: true},
	{name: "peer-port", begin: victim.closePeerPortBothWays},
	{name: "gossip-port", begin: victim.closeGossipPort, servesAll: true},
	{name: "new-connections", begin: victim.blockNewConnections},
	{name: "mtu-one-way", begin: dropLarge(victim.path, aboveHandshake), servesAll: true},
	{name: "mtu-node", begin: dropLarge(victim.anyDirection, aboveHandshake)},
	{name: "low-mtu-path", begin: dropLarge(victim.anyPath, belowHandshake), servesAll: true},
	{name: "low-mtu-node", begin: dropLarge(victim.anyDirection, belowHandshake)},
	{name: "loss-path", begin: losePackets(victim.anyPath), servesAll: true},
	{name: "loss-node", begin: losePackets(victim.anyDirection)},
	{name: "cpu-quota", begin: func(v victim) func() { return v.c.Throttle(v.i, v.delay()) }},
	{name: "throttled-disk", begin: victim.throttleDisk},
	{name: "new-address", begin: victim.move},
	{name: "new-addresses", begin: victim.moveAll, servesAll: true},
	{name: "slow-dns", begin: victim.restartWithSlowLookups},
}

func findLastingKind(name string) (lastingKind, bool) {
	if i := slices.IndexFunc(lastingKinds, func(k lastingKind) bool { return k.name == name }); i >= 0 {
		return lastingKinds[i], true
	}
	return lastingKind{}, false
}

// Limits on the size of a packet. A TLS handshake between nodes needs about 2,000 bytes.
var belowHandshake, aboveHandshake = []int{536, 1200, 1360}, []int{4000, 8460}

func oneOf[T any](rng *rand.Rand, choices ...T) T { return choices[rng.IntN(len(choices))] }

func (v victim) machine() *Machine { return v.c.Machines[v.i] }
func (v victim) inbound() []link   { return v.c.linksTo(v.i) }
func (v victim) outbound() []link  { return v.c.linksFrom(v.i) }
func (v victim) anyDirection() []link {
	return oneOf(v.rng, v.inbound(), v.outbound(), both(v.inbound()))
}
func (v victim) path() []link         { return []link{oneOf(v.rng, both(v.inbound())...)} }
func (v victim) pathBothWays() []link { return both(v.path()) }
func (v victim) anyPath() []link      { return oneOf(v.rng, v.path(), v.pathBothWays()) }

// delay draws a delay below, near or above the nodes' timeouts of 1 s.
func (v victim) delay() time.Duration {
	return oneOf[time.Duration](v.rng, 100, 300, 600, 900, 1500) * time.Millisecond
}

// closePeerPort blocks the peer port, and sometimes gossip too.
func closePeerPort(links func(victim) []link, refuse bool) beginFunc {
	return func(v victim) func() {
		return v.c.block(links(v), memconn.Rule{Port: oneOf(v.rng, peerPortNumber, peerPortNumber, ""), Refuse: refuse})
	}
}

func (v victim) closePeerPortBothWays() func() {
	return v.c.block(both(v.inbound()), memconn.Rule{Port: peerPortNumber, Refuse: oneOf(v.rng, true, false)})
}

func (v victim) closeGossipPort() func() {
	return v.c.block(oneOf(v.rng, v.anyDirection(), v.anyPath()), memconn.Rule{Port: gossipPortNumber, Refuse: oneOf(v.rng, true, false)})
}

// blockNewConnections also resets the established connections of some links, so that only those links are down.
func (v victim) blockNewConnections() func() {
	links := v.anyDirection()
	end := v.c.block(links, memconn.Rule{Port: oneOf(v.rng, peerPortNumber, ""), Refuse: oneOf(v.rng, true, false), OnlyNew: true})
	for _, l := range links[:v.rng.IntN(len(links))] {
		from, to := v.c.Machines[l.from].host, v.c.Machines[l.to].host
		v.c.logger.Info("-- connections are reset", "from", from, "to", to)
		v.c.network.Refuse(from, to)()
	}
	return end
}

func dropLarge(links func(victim) []link, limits []int) beginFunc {
	return func(v victim) func() {
		return v.c.impair(links(v), memconn.Impairment{MaxBytes: oneOf(v.rng, limits...)})
	}
}

func losePackets(links func(victim) []link) beginFunc {
	return func(v victim) func() {
		return v.c.impair(links(v), memconn.Impairment{Loss: oneOf(v.rng, 0.05, 0.1, 0.25, 0.4)})
	}
}

func (v victim) throttleDisk() func() {
	m, d := v.machine(), v.delay()
	v.c.logger.Info("-- disk is slow", "node", m.Name, "sync", d)
	m.SlowDisk(d)
	return func() { m.SlowDisk(syncTime) }
}

func (v victim) move() func() {
	v.c.move(map[*Machine]string{v.machine(): unusedIP(v.i)})
	return func() {}
}

// moveAll gives every machine an unused address, or the address of the next machine.
func (v victim) moveAll() func() {
	to, rotate := map[*Machine]string{}, v.rng.IntN(3) == 0
	for i, m := range v.c.Machines {
		if to[m] = unusedIP(i); rotate {
			to[m] = v.c.Machines[v.c.other(i)].host
		}
	}
	v.c.move(to)
	return func() {}
}

// restartWithSlowLookups restarts a node with a new address, so that only its seeds lead it back to the cluster. A resolver waits 5 s for
// each name server that is down.
func (v victim) restartWithSlowLookups() func() {
	m := v.machine()
	v.c.slowLookups(oneOf(v.rng, 5*time.Second, 10*time.Second) + linkLatency)
	m.Kill()
	v.move()
	m.Start()
	return func() {
		v.c.Await(time.Minute, m.Name+" is ready despite the slow name server", func() bool {
			n := m.Node()
			return n != nil && n.Readiness() == nil
		})
		v.c.slowLookups(0)
	}
}
