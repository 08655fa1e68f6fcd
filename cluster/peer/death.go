package peer

import (
	"context"
	"time"

	"google.golang.org/grpc/connectivity"

	"github.com/warrenmq/warren/internal/wait"
)

// A refused connection does not prove that a process has died, because firewalls and restarting proxies refuse connections too. This file
// therefore distinguishes a suspect peer from a dead peer. Both verdicts need a witness: another member that dials the peer for this node.
//
// A peer is a suspect as soon as it refuses connections from both this node and a witness. A suspicion only starts elections, which are
// safe at any time (see lease_wait.go).
//
// Declaring a peer dead deletes its exclusive queues and requeues its consumers' messages. A peer is dead if another process responds in
// its place. Otherwise, all of the following must be true:
//
//  1. The sentinel closed when the link failed, or earlier. The sentinel is an idle connection to the peer.
//     When a process exits, the kernel closes all its sockets. A firewall only reacts to packets, so it
//     leaves an idle connection open.
//  2. The peer does not respond to gossip. Gossip bypasses any TCP proxy.
//  3. After deathWait, the peer still refuses connections from this node and from a witness. No other witness
//     reaches the peer, and the peer has no connection to this node.
//
// All other failures are detected by the timeouts for an unresponsive node.

const (
	deathWait      = 700 * time.Millisecond
	sentinelSlack  = 500 * time.Millisecond // the idle connection to a peer must close within this time of a link failure to count as a process exit
	sentinelPause  = time.Second            // delay before reopening a sentinel
	witnessTimeout = time.Second
)

// suspect tells watchers that the peer refuses connections. It does so at most once per link failure.
func (c *conn) suspect() {
	if c.trusted.CompareAndSwap(true, false) {
		c.conns.notifySuspect(c.id)
	}
}

// died reports the exit of the peer process that served the latest link, at most once. The caller must hold c.reporting.
func (c *conn) died() {
	if c.wasUp {
		c.wasUp = false
		c.conns.notifyDead(c.id)
	}
}

// watchProcess detects and reports the exit of the peer's process. While the link is direct, it keeps an idle "sentinel" connection open,
// which the peer's kernel closes on exit. ctx is canceled when the next link comes up.
func (c *conn) watchProcess(ctx context.Context) {
	for ctx.Err() == nil && c.link.isUp() {
		if c.sentinelClosed(ctx) && c.confirmDeath(ctx) {
			c.reporting.Lock()
			if ctx.Err() == nil && !c.link.isUp() {
				c.conns.cfg.Logger.Info("peer process has exited", "peer", c.id)
				c.died()
			}
			c.reporting.Unlock()
		}
		wait.Sleep(ctx, sentinelPause)
	}
}

// sentinelClosed opens an idle connection to the peer and waits until it closes. It reports whether the peer has probably exited.
func (c *conn) sentinelClosed(ctx context.Context) bool {
	sentinel, err := c.connect(ctx, direct)
	if err != nil {
		c.conns.cfg.Logger.Debug("cannot open a monitoring connection to a peer; detecting its exit may take longer", "peer", c.id, "error", err)
		return false
	}
	defer sentinel.Close()
	return sentinel.WaitForStateChange(ctx, connectivity.Ready) && c.link.unhealthyFor() <= sentinelSlack
}

func (c *conn) confirmDeath(ctx context.Context) bool {
	began := time.Now()
	if responds := c.conns.cfg.Responds; responds != nil && responds(ctx, c.id) {
		return false
	}
	wait.Sleep(ctx, deathWait-time.Since(began))
	if ctx.Err() != nil || c.link.isUp() {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, witnessTimeout)
	defer cancel()
	s := c.survey(ctx, c.conns.relaysTo(c), func(survey) {})
	return s.refused(refusedAtRelay) && !c.conns.knownProcess(c.id).connected
}
