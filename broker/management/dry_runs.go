package management

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/sandbox"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/dryrun"
)

// dryRunPaths lists the patterns below /api/ whose handlers also serve dry runs. List a route only if each of its effects goes through a
// stand-in of Server.sandboxed, or follows a check of dryrun.Active. The dry run of any other route ends after the Gate's checks.
var dryRunPaths = strings.Fields(`
	cluster-name definitions definitions/{vhost} all-configuration feature-flags/{name}/enable
	global-parameters/{name} parameters/{component}/{vhost}/{name} policies/{vhost}/{name} operator-policies/{vhost}/{name}

	users/{user} users/bulk-delete user-limits/{user}/{name} permissions/{vhost}/{user}
	topic-permissions/{vhost}/{user} topic-permissions/{vhost}/{user}/{exchange}
	vhosts/{vhost} vhosts/{vhost}/deletion/protection vhost-limits/{vhost}/{name} warren/vhosts/{vhost}/tracing

	queues/{vhost}/{queue} queues/{vhost}/{queue}/contents queues/{vhost}/{queue}/pause queues/{vhost}/{queue}/resume
	exchanges/{vhost}/{exchange} exchanges/{vhost}/{exchange}/publish exchanges/{vhost}//publish
	bindings/{vhost}/e/{source}/q/{destination} bindings/{vhost}/e/{source}/q/{destination}/{props}
	bindings/{vhost}/e/{source}/e/{destination} bindings/{vhost}/e/{source}/e/{destination}/{props}
	queues/{vhost}/{queue}/scheduled/{message_id} queues/{vhost}/{queue}/scheduled/number/{number}
	exchanges/{vhost}/{exchange}/scheduled/{message_id} exchanges/{vhost}/{exchange}/scheduled/number/{number}

	stream/super-streams/{vhost}/{name} warren/super-streams/{vhost}/{name} warren/object-store/claim
	warren/streams/{vhost}/{queue}/offsets/{name} warren/streams/{vhost}/{queue}/groups/{name}/activate
	warren/streams/{vhost}/{queue}/unavailable/give-up
	warren/mqtt/retained/{vhost}/{topic} warren/mqtt/sessions/{vhost}/{client_id}
	connections/{name} connections/username/{user}

	shovels/vhost/{vhost}/{name} shovels/vhost/{vhost}/{name}/pause shovels/vhost/{vhost}/{name}/resume
	shovels/vhost/{vhost}/{name}/restart federation-links/vhost/{vhost}/{id}/{node}/restart
	federation-upstreams/{vhost}/{name}/pause federation-upstreams/{vhost}/{name}/resume

	queues/quorum/{vhost}/{queue}/replicas/add queues/quorum/{vhost}/{queue}/replicas/delete queues/quorum/{vhost}/{queue}/leader
	queues/quorum/replicas/on/{node}/grow queues/quorum/replicas/on/{node}/shrink warren/replicas/grow
	warren/groups/{group}/leader warren/recovery/{group}

	warren/nodes/{node} warren/nodes/{node}/maintenance warren/nodes/{node}/suspension warren/nodes/{node}/gc warren/nodes/{node}/collection
	warren/nodes/{node}/log/level warren/nodes/{node}/log/rotation warren/nodes/{node}/limits/memory warren/nodes/{node}/limits/disk
	reset reset/{node} auth/attempts/{node}

	standby standby/promote standby/max-lag/suspension standby/link/pair`)

// errChecksPassed is how a stand-in ends a dry run if it has no result to give to the handler.
var errChecksPassed = errors.New("the dry run has passed its checks")

// dryRunner serves dry runs with the handlers of the real requests.
type dryRunner struct {
	server *Server
	turn   chan struct{} // see sandbox.Definitions
}

// handler returns the handler for the dry runs of an endpoint.
func (d dryRunner) handler(e *api.Endpoint) api.Handler {
	if e.Method == http.MethodGet || !slices.Contains(dryRunPaths, strings.TrimPrefix(e.Pattern, "/api/")) {
		return func(w http.ResponseWriter, r *http.Request, _ api.Params) error {
			return api.EndDryRun(w, r, "whether the operation is possible; only the access to it was checked")
		}
	}
	return func(w http.ResponseWriter, r *http.Request, p api.Params) error {
		defs := &sandbox.Definitions{Source: d.server.cfg.Definitions, Memory: d.server.gate.Memory, Turn: d.turn}
		defer defs.Close()
		routes := d.server.sandboxed(defs).assemble()
		err := routes[slices.IndexFunc(routes, func(x api.Route) bool { return x.Match == e.Match })].Handler(w, r, p)
		if errors.Is(err, errChecksPassed) {
			return api.Done(w, false)
		}
		if err != nil && defs.Err() != nil { // an import would blame each of its entries
			return defs.Err()
		}
		return err
	}
}

// sandboxed returns a Server for one dry run. Its audit log ends with it.
func (s *Server) sandboxed(defs *sandbox.Definitions) *Server {
	cfg, rules := s.cfg, &s.cfg.Core
	cfg.Definitions, cfg.Access = defs, &sandbox.Access{AccessReader: s.cfg.Access, Definitions: defs}
	cfg.Queues, cfg.Replicas = dryQueues{s.queues}, dryReplicas{s.cfg.Replicas, s.cfg.Nodes}
	cfg.Clients, cfg.Messages = dryClients{s.cfg.Clients}, dryMessages{s.cfg.Messages}
	cfg.Logger = slog.New(slog.DiscardHandler)
	// Without Core.Queues, a declaration does not restart the expiry of an existing queue.
	cfg.Core = core.Config{Clock: rules.Clock, Lease: rules.Lease, InDoubt: rules.InDoubt, Memory: rules.Memory, RelaxedRedeclare: rules.RelaxedRedeclare}
	return &Server{cfg: cfg}
}

// dryQueues decides a purge or a deletion from the statistics of the queue's leader.
type dryQueues struct{ queues *queueAPI }

func (d dryQueues) Place(q *topology.Queue) Place { return d.queues.placeOf(q) }

func (d dryQueues) Purge(ctx context.Context, id queue.ID) (uint64, error) {
	var q *topology.Queue
	d.queues.defs.View(func(t *topology.Topology) { q = t.QueueByID(id) })
	if q == nil {
		return 0, api.ErrMissing
	}
	_, err := d.figures(ctx, q)
	return 0, err
}

func (d dryQueues) Delete(ctx context.Context, q topology.Queue, ifUnused, ifEmpty bool, _ string) (uint64, error) {
	if !ifUnused && !ifEmpty { // an unconditional deletion needs no leader
		return 0, nil
	}
	switch j, err := d.figures(ctx, &q); {
	case err != nil:
		return 0, err
	case ifUnused && j.Consumers > 0:
		return 0, topology.QueueInUse(&q)
	case ifEmpty && j.Ready+j.Scheduled+j.DeadLetters > 0:
		return 0, topology.QueueNotEmpty(&q)
	}
	return 0, nil
}

func (d dryQueues) figures(ctx context.Context, q *topology.Queue) (*queueJSON, error) {
	list := make([]queueJSON, 1)
	d.queues.place(&list[0], q)
	d.queues.addStats(ctx, list, []queue.ID{q.ID}, nodequery.Request{Kind: nodequery.Queues})
	if list[0].queueStats == nil {
		return nil, fmt.Errorf("the queue's leader did not respond; try again later: %w", leader.ErrUnavailable)
	}
	return &list[0], nil
}

// dryClients closes no connection.
type dryClients struct{ Clients }

func (dryClients) CloseConnection(context.Context, string, string) bool { return true }

// dryMessages changes no scheduled message.
type dryMessages struct{ Messages }

func (dryMessages) ChangeScheduled(context.Context, queue.ID, leader.ScheduleChange) (uint64, error) {
	return 0, errChecksPassed
}

// dryReplicas changes no queue group.
type dryReplicas struct {
	cluster Replicas
	nodes   Nodes
}

func (d dryReplicas) Replicas(ctx context.Context, group uint64) []Replica {
	return d.cluster.Replicas(ctx, group)
}

func (d dryReplicas) Lost(ctx context.Context) ([]Remains, error) { return d.cluster.Lost(ctx) }
func (dryReplicas) GrowGroup(context.Context, uint64, int) error  { return nil }
func (dryReplicas) Rebalance(context.Context) error               { return nil }

func (d dryReplicas) AddReplica(ctx context.Context, _ uint64, node string) error {
	return d.checkNode(ctx, node, "whether the node is running, and the queue group can have another replica")
}

func (d dryReplicas) RemoveReplica(ctx context.Context, _ uint64, node string) error {
	return d.checkNode(ctx, node, "whether another node can take over the replica")
}

func (d dryReplicas) Lead(ctx context.Context, _ uint64, node string) error {
	return d.checkNode(ctx, node, "whether the node is running, has a replica, and leads a queue group to give in exchange")
}

func (d dryReplicas) checkNode(ctx context.Context, node, unchecked string) error {
	if !slices.Contains(d.nodes.Names(), node) {
		return fmt.Errorf("node %s: %w", node, ErrUnknownNode)
	}
	dryrun.Unchecked(ctx, unchecked)
	return nil
}

func (d dryReplicas) Recover(ctx context.Context, group uint64) (Remains, error) {
	lost, err := d.Lost(ctx)
	if err != nil {
		return Remains{}, err
	}
	i := slices.IndexFunc(lost, func(r Remains) bool { return r.Group == group })
	if i < 0 {
		return Remains{}, fmt.Errorf("queue group %d has not lost its majority", group)
	}
	dryrun.Unchecked(ctx, "whether the recovery source can rebuild the queue group")
	return lost[i], nil
}
