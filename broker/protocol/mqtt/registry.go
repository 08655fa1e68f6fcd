package mqtt

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/internal/xmaps"
)

// takeoverTimeout limits how long a new connection waits for the previous connection with its client ID to clean up. Proceeding after the
// timeout is safe: once the session has a new owner, its record rejects updates from the old connection.
const takeoverTimeout = 2 * time.Second

// registry holds this node's connections by client ID.
type registry struct {
	connects atomic.Uint64 // the number of CONNECT packets read so far

	mu    sync.Mutex
	conns map[mqttstate.Key]*registration
}

type registration struct {
	conn    *conn
	arrived int64 // when CONNECT was read, in Unix nanoseconds of cluster time
	// serial orders the CONNECT packets on this node. Unlike cluster time, it never repeats or goes backward.
	serial uint64
	// rank breaks ties between concurrent takeovers of a client ID: the higher rank wins. It is nonzero only while the connection is taking
	// over the ID on other nodes. Guarded by registry.mu.
	rank uint64
	done chan struct{} // closed when the connection has cleaned up

	displaced atomic.Bool                        // a new connection waits for the cleanup
	hurry     atomic.Pointer[context.CancelFunc] // ends the cleanup's wait for admission
}

// takeOver closes all other connections with c's client ID on every reachable node. If generated is true, the server chose the ID, so it is
// unique and takeOver does not contact the other nodes.
func (s *Server) takeOver(ctx context.Context, c *conn, generated bool) error {
	r := &s.clients
	const tieBreak = 1<<10 - 1
	rank := uint64(c.registration.arrived)&^tieBreak | rand.Uint64N(tieBreak)
	c.registration.conn, c.registration.rank, c.registration.done = c, rank, make(chan struct{})
	r.mu.Lock()
	old := r.conns[c.key]
	if old != nil && old.serial > c.registration.serial { // the client has retried while this CONNECT waited for admission
		r.mu.Unlock()
		return errTakenOver
	}
	xmaps.Put(&r.conns, c.key, &c.registration)
	r.mu.Unlock()

	old.displace(ctx)
	// A connection on an unreachable node is not closed here. If it has a clean session without a will or a shared subscription, it has no
	// session record, and stays open even after its node is reachable again.
	won := generated || s.cluster.TakeOver == nil || s.cluster.TakeOver(ctx, c.key.VHost, c.key.ClientID, rank)
	r.mu.Lock()
	c.registration.rank = 0
	r.mu.Unlock()
	if !won {
		return errTakenOver
	}
	return c.stopReason()
}

// Yield closes the local connection with clientID in favor of a new connection on another node, and waits for the cleanup. It
// returns false if the local connection is also taking over the ID and has a higher rank, or if it supersedes the new connection.
func (s *Server) Yield(ctx context.Context, vhost, clientID string, rank uint64) bool {
	r := &s.clients
	r.mu.Lock()
	old := r.conns[mqttstate.Key{VHost: vhost, ClientID: clientID}]
	outranks := old != nil && (old.rank > rank || old.supersedes(rank))
	r.mu.Unlock()
	if !outranks {
		old.displace(ctx)
	}
	return !outranks
}

// supersedes reports whether the registered connection arrived after another node's CONNECT with the given rank. That happens
// when a client retries while its first attempt still waits for admission. The first attempt must not evict the retry.
func (old *registration) supersedes(rank uint64) bool {
	// The nodes' clocks may differ by up to minLead. A lead above maxLead is more likely a wrong clock than a wait.
	const minLead, maxLead = time.Second, 10 * time.Minute
	lead := time.Duration(old.arrived - int64(rank))
	return lead > minLead && lead < maxLead
}

// displace stops the registered connection, if any, and waits for its cleanup.
func (old *registration) displace(ctx context.Context) {
	if old == nil {
		return
	}
	old.hurryCleanUp()
	old.conn.stop(errTakenOver)
	select {
	case <-old.done:
	case <-ctx.Done():
	case <-time.After(takeoverTimeout):
	}
}

// remove unregisters c. It does nothing if c is not registered.
func (r *registry) remove(c *conn) {
	if c.registration.conn == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.conns[c.key] == &c.registration {
		delete(r.conns, c.key)
	}
	close(c.registration.done)
}

// evict stops a connection that no longer owns its session record.
func (r *registry) evict(e mqttstate.Eviction) {
	r.mu.Lock()
	old := r.conns[e.Key]
	r.mu.Unlock()
	if old == nil || old.conn.client.Info.ID != e.Connection {
		return
	}
	switch e.Reason {
	case mqttstate.Abandoned:
		old.conn.stop(packet.Errorf(packet.ServerShuttingDown, "the cluster has declared this node dead; connect to another node"))
	case mqttstate.Removed:
		old.conn.stop(packet.Errorf(packet.SessionTakenOver, "the session was discarded by a new connection or by an operator"))
	default:
		old.conn.stop(errTakenOver)
	}
}
