package management

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/auditlog"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/pattern"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/errcode"
	"github.com/warrenmq/warren/internal/xslices"
)

// replicaAPI adds and removes the replicas of queues.
type replicaAPI struct {
	defs     api.Catalog
	audit    *auditlog.Log
	placeOf  func(*topology.Queue) Place
	nodes    api.NodeSet
	replicas Replicas
	closed   string // if not "", the routes are restricted to the control socket, and this text gives the reason
}

func (s *replicaAPI) routes() []api.Route {
	return []api.Route{
		{
			Match: "GET /api/queues/quorum/{vhost}/{queue}/status", Tag: api.Management, VHost: api.VHostAccess,
			Handler: ofQueue(s.defs, s.quorumStatus), Response: []replicaJSON{},
		},
		{
			Match: "POST /api/queues/quorum/{vhost}/{queue}/replicas/add",
			Tag:   api.Administrator, VHost: api.VHostAccess, Closed: s.closed, DryRun: api.Sandboxed,
			Cost: api.Total, Handler: s.changeReplicas("add", Replicas.AddReplica), Selects: true, Body: "node:string!",
		},
		{
			Match: "DELETE /api/queues/quorum/{vhost}/{queue}/replicas/delete",
			Tag:   api.Administrator, VHost: api.VHostAccess, Closed: s.closed, DryRun: api.Sandboxed,
			Cost: api.Total, Handler: s.changeReplicas("delete", Replicas.RemoveReplica), Selects: true, Body: "node:string!", Async: true,
		},
		{
			Match: "PUT /api/queues/quorum/{vhost}/{queue}/leader", Tag: api.Administrator, VHost: api.VHostAccess,
			DryRun: api.Sandboxed, Handler: s.changeReplicas("lead", Replicas.Lead), Selects: true, Body: "node:string!",
		},
		{
			Match: "POST /api/queues/quorum/replicas/on/{node}/grow", Tag: api.Administrator, Closed: s.closed, DryRun: api.Sandboxed,
			Cost: api.Total, Handler: s.growReplicas, Selects: true, Body: "vhost_pattern:string! queue_pattern:string! strategy:string!",
		},
		{
			Match: "DELETE /api/queues/quorum/replicas/on/{node}/shrink", Tag: api.Administrator, Closed: s.closed,
			Cost: api.Total, DryRun: api.Sandboxed, Handler: s.shrinkReplicas, Async: true,
		},
		{
			Match: "POST /api/warren/replicas/grow", Tag: api.Administrator, Closed: s.closed,
			Cost: api.Total, DryRun: api.Sandboxed, Handler: s.growToCount, Selects: true,
			Body: "count:integer! vhost_pattern:string! queue_pattern:string! strategy:string!",
		},
	}
}

// Replicas manages the replicas of queue groups. A change applies to all queues in the group.
type Replicas interface {
	// Replicas returns the Raft state of every replica of a group. A replica that does not respond is listed with Err set.
	Replicas(ctx context.Context, group uint64) []Replica
	AddReplica(ctx context.Context, group uint64, node string) error
	RemoveReplica(ctx context.Context, group uint64, node string) error
	// GrowGroup grows the group to count replicas. It stops early if every eligible node already has a replica.
	GrowGroup(ctx context.Context, group uint64, count int) error
	// Lead pins the group's leadership to a node.
	Lead(ctx context.Context, group uint64, node string) error
	// Rebalance removes the leader pins set by Lead, so that the cluster balances the leaders again.
	Rebalance(ctx context.Context) error
	// Lost describes the groups that have lost a majority of their replicas and cannot elect a leader.
	Lost(ctx context.Context) ([]Remains, error)
	// Recover forces the recovery of a group reported by Lost, using the surviving replicas.
	Recover(ctx context.Context, group uint64) (Remains, error)
}

// Replica is the Raft state of one replica of a group.
type Replica struct {
	Node  string
	Voter bool
	Err   error  // set if the replica did not respond; its state is then unknown
	State string // leader, follower, candidate

	Last, Applied, Committed, Snapshot, Term, Version uint64
}

// replicaJSON is a row of quorum_status. Unknown values are empty strings.
type replicaJSON struct {
	Node       string `json:"Node Name"`
	State      string `json:"Raft State"`
	Membership string `json:"Membership"`
	Last       any    `json:"Last Log Index"`
	Written    any    `json:"Last Written"`
	Applied    any    `json:"Last Applied"`
	Committed  any    `json:"Commit Index"`
	Snapshot   any    `json:"Snapshot Index"`
	Term       any    `json:"Term"`
	Version    any    `json:"Machine Version"`
}

func (r *Replica) row() replicaJSON {
	if r.Err != nil {
		return replicaJSON{r.Node, "noproc", "", "", "", "", "", "", "", ""}
	}
	membership := map[bool]string{true: "voter", false: "promotable"}[r.Voter]
	return replicaJSON{r.Node, r.State, membership, r.Last, r.Last, r.Applied, r.Committed, r.Snapshot, r.Term, r.Version}
}

// notReplicated is RabbitMQ's error reason for a queue without replicas.
const notReplicated = "classic_queue_not_supported"

// failure is RabbitMQ's error body for the quorum status route.
type failure struct {
	Status string `json:"status"`
	Reason string `json:"reason"`
}

func (s *replicaAPI) quorumStatus(w http.ResponseWriter, r *http.Request, q topology.Queue) error {
	if q.Group == 0 {
		return &api.Error{Status: http.StatusServiceUnavailable, Code: errcode.NotReplicated, Body: failure{"failed", notReplicated}}
	}
	rows := xslices.Map(s.replicas.Replicas(r.Context(), q.Group), func(replica Replica) replicaJSON { return replica.row() })
	return api.Reply(w, rows)
}

// changeReplicas returns a handler that applies the change function to a queue's group. The URL path names the queue, and the request body
// names the node.
func (s *replicaAPI) changeReplicas(what string, change func(Replicas, context.Context, uint64, string) error) api.Handler {
	return ofQueue(s.defs, func(w http.ResponseWriter, r *http.Request, q topology.Queue) error {
		node, err := nodeIn(r)
		if err != nil {
			return err
		}
		if q.Group == 0 {
			return api.Unavailable(errors.New(notReplicated)).WithCode(errcode.NotReplicated)
		}
		if err := change(s.replicas, r.Context(), q.Group, node); err != nil {
			return api.Unavailable(err)
		}
		s.audit.Record(r, "replicas."+what, "vhost", q.VHost, "queue", q.Name, "group", q.Group, "node", node)
		if r.Method == http.MethodDelete {
			w.WriteHeader(http.StatusAccepted) // the removal is asynchronous, because a replacement replica must be added first
			return nil
		}
		return api.Done(w, false)
	})
}

// nodeIn returns the node name from the request body.
func nodeIn(r *http.Request) (node string, err error) {
	f, err := api.Body(r, "node")
	if err != nil {
		return "", err
	}
	node, ok := f.OptionalString("node")
	if !ok {
		return "", api.BadRequest("node must be a string")
	}
	return node, nil
}

// growReplicas adds a replica to each group with a matching queue. The URL path names the node for the new replicas.
func (s *replicaAPI) growReplicas(w http.ResponseWriter, r *http.Request, p api.Params) error {
	if !slices.Contains(s.nodes.Names(), p["node"]) {
		return api.ErrMissing
	}
	f, err := api.Body(r, "vhost_pattern", "queue_pattern", "strategy")
	if err != nil {
		return err
	}
	return s.grow(w, r, f, []any{"node", p["node"]}, func(group uint64, _ int) error { return s.replicas.AddReplica(r.Context(), group, p["node"]) })
}

// growToCount grows each group with a matching queue to the requested number of replicas.
func (s *replicaAPI) growToCount(w http.ResponseWriter, r *http.Request, _ api.Params) error {
	f, err := api.Body(r, "count", "vhost_pattern", "queue_pattern", "strategy")
	if err != nil {
		return err
	}
	count, ok := f.Int("count")
	if !ok || count <= 0 {
		return api.BadRequest("count must be a positive integer")
	}
	return s.grow(w, r, f, []any{"count", count}, func(group uint64, members int) error {
		to := int(count)
		if f["strategy"] == "even" {
			to = min(to, members+1) // the "even" strategy adds one replica to each even-sized group
		}
		return s.replicas.GrowGroup(r.Context(), group, to)
	})
}

// grow calls add for each group selected by the request body. The "by" argument holds extra audit attributes.
func (s *replicaAPI) grow(w http.ResponseWriter, r *http.Request, f spec.Object, by []any, add func(group uint64, members int) error) error {
	match, reason := matching(f)
	if reason != "" {
		return api.BadRequest(reason)
	}
	var errs []error
	for group, members := range s.groups(match) {
		if f["strategy"] == "all" || members%2 == 0 {
			errs = append(errs, add(group, members))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return api.Unavailable(err)
	}
	s.audit.Record(r, "replicas.grow", append(by, "vhosts", f["vhost_pattern"], "queues", f["queue_pattern"], "strategy", f["strategy"])...)
	return api.Done(w, false)
}

// matching compiles the patterns of a request into a queue filter.
func matching(f spec.Object) (match func(*topology.Queue) bool, reason string) {
	if s := f["strategy"]; s != "all" && s != "even" {
		return nil, "strategy must be all or even"
	}
	var patterns []*pattern.Pattern
	for _, key := range []string{"vhost_pattern", "queue_pattern"} {
		text, ok := f.OptionalString(key)
		if !ok {
			return nil, key + " must be a string"
		}
		compiled, err := pattern.Compile(text)
		if err != nil {
			return nil, key + ": " + err.Error()
		}
		patterns = append(patterns, compiled)
	}
	return func(q *topology.Queue) bool { return patterns[0].Match(q.VHost) && patterns[1].Match(q.Name) }, ""
}

// groups maps each queue group that has a matching queue to its number of replicas.
func (s *replicaAPI) groups(match func(*topology.Queue) bool) map[uint64]int {
	one := make(map[uint64]topology.Queue) // one queue per group
	s.defs.View(func(t *topology.Topology) {
		for _, vhost := range t.VHosts() {
			for _, q := range t.Queues(vhost) {
				if _, known := one[q.Group]; q.Group != 0 && !known && match(q) {
					one[q.Group] = *q
				}
			}
		}
	})
	groups := make(map[uint64]int, len(one))
	for id, q := range one {
		groups[id] = len(s.placeOf(&q).Members)
	}
	return groups
}

// shrinkReplicas removes all replicas from a node.
func (s *replicaAPI) shrinkReplicas(w http.ResponseWriter, r *http.Request, p api.Params) error {
	var errs []error
	for group := range s.groups(func(*topology.Queue) bool { return true }) {
		errs = append(errs, s.replicas.RemoveReplica(r.Context(), group, p["node"]))
	}
	if err := errors.Join(errs...); err != nil {
		return api.Unavailable(err)
	}
	s.audit.Record(r, "replicas.shrink", "node", p["node"])
	w.WriteHeader(http.StatusAccepted)
	return nil
}
