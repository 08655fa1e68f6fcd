package management

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"runtime/debug"
	"slices"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/sandbox"
	"github.com/warrenmq/warren/broker/management/nodequery"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/dryrun"
)

// errChecksPassed is how a stand-in ends a dry run if it has no result to give to the handler.
var errChecksPassed = errors.New("the dry run has passed its checks")

// dryRunner serves dry runs with the handlers of the real requests.
type dryRunner struct {
	server *Server
	turn   chan struct{} // see sandbox.Definitions
}

// handler returns the handler for the dry runs of an endpoint.
func (d dryRunner) handler(e *api.Endpoint) api.Handler {
	return func(w http.ResponseWriter, r *http.Request, p api.Params) (err error) {
		defs := &sandbox.Definitions{Source: d.server.cfg.Definitions, Memory: d.server.gate.Memory, Turn: d.turn}
		defer defs.Close()
		defer func() { // a dependency that the sandbox lacks is nil, or has no routes
			if cause := recover(); cause != nil {
				d.server.cfg.Logger.Error("dry run failed", "route", e.Match, "error", cause, "stack", string(debug.Stack()))
				err = api.NewError(http.StatusInternalServerError, "internal_server_error", "the dry run failed unexpectedly; report this bug with the node's log")
			}
		}()
		routes := d.server.sandboxed(defs).assemble()
		switch err = routes[slices.IndexFunc(routes, func(x api.Route) bool { return x.Match == e.Match })].Handler(w, r, p); {
		case errors.Is(err, errChecksPassed):
			return api.Done(w, false)
		case err != nil && defs.Err() != nil: // an import would blame each of its entries
			return defs.Err()
		}
		return err
	}
}

// sandboxed returns a Server for one dry run. It has only the dependencies that are listed here. Its audit log ends with it.
func (s *Server) sandboxed(defs *sandbox.Definitions) *Server {
	live, rules := &s.cfg, &s.cfg.Core
	return &Server{cfg: Config{
		// Stand-ins. Without Core.Queues, a declaration does not restart the expiry of an existing queue.
		Definitions: defs, Access: &sandbox.Access{AccessReader: live.Access, Definitions: defs}, Authenticator: struct{ Authenticator }{},
		Queues: dryQueues{s.queues}, Replicas: dryReplicas{live.Replicas, live.Nodes, live.Definitions.Current}, Clients: dryClients{live.Clients},
		Messages: dryMessages{live.Messages}, Logger: slog.New(slog.DiscardHandler),
		Core: core.Config{Clock: rules.Clock, Lease: rules.Lease, InDoubt: rules.InDoubt, Memory: rules.Memory, RelaxedRedeclare: rules.RelaxedRedeclare},
		// Live dependencies, and then settings. The dependency or its handler must check dryrun.Active before each change.
		Nodes: live.Nodes, Health: live.Health, Balancer: live.Balancer, Moves: live.Moves, Dialer: live.Dialer, Workers: live.Workers,
		Firehose: live.Firehose, StandbyOperator: live.StandbyOperator, StandbyLink: live.StandbyLink,
		MQTT:         MQTT{Store: live.MQTT.Store, Exchange: live.MQTT.Exchange, RoutingKey: live.MQTT.RoutingKey},
		Streams:      Streams{Tracking: live.Streams.Tracking, GiveUp: live.Streams.GiveUp, ClaimObjects: live.Streams.ClaimObjects, MaxPartitions: live.Streams.MaxPartitions},
		Restrictions: live.Restrictions, Passwords: live.Passwords, ReviseQueues: live.ReviseQueues, MaxBodyBytes: live.MaxBodyBytes,
		ClusterName: live.ClusterName, ClusterTags: live.ClusterTags, RabbitMQVersion: live.RabbitMQVersion, Timeout: live.Timeout,
	}}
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

// dryMessages changes no message.
type dryMessages struct{ Messages }

func (dryMessages) Operate(context.Context, queue.ID, leader.Operation) (leader.Operated, error) {
	return leader.Operated{}, errChecksPassed
}

func (dryMessages) ChangeScheduled(context.Context, queue.ID, leader.ScheduleChange) (uint64, error) {
	return 0, errChecksPassed
}

// dryReplicas changes no queue group.
type dryReplicas struct {
	cluster Replicas
	nodes   Nodes
	current func(context.Context) error // fails without a majority of the meta group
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
	if err = cmp.Or(err, d.current(ctx)); err != nil {
		return Remains{}, err
	}
	i := slices.IndexFunc(lost, func(r Remains) bool { return r.Group == group })
	if i < 0 {
		return Remains{}, fmt.Errorf("queue group %d has not lost its majority", group)
	}
	dryrun.Unchecked(ctx, "whether the recovery source can rebuild the queue group")
	return lost[i], dryrun.CheckSource(ctx, lost[i].Heir)
}
