// Package rejoin returns a node to its cluster after the node has lost its disk.
//
// Without seeds, such a node looks like a new single-node cluster, and only its former peers know better. Members lists the members that
// they are missing, and gossip sends a claim to a node that has the name of one (membership.Claim). Rejoiner responds to a claim.
// It also returns a node that has got its data directory back after the cluster has replaced that directory.
//
// # Locks
//
// Members.mu is taken before meta's state lock, membership.table.mu or peer.Conns.mu.
package rejoin

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/cluster/membership"
	"github.com/warrenmq/warren/cmd/datadir"
)

const (
	// claimWait is how long a new node waits for a claim before it forms a cluster. Each peer makes two attempts in that time.
	claimWait = 2*membership.ClaimInterval + membership.ClaimInterval/4
	// establishedNodes is the size from which a cluster with data is never stopped. Such a cluster was probably rebuilt on purpose, and a
	// forgotten node of its predecessor must not cause an outage.
	establishedNodes = 3
	// repeatAfter is the minimum interval between log lines about claims that have no effect.
	repeatAfter = 10 * time.Minute
	// claimLifetime is how long a declined claim affects the node's health. Claims are repeated, but some may be lost.
	claimLifetime = 10 * membership.ClaimInterval
)

// Config holds the dependencies of a Rejoiner.
type Config struct {
	Dir       *datadir.Dir
	ClusterID func() string   // "" until this node belongs to a cluster
	Nodes     func() []string // the ServerIDs in this node's cluster
	Data      interface {
		UserData(context.Context) (string, error)
		EmptyAfterStop() bool
	}
	Halt   func() // starts a graceful stop of the node
	Logger *slog.Logger
}

// Rejoiner stops a node that another cluster has claimed. An empty node then restarts and joins that cluster. A node with data keeps the
// data, and stays down until an operator decides.
type Rejoiner struct {
	cfg      Config
	claims   <-chan membership.Claim
	accepted atomic.Pointer[acceptedClaim]
	declined atomic.Pointer[declinedClaim] // the most recent one
	replaced atomic.Pointer[datadir.Seed]  // see Replaced
	reported time.Time                     // when a claim without effect was last logged
}

type declinedClaim struct {
	membership.Claim
	at time.Time
}

type acceptedClaim struct {
	membership.Claim
	has string // describes the data that prevents an automatic rejoin; "" if there is none
}

// New returns a Rejoiner that responds to the given claims.
func New(cfg Config, claims <-chan membership.Claim) *Rejoiner {
	return &Rejoiner{cfg: cfg, claims: claims}
}

// AwaitClaim gives former peers time to claim a new node before it forms a cluster. If they do, it stops the node and returns true.
func (r *Rejoiner) AwaitClaim(ctx context.Context) bool {
	select {
	case claim := <-r.claims:
		r.accept(claim, "")
		return true
	case <-time.After(claimWait):
	case <-ctx.Done():
	}
	return false
}

// Run responds to claims. Call it once the node has caught up with its meta group.
func (r *Rejoiner) Run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case claim := <-r.claims:
			if claim.ClusterID != r.cfg.ClusterID() && r.accepted.Load() == nil {
				r.respond(ctx, claim)
			}
		}
	}
}

func (r *Rejoiner) respond(ctx context.Context, claim membership.Claim) {
	claimable, err := r.cfg.Dir.Claimable()
	if err != nil {
		r.decline(claim, err.Error())
		return
	}
	nodes := r.cfg.Nodes()
	switch {
	case !claimable:
		r.decline(claim, "this node was reset or recovered, was kept separate by an operator, or was first started by an earlier release")
		return
	case slices.ContainsFunc(nodes, func(id string) bool { return !claim.Replaces(id) }): // as after a forced recovery
		r.decline(claim, "this node's cluster has a member that does not replace a missing member of the other cluster")
		return
	}
	has, err := r.cfg.Data.UserData(ctx)
	switch {
	case err != nil && len(nodes) != 2: // the check is repeated at the next claim
		r.decline(claim, err.Error())
	case len(nodes) == 1:
		r.accept(claim, has)
	case has != "" && len(nodes) >= establishedNodes:
		r.decline(claim, fmt.Sprintf("this node's cluster has %d nodes and %s", len(nodes), has))
	case has != "":
		r.accept(claim, has)
	default: // one node cannot prove that the cluster stays empty while the others run
		r.accept(claim, "other members, which may have accepted data")
	}
}

func (r *Rejoiner) accept(claim membership.Claim, has string) {
	r.cfg.Logger.Warn("this node started on an empty data directory, but an existing cluster is missing a member with its name; stopping",
		"cluster", claim.ClusterID, "peer", claim.From, "address", claim.Addr)
	r.accepted.Store(&acceptedClaim{claim, has})
	r.cfg.Halt()
}

func (r *Rejoiner) decline(claim membership.Claim, reason string) {
	r.declined.Store(&declinedClaim{claim, time.Now()})
	if time.Since(r.reported) < repeatAfter {
		return
	}
	r.reported = time.Now()
	r.cfg.Logger.Warn("another cluster is missing a member with this node's name, but this node stays in its own cluster. "+
		"To rejoin, stop this node, move its data directory aside, which holds its own cluster's messages, and start it on its original or a new one. "+
		"Otherwise, remove its name from the other cluster",
		"cluster", claim.ClusterID, "peer", claim.From, "address", claim.Addr, "reason", reason)
}

// ClaimedBy returns the name and address of a node whose claims this node keeps declining, or "". Whatever the reason for declining, two
// clusters are then running with the same secret and node name, and clients may be using both.
func (r *Rejoiner) ClaimedBy() string {
	if claim := r.declined.Load(); claim != nil && time.Since(claim.at) < claimLifetime {
		return fmt.Sprintf("%s (%s)", claim.From, claim.Addr)
	}
	return ""
}

// Recovered makes the node ignore all claims after a forced recovery, in which an operator has chosen this node's data.
func (r *Rejoiner) Recovered() {
	if r.cfg.Dir == nil {
		return
	}
	if err := r.cfg.Dir.MarkUnclaimable(); err != nil {
		r.cfg.Logger.Error("cannot record the forced recovery; a node of the old cluster may stop this node if it returns", "error", err)
	}
}

// Replaced stops a node whose data directory the cluster has replaced. The node then sets its data aside, and joins through the given member.
func (r *Rejoiner) Replaced(through datadir.Seed) {
	r.cfg.Logger.Warn("the cluster has replaced this node's data directory; restarting to set its data aside and rejoin", "peer", through.Node)
	r.replaced.Store(&through)
	r.cfg.Halt()
}

// Finish completes Replaced or an accepted claim, and reports whether the node must restart. If the node has data, it returns an error with
// instructions. Call it after the node has stopped and before the data directory is unlocked.
func (r *Rejoiner) Finish() (restart bool, err error) {
	if through := r.replaced.Load(); through != nil {
		return true, r.cfg.Dir.MarkReplaced(datadir.Plan{Through: *through})
	}
	claim := r.accepted.Load()
	switch {
	case claim == nil:
		return false, nil
	case claim.has != "":
		return false, r.cfg.Dir.MarkClaimed(fmt.Sprintf(
			"the cluster of node %s (%s) is missing a member with this name, but this node has started on an empty data directory "+
				"and is in a new cluster that has %s", claim.From, claim.Addr, claim.has))
	case r.cfg.ClusterID() != "" && !r.cfg.Data.EmptyAfterStop(): // the next claim decides again
		r.cfg.Logger.Warn("rejoin postponed and data kept, because a client may have added data while the node was stopping")
		return true, nil
	}
	r.cfg.Logger.Info("the node has no data; rejoining the existing cluster", "cluster", claim.ClusterID)
	return true, r.cfg.Dir.MarkForReset(datadir.Plan{Through: datadir.Seed{Address: claim.Addr, Node: claim.From}})
}
