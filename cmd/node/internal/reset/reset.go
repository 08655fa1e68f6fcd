// Package reset implements RabbitMQ's reset and join_cluster commands. Both commands stop the node and empty its data directory. The node
// then restarts in the same OS process with a new identity, and stays in maintenance mode until start_app.
package reset

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/membership"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cmd/datadir"
	"github.com/warrenmq/warren/cmd/node/internal/nodestate"
	"github.com/warrenmq/warren/cmd/node/internal/retained"
	"github.com/warrenmq/warren/internal/dryrun"
	"github.com/warrenmq/warren/internal/remedy"
)

// Errors for refusing a reset or join command.
var (
	ErrServing  = errors.New("the node is not in maintenance mode")
	ErrNotEmpty = errors.New("the node is not empty")
	ErrNotAlone = errors.New("the node is already a member of a cluster")
	ErrBusy     = errors.New("the node is starting, being reset, or joining a cluster")
)

var stopApp, reset, forceReset = remedy.Run(remedy.Intended, "stop_app"), remedy.Run(remedy.Intended, "reset"), remedy.Run(remedy.Intended, "force_reset")

// Config holds the dependencies of a Resetter.
type Config struct {
	Name       string
	Seeds      []string
	Dir        *datadir.Dir // nil if an embedding program manages the data directory
	Meta       *meta.Meta
	Retained   *retained.Store
	Members    *membership.Membership
	Ineligible *nodestate.Ineligibility
	Serving    func() bool
	Dial       func(ctx context.Context, addr string) (net.Conn, error)
	Logger     *slog.Logger

	AwaitSettled func(context.Context) error // waits until the clients' settlements are committed

	// These fields name the objects created from the configuration. Such objects do not count as user data.
	DefaultVHost                  string
	DefaultUsers, DefaultPolicies []string
}

// Resetter validates reset and join commands. It keeps an accepted command pending until the node has stopped.
type Resetter struct {
	cfg     Config
	pending atomic.Pointer[pendingReset]
}

// pendingReset is a reset or join command that has been accepted.
type pendingReset struct {
	then    datadir.Plan
	ifEmpty bool // if set, reset only if the node still has no user data after stopping; see Finish
}

// New returns a Resetter.
func New(cfg Config) *Resetter { return &Resetter{cfg: cfg} }

// Pending reports whether a reset or join command has been accepted and is waiting for the node to stop.
func (r *Resetter) Pending() bool { return r.pending.Load() != nil }

// Seeded reports whether the node joins its cluster again after a reset.
func (r *Resetter) Seeded() bool { return len(r.cfg.Seeds) > 0 }

// Reset schedules a reset, after making the node leave its cluster. If no reset is needed, notNeeded gives the reason. With force, Reset
// proceeds even if the node cannot leave its cluster, or if it is the only node and has user data.
func (r *Resetter) Reset(ctx context.Context, force bool) (notNeeded string, err error) {
	cutOff := force && r.cfg.Meta.Leader() == "" && len(r.cfg.Meta.Status().Voters) != 1 // a node cut off from the majority cannot complete stop_app, so a forced reset skips that prerequisite
	switch seeded := r.Seeded(); {
	case !cutOff && !r.cfg.Ineligible.Is(nodestate.Maintenance):
		return "", r.advise(ErrServing, stopApp)
	case !cutOff && !r.cfg.Serving():
		return "", ErrBusy
	case r.alone() && force:
		return "", r.accept(ctx, datadir.Plan{Alone: true}, false)
	case r.alone():
		has, err := r.UserData(ctx)
		if err != nil {
			return "", r.advise(err, forceReset)
		}
		if has != "" {
			return "", r.advise(fmt.Errorf("%w: it has %s that exist on no other node. "+
				"To delete them and all messages, use force_reset", ErrNotEmpty, has), forceReset)
		}
		return "", r.accept(ctx, datadir.Plan{Alone: true}, true)
	case seeded && !force && r.knownEmpty(ctx):
		return "Nothing to do: the node has no data to delete. It remains a member of the cluster that its seeds point to", nil
	case dryrun.Active(ctx) && force:
		return "", nil
	default:
		if dryrun.Active(ctx) {
			dryrun.Unchecked(ctx, "whether the other nodes have room for this node's replicas")
		} else if err := r.cfg.AwaitSettled(ctx); err != nil && !force { // after leaving, the node can no longer commit them
			return "", r.advise(fmt.Errorf("nothing was deleted: %w. "+
				"Try again later, or use force_reset to have their messages delivered again", err), forceReset)
		}
		err := r.cfg.Meta.Leave(ctx)
		if force && ctx.Err() == nil && (errors.Is(err, meta.ErrCannotLeave) || errors.Is(err, meta.ErrUnavailable)) {
			r.cfg.Logger.Error("node reset without leaving its cluster; data stored only on this node is lost. Run forget_cluster_node on another node. "+
				"If the remaining nodes have no majority, run force_standalone_khepri_boot on one of them", "reason", err)
		} else if errors.Is(err, meta.ErrLeaveUnconfirmed) { // no command for the forced boot, because only doctor can name its node
			return "", r.advise(fmt.Errorf("the reset is incomplete: nothing was deleted, and no queue depends on this node. "+
				"Repeat the reset. If the node does not start, empty the data directory, whose replicas have all moved to other nodes. "+
				"If the remaining nodes have no majority, run force_standalone_khepri_boot on one of them. Cause: %w", err), reset)
		} else if err != nil {
			return "", fmt.Errorf("the node could not leave its cluster, and nothing was deleted: %w", err)
		}
		return "", r.accept(ctx, datadir.Plan{Alone: !seeded}, false)
	}
}

// advise attaches a command for this node to err.
func (r *Resetter) advise(err error, c remedy.Command) error {
	return remedy.With(err, c.On(r.cfg.Name))
}

// accept schedules a command that has passed its checks, unless it is a dry run.
func (r *Resetter) accept(ctx context.Context, then datadir.Plan, ifEmpty bool) error {
	if dryrun.Active(ctx) {
		return nil
	}
	return r.Schedule(then, ifEmpty)
}

// Join schedules this node to join another node's cluster. This node must be an empty single-node cluster. If no join is needed, notNeeded
// gives the reason.
func (r *Resetter) Join(ctx context.Context, other string) (notNeeded string, err error) {
	if !r.cfg.Ineligible.Is(nodestate.Maintenance) {
		return "", r.advise(ErrServing, stopApp)
	}
	found, err := r.cfg.Members.Probe(ctx, other[strings.LastIndexByte(other, '@')+1:])
	own := err == nil && found.ClusterID == r.cfg.Meta.ClusterID()
	switch {
	case !r.cfg.Serving():
		return "", ErrBusy
	case own && r.alone():
		return "", fmt.Errorf("%s is this node, which cannot be clustered with itself", other)
	case own:
		return "The node is already a member of this cluster", nil
	case !r.alone():
		return "", r.advise(fmt.Errorf("%w that does not include %s; run reset to leave that cluster first", ErrNotAlone, other), reset)
	case err == nil:
		err = r.checkJoinable(ctx, found)
	}
	if err != nil {
		return "", fmt.Errorf("cannot join %s (nothing was changed): %w", other, err)
	}
	has, err := r.UserData(ctx)
	if err != nil {
		return "", r.advise(err, forceReset)
	}
	if has != "" {
		return "", r.advise(fmt.Errorf("%w: it has %s, which would be lost. To delete them and all messages, use force_reset", ErrNotEmpty, has), forceReset)
	}
	return "", r.accept(ctx, datadir.Plan{Cluster: found.ClusterID, Through: datadir.Seed{Address: found.Seed, Node: found.Name}}, true)
}

// checkJoinable checks that this node can join the cluster that it found through gossip.
func (r *Resetter) checkJoinable(ctx context.Context, found membership.ProbeResult) (err error) {
	if found.ClusterID == "" {
		return errors.New("that node does not belong to a cluster yet")
	}
	if slices.ContainsFunc(found.Members, func(m membership.Member) bool { return m.Name == r.cfg.Name }) {
		return fmt.Errorf("a node named %s is already running in that cluster", r.cfg.Name)
	}
	for _, m := range found.Members {
		if err = r.reach(ctx, m.PeerAddr); err == nil {
			return nil
		}
	}
	return fmt.Errorf("its gossip port responds, but no node of its cluster is reachable on the peer port: %w", err)
}

// reachTimeout limits the test connection to a peer port before a join.
const reachTimeout = 3 * time.Second

func (r *Resetter) reach(ctx context.Context, addr string) error {
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	conn, err := r.cfg.Dial(ctx, addr)
	if err != nil {
		return err
	}
	return conn.Close()
}

// alone reports whether this is the cluster's only node. It checks the Raft configuration as well as the meta group's node list, because
// the list can be incomplete: a node without a majority cannot apply the log entries that add other nodes.
func (r *Resetter) alone() bool {
	s := r.cfg.Meta.Status()
	return len(r.cfg.Meta.Nodes()) <= 1 && len(s.Voters)+len(s.NonVoters) <= 1
}

// userData describes the data that keeps the node from being empty, or returns "" if there is none.
func (r *Resetter) userData(ctx context.Context, k kept) (string, error) {
	if has := r.definitions(k); has != "" {
		return has, nil
	}
	empty, err := r.cfg.Retained.Empty(ctx)
	if err != nil {
		return "", fmt.Errorf("cannot check whether the node has retained MQTT messages, so nothing was changed. "+
			"Try again, or use force_reset to delete all data. Cause: %w", err)
	}
	if !empty {
		return "retained MQTT messages", nil
	}
	return "", nil
}

// knownEmpty reports whether the node certainly has no user data.
func (r *Resetter) knownEmpty(ctx context.Context) bool {
	has, err := r.UserData(ctx)
	return err == nil && has == ""
}

// definitions lists the kinds of user-created objects on the node, or returns "" if there are none. Defaults from the first start and
// kept objects do not count.
func (r *Resetter) definitions(k kept) string {
	var kinds []string
	note := func(kind string, has bool) {
		if has && !slices.Contains(kinds, kind) {
			kinds = append(kinds, kind)
		}
	}
	for _, u := range r.cfg.Meta.Users() {
		note("users", !slices.Contains(r.cfg.DefaultUsers, u.Name) && !slices.Contains(k.users, u.Name))
	}
	r.cfg.Meta.View(func(t *topology.Topology) {
		note("queues", t.QueueCount() > 0)
		note("parameters", slices.ContainsFunc(t.Parameters(), k.losesParameter))
		for _, vhost := range t.VHosts() {
			note("virtual hosts", vhost != r.cfg.DefaultVHost)
			note("exchanges", slices.ContainsFunc(t.Exchanges(vhost), func(x *topology.Exchange) bool {
				return x.Name != "" && !strings.HasPrefix(x.Name, "amq.")
			}))
			note("bindings", len(t.Bindings(vhost)) > 0)
			note("policies", len(t.Policies(vhost, false)) > 0)
			for _, p := range t.Policies(vhost, true) {
				note("policies", !slices.Contains(r.cfg.DefaultPolicies, p.Name))
			}
		}
	})
	return strings.Join(kinds, ", ")
}

// Schedule arranges for the node to restart with an empty data directory after its next stop.
func (r *Resetter) Schedule(then datadir.Plan, ifEmpty bool) error {
	if r.cfg.Dir == nil {
		return errors.New("the data directory is managed by the program that embeds this node")
	}
	if !ifEmpty {
		if err := r.cfg.Dir.MarkForReset(then); err != nil {
			return err
		}
	}
	r.pending.Store(&pendingReset{then, ifEmpty})
	return nil
}

// Finish handles a pending reset that is allowed only on an empty node. It checks that the node is still empty, and then marks the data
// directory for the reset. Call it after the node has stopped and before the directory is unlocked.
func (r *Resetter) Finish() error {
	p := r.pending.Load()
	switch {
	case p == nil || !p.ifEmpty:
		return nil
	case r.definitions(kept{}) != "" || !r.cfg.Retained.EmptyAfterStop() || !r.alone(), !r.cfg.Serving() && r.cfg.Meta.ClusterID() != "": // the last condition detects a join that timed out but then succeeded, giving the node a cluster ID
		r.cfg.Logger.Warn("reset or join canceled and data kept, because definitions, retained MQTT messages or cluster membership may have changed while the node was stopping")
		return nil
	}
	return r.cfg.Dir.MarkForReset(p.then)
}
