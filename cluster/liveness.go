package cluster

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/internal/xmaps"
)

// Peer is another node's process, as reported by cluster membership.
type Peer struct {
	ID    leader.EdgeID
	Alive bool
}

// Liveness tracks which processes may still hold unacknowledged deliveries.
//
// Peers reports a live process as dead while it is unreachable, or while a partition heals. The Gone and Edges methods rely on Peers, so
// their results are only hints. Decisions about messages must use the Exited and Holders methods.
type Liveness struct {
	Self leader.EdgeID
	// Peers returns the processes in the membership list.
	Peers func() []Peer
	// Registered lists the processes registered with the meta group. Alive is false for processes declared dead.
	Registered func() []Peer
	// Connected reports whether a link to or from a node is up.
	Connected func(serverID string) bool

	mu   sync.Mutex
	dead map[string]uint64 // epoch of the process known to have exited, by ServerID
	left map[string]uint64 // epoch of the last process that announced its shutdown, by ServerID
	up   time.Time         // when a link last came up
}

// Dead records that the process of serverID has exited.
func (l *Liveness) Dead(serverID string) {
	epoch := uint64(0)
	for _, p := range l.Peers() {
		if p.ID.Node == serverID {
			epoch = p.ID.Epoch
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	xmaps.Put(&l.dead, serverID, epoch)
}

// Up records that serverID is responding again, and undoes an earlier call to Dead. That call may have been wrong: Dead marks the process
// that is in the membership list, which after a quick restart is already the new one.
func (l *Liveness) Up(serverID string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.dead, serverID)
	l.up = time.Now()
}

// Left records a process's shutdown announcement. This counts as an exit, because the process has already closed its client connections.
func (l *Liveness) Left(e leader.EdgeID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	xmaps.Put(&l.left, e.Node, max(l.left[e.Node], e.Epoch))
}

// recoveryTime is the time allowed for all links to recover from a partition. It is measured from the first link's recovery.
const recoveryTime = 5 * time.Second

// Stable returns false if a link has come up recently. A new link suggests that a partition is healing, so it is too early to give up on
// the nodes that are still unresponsive.
func (l *Liveness) Stable() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Since(l.up) >= recoveryTime
}

// Exited reports whether a process can no longer serve clients. This is true after a detected exit, a shutdown announcement or a restart of
// the node.
func (l *Liveness) Exited(e leader.EdgeID) bool {
	if e.Node == l.Self.Node {
		return e != l.Self
	}
	l.mu.Lock()
	epoch, left := l.left[e.Node]
	l.mu.Unlock()
	return (left && e.Epoch <= epoch) || l.Ended(e) ||
		slices.ContainsFunc(l.Peers(), func(p Peer) bool { return p.ID.Node == e.Node && p.ID.Epoch > e.Epoch })
}

// Holders lists the processes that a new leader must wait for, because they may hold unacknowledged deliveries. It includes this process.
// It omits a process that has exited, or that is both declared dead by the meta group and unreachable from this node.
func (l *Liveness) Holders() []leader.EdgeID {
	newest := make(map[string]Peer)
	for _, p := range slices.Concat(l.Registered(), l.Peers()) {
		if known, ok := newest[p.ID.Node]; !ok || p.ID.Epoch > known.ID.Epoch || (p.ID == known.ID && p.Alive) {
			newest[p.ID.Node] = p
		}
	}
	holders := []leader.EdgeID{l.Self}
	for _, p := range newest {
		if p.ID.Node != l.Self.Node && (p.Alive || l.Connected(p.ID.Node)) && !l.Exited(p.ID) {
			holders = append(holders, p.ID)
		}
	}
	slices.SortFunc(holders, func(a, b leader.EdgeID) int { return cmp.Compare(a.Node, b.Node) })
	return holders
}

// Ended reports whether a process is known to have exited. Mere absence from the membership list does not count.
func (l *Liveness) Ended(e leader.EdgeID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	epoch, dead := l.dead[e.Node]
	return dead && e.Epoch <= epoch && e != l.Self
}

// Gone reports whether a process has exited or is not alive according to Peers.
func (l *Liveness) Gone(e leader.EdgeID) bool {
	if e.Node == l.Self.Node {
		return e != l.Self
	}
	if l.Ended(e) {
		return true
	}
	for _, p := range l.Peers() {
		if p.ID.Node == e.Node {
			return !p.Alive || p.ID.Epoch > e.Epoch
		}
	}
	return true
}

// Edges lists the processes that are alive according to Peers, including the local one.
func (l *Liveness) Edges() []leader.EdgeID {
	edges := []leader.EdgeID{l.Self}
	for _, p := range l.Peers() {
		if p.ID.Node != l.Self.Node && p.Alive && !l.Ended(p.ID) {
			edges = append(edges, p.ID)
		}
	}
	return edges
}
