package management

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/pattern"
	"github.com/warrenmq/warren/broker/topology"
)

// Replicas are those of the groups that replicated queues are in. Queues share groups: what is
// changed for one is changed for all of its group.
type Replicas interface {
	// Replicas asks all replicas of a group; those that do not answer are listed, too.
	Replicas(ctx context.Context, group uint64) []Replica
	AddReplica(ctx context.Context, group uint64, node string) error
	RemoveReplica(ctx context.Context, group uint64, node string) error
	// GrowGroup adds replicas until there are count, or one on each node that takes any.
	GrowGroup(ctx context.Context, group uint64, count int) error
	// Lead lets a node lead the group from now on.
	Lead(ctx context.Context, group uint64, node string) error
	// Rebalance lets the cluster spread those leaders again that Lead has chosen.
	Rebalance(ctx context.Context) error
	// Lost lists what is left of the groups that have lost the majority of their replicas, and can elect no leader.
	Lost(ctx context.Context) ([]Remains, error)
	// Recover begins one of them again with that.
	Recover(ctx context.Context, group uint64) (Remains, error)
}

// Replica is one node's part of a group.
type Replica struct {
	Node  string
	Voter bool
	Err   error  // it does not answer; nothing else is known then
	State string // leader, follower, candidate

	Last, Applied, Committed, Snapshot, Term, Version uint64
}

// replicaJSON is a row of quorum_status. Its members are empty texts where nothing is known.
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
	membership := "voter"
	if !r.Voter {
		membership = "promotable"
	}
	return replicaJSON{r.Node, r.State, membership, r.Last, r.Last, r.Applied, r.Committed, r.Snapshot, r.Term, r.Version}
}

// notReplicated is RabbitMQ's word for it.
const notReplicated = "classic_queue_not_supported"

func (s *Server) replicaRoutes() {
	closed := s.cfg.Restrictions.replicas()
	s.handle(get, "/api/queues/quorum/{vhost}/{queue}/status", vhostUser, s.quorumStatus)
	s.handleUnless(closed, post, "/api/queues/quorum/{vhost}/{queue}/replicas/add", administrator, s.changeReplicas("add", Replicas.AddReplica))
	s.handleUnless(closed, del, "/api/queues/quorum/{vhost}/{queue}/replicas/delete", administrator, s.changeReplicas("delete", Replicas.RemoveReplica))
	s.handle(put, "/api/queues/quorum/{vhost}/{queue}/leader", administrator, s.changeReplicas("lead", Replicas.Lead))
	s.handleUnless(closed, post, "/api/queues/quorum/replicas/on/{node}/grow", administrator, s.growReplicas)
	s.handleUnless(closed, del, "/api/queues/quorum/replicas/on/{node}/shrink", administrator, s.shrinkReplicas)
	s.handleUnless(closed, post, "/api/warren/replicas/grow", administrator, s.growToCount)
	s.handle(post, "/api/rebalance/queues", administrator, s.rebalanceAll)
	s.handle(post, "/api/warren/rebalance", administrator, s.rebalanceSelected)
}

// failure is how RabbitMQ says here that something is not.
type failure struct {
	Status string `json:"status"`
	Reason string `json:"reason"`
}

func (s *Server) quorumStatus(w http.ResponseWriter, r *http.Request, p params) {
	q, _, ok := s.findQueue(w, p)
	if !ok {
		return
	}
	if q.Group == 0 {
		reply(w, http.StatusServiceUnavailable, failure{"failed", notReplicated})
		return
	}
	rows := []replicaJSON{}
	for _, replica := range s.cfg.Replicas.Replicas(r.Context(), q.Group) {
		rows = append(rows, replica.row())
	}
	reply(w, http.StatusOK, rows)
}

// changeReplicas changes those of the queue that the path names, on the node that the body names.
func (s *Server) changeReplicas(what string, change func(Replicas, context.Context, uint64, string) error) handler {
	return func(w http.ResponseWriter, r *http.Request, p params) {
		q, _, ok := s.findQueue(w, p)
		if !ok {
			return
		}
		node, ok := nodeIn(w, r)
		if !ok {
			return
		}
		if q.Group == 0 {
			unavailable(w, errors.New(notReplicated))
			return
		}
		if err := change(s.cfg.Replicas, r.Context(), q.Group, node); err != nil {
			unavailable(w, err)
			return
		}
		s.audit(r, "replicas."+what, "vhost", q.VHost, "queue", q.Name, "group", q.Group, "node", node)
		if r.Method == http.MethodDelete {
			w.WriteHeader(http.StatusAccepted) // it goes when another has taken its place
			return
		}
		done(w, false)
	}
}

// nodeIn is the node that the body names; it answers the request if there is none.
func nodeIn(w http.ResponseWriter, r *http.Request) (node string, ok bool) {
	f, ok := body(w, r, "node")
	if !ok {
		return "", false
	}
	if node, ok = f.OptionalString("node"); !ok {
		badRequest(w, "node must be a string")
	}
	return node, ok
}

func unavailable(w http.ResponseWriter, err error) {
	reply(w, http.StatusServiceUnavailable, problem{"service_unavailable", err.Error()})
}

// growReplicas gives a node replicas of the groups of queues whose names match.
func (s *Server) growReplicas(w http.ResponseWriter, r *http.Request, p params) {
	if !slices.Contains(s.cfg.Nodes.Names(), p["node"]) {
		missing(w)
		return
	}
	f, ok := body(w, r, "vhost_pattern", "queue_pattern", "strategy")
	if !ok {
		return
	}
	s.grow(w, r, f, []any{"node", p["node"]}, func(group uint64, _ int) error { return s.cfg.Replicas.AddReplica(r.Context(), group, p["node"]) })
}

// growToCount gives the groups of queues whose names match so many replicas.
func (s *Server) growToCount(w http.ResponseWriter, r *http.Request, _ params) {
	f, ok := body(w, r, "count", "vhost_pattern", "queue_pattern", "strategy")
	if !ok {
		return
	}
	count, ok := f.Int("count")
	if !ok || count <= 0 {
		badRequest(w, "count must be a positive integer")
		return
	}
	s.grow(w, r, f, []any{"count", count}, func(group uint64, members int) error {
		to := int(count)
		if f["strategy"] == "even" {
			to = min(to, members+1) // then it is odd
		}
		return s.cfg.Replicas.GrowGroup(r.Context(), group, to)
	})
}

// grow lets the groups that a body asks for have more replicas; by is for the audit.
func (s *Server) grow(w http.ResponseWriter, r *http.Request, f spec.Object, by []any, add func(group uint64, members int) error) {
	match, reason := matching(f)
	if reason != "" {
		badRequest(w, reason)
		return
	}
	var errs []error
	for group, members := range s.groups(match) {
		if f["strategy"] == "all" || members%2 == 0 {
			errs = append(errs, add(group, members))
		}
	}
	if err := errors.Join(errs...); err != nil {
		unavailable(w, err)
		return
	}
	s.audit(r, "replicas.grow", append(by, "vhosts", f["vhost_pattern"], "queues", f["queue_pattern"], "strategy", f["strategy"])...)
	done(w, false)
}

// matching makes the patterns of a request one function.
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

// groups are those of the replicated queues that match, with how many members each has.
func (s *Server) groups(match func(*topology.Queue) bool) map[uint64]int {
	one := make(map[uint64]topology.Queue) // of each group
	s.cfg.Definitions.View(func(t *topology.Topology) {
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
		groups[id] = len(s.cfg.Queues.Place(&q).Members)
	}
	return groups
}

// shrinkReplicas takes all replicas from a node.
func (s *Server) shrinkReplicas(w http.ResponseWriter, r *http.Request, p params) {
	var errs []error
	for group := range s.groups(func(*topology.Queue) bool { return true }) {
		errs = append(errs, s.cfg.Replicas.RemoveReplica(r.Context(), group, p["node"]))
	}
	if err := errors.Join(errs...); err != nil {
		unavailable(w, err)
		return
	}
	s.audit(r, "replicas.shrink", "node", p["node"])
	w.WriteHeader(http.StatusAccepted)
}
