package peer

import (
	"context"
	"time"

	"google.golang.org/grpc/connectivity"

	"github.com/warrenmq/warren/cluster/internal/wait"
)

// A refused connection does not prove that a process has died: firewalls and restarting proxies refuse connections too. There are therefore
// two verdicts. Both rely on a witness: another member that dials the peer on this node's behalf.
//
// A peer is a suspect as soon as it refuses both this node and a witness. That only starts elections, which are safe at any time (see
// lease_wait.go).
//
// Declaring a peer dead deletes its exclusive queues and requeues its consumers' messages. A peer is dead only if another process responds
// in its place or all of the following hold:
//
//  1. The sentinel, an idle connection to the peer, was closed no later than the link failed. The kernel
//     closes all sockets of a process that exits. A firewall only reacts to packets, so it leaves the
//     sentinel open.
//  2. The peer does not respond to gossip, which does not pass through a TCP proxy.
//  3. After deathWait, the peer still refuses this node and a witness, no other witness reaches
//     it, and it has no connection to this node.
//
// Any other failure is left to the timeouts for a silent node.

const (
	deathWait      = 700 * time.Millisecond
	sentinelSlack  = 500 * time.Millisecond // the sentinel may close this long after the link fails and still indicate an exit
	sentinelPause  = time.Second            // delay before reopening a sentinel
	witnessTimeout = time.Second
)

// suspect notifies watchers that the peer refuses connections, at most once per link failure.
func (c *conn) suspect() {
	if c.trusted.CompareAndSwap(true, false) {
		c.conns.notifySuspect(c.id)
	}
}

// died reports, once, that the process at the other end of the last link is gone. c.reporting is held.
func (c *conn) died() {
	if c.wasUp {
		c.wasUp = false
		c.conns.notifyDead(c.id)
	}
}

// watchProcess keeps a sentinel connection open alongside a direct link, and reports the peer's death. ctx is canceled when
// the next link comes up.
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

// sentinelClosed opens a sentinel, waits until it closes, and reports whether the close suggests that the peer exited.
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
