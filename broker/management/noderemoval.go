package management

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/auditlog"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/health"
	"github.com/warrenmq/warren/internal/remedy"
	"github.com/warrenmq/warren/internal/wait"
)

// Retirements removes running or dead nodes from the cluster, after moving their replicas.
type Retirements interface {
	// Retire starts the removal of a node, unless it has started already. It may fail with ErrUnknownNode or ErrNotRemoved.
	// Without deleteNonDurable, a running node leaves only when its non-durable queues are empty.
	Retire(ctx context.Context, node string, deleteNonDurable bool) error
	// CancelRetirement keeps a node in the cluster. It may fail with ErrUnknownNode.
	CancelRetirement(ctx context.Context, node string) error
	// Retirement reports on a member or a removed node. It may fail with ErrUnknownNode.
	Retirement(ctx context.Context, node string) (Retirement, error)
	// PostponeExit delays the end of this node's own removal by some seconds, or lifts the delay.
	PostponeExit(postpone bool)
}

// Errors of Retirements.
var (
	ErrUnknownNode = errors.New("the node is not in the cluster")
	ErrNotRemoved  = errors.New("nothing was changed")
)

// Retirement is the progress of a node's removal, according to the meta group.
type Retirement struct {
	Node     string // the node's full name
	ServerID string // empty once the node has been removed
	Started  bool   // the node is being removed, or has been removed
	Replicas int    // number of queue groups with a replica on the node
	Voter    bool   // the node votes in the meta group
	Obstacle error  // why the removal cannot start or continue; nil if it can

	DeleteNonDurable bool // the node may leave although its non-durable queues have messages

	Running    []string // names of the running nodes
	Rebuilding []uint64 // queue groups that have yet to replace a removed replica, or to add a replica on an available node
	Voting     bool     // the meta group has yet to replace a voter
}

// The states of a removal, in order.
const (
	removalNotStarted = "member"
	removalMoving     = "moving"      // the node has replicas, a vote, or non-durable messages that it may not delete
	removalCatchingUp = "catching_up" // some groups lack a replica, or have one that is behind
	removalLeaving    = "leaving"     // only the node's exit remains
	removalDone       = "removed"
)

// maxListedQueues limits the non-durable queues that a removal report names.
const maxListedQueues = 100

// The request that forgets a node waits up to maxRebuildWait, as forget_cluster_node does. Each poll queries all nodes.
const (
	maxRebuildWait      = time.Hour
	rebuildPollInterval = 500 * time.Millisecond
)

type nodeRemovalJSON struct {
	Node          string   `json:"node"`
	State         string   `json:"state"`
	Running       bool     `json:"running"`
	Replicas      int      `json:"replicas"`       // queue groups with a replica on the node
	PendingGroups []uint64 `json:"pending_groups"` // queue groups that lack a replica, or have one that is behind
	Obstacle      string   `json:"obstacle"`       // why the removal cannot start or continue
	Remaining     int      `json:"remaining_nodes"`
	CriticalNodes []string `json:"critical_nodes"` // other nodes that cannot stop now without an outage

	NonDurable nonDurableJSON `json:"non_durable"`
}

// nonDurableJSON describes the queues that are deleted with a node. It omits exclusive queues, which end with their connections.
type nonDurableJSON struct {
	Queues   int                   `json:"queues"`
	Messages *uint64               `json:"messages"` // nil if the node did not report them
	Largest  []nonDurableQueueJSON `json:"largest"`  // the queues that have messages
}

type nonDurableQueueJSON struct {
	VHost    string `json:"vhost"`
	Name     string `json:"name"`
	Messages uint64 `json:"messages"`
}

// nodeRemovalAPI serves the routes of remove_node.
type nodeRemovalAPI struct {
	defs        api.Catalog
	audit       *auditlog.Log
	nodes       Nodes
	retirements Retirements
	queueGroups *groupAPI
	queues      *queueAPI
	timeout     time.Duration // of one report

	forgetReplaced func(ctx context.Context, node string, force bool) (int, error)
}

func (s *nodeRemovalAPI) routes() []api.Route {
	if s.retirements == nil {
		return nil
	}
	const path = " /api/warren/nodes/{node}/removal"
	return []api.Route{
		{Match: "GET" + path, Tag: api.Administrator, Cost: api.Total, Unreserved: true, Handler: s.get, Response: nodeRemovalJSON{}},
		{Match: "PUT" + path, Tag: api.Administrator, Cost: api.Total, DryRun: api.AccessOnly, Handler: s.start, Query: "delete_non_durable", Response: nodeRemovalJSON{}},
		{Match: "DELETE" + path, Tag: api.Administrator, DryRun: api.AccessOnly, Handler: s.cancel},
	}
}

func (s *nodeRemovalAPI) get(w http.ResponseWriter, r *http.Request, p api.Params) error {
	report, err := s.report(r.Context(), p["node"])
	if err != nil {
		return removalError(err)
	}
	if report.Node == s.nodes.Self() { // a caller that follows this node's own removal must learn the result before the node exits
		s.retirements.PostponeExit(report.State == removalMoving || report.State == removalCatchingUp)
	}
	return api.Reply(w, report)
}

func (s *nodeRemovalAPI) start(w http.ResponseWriter, r *http.Request, p api.Params) error {
	before, err := s.report(r.Context(), p["node"])
	if err != nil {
		return removalError(err)
	}
	node, discard := before.Node, r.URL.Query().Get("delete_non_durable") == "true"
	if before.State == removalNotStarted && before.Obstacle == "" && !discard {
		if loss := before.NonDurable.loss(node); loss != "" {
			return remedy.With(api.NewError(http.StatusPreconditionFailed, "precondition_failed", loss), remedy.Run(remedy.Intended, "remove_node --delete-non-durable -- %s", node))
		}
	}
	s.audit.Record(r, "node.remove", "node", node, "delete_non_durable", discard) // record first: the removal may start despite an error
	if node == s.nodes.Self() {
		s.retirements.PostponeExit(true)
	}
	if err := s.retirements.Retire(r.Context(), node, discard); err != nil {
		return removalError(err)
	}
	return s.get(w, r, p)
}

func (s *nodeRemovalAPI) cancel(w http.ResponseWriter, r *http.Request, p api.Params) error {
	if err := s.retirements.CancelRetirement(r.Context(), p["node"]); err != nil {
		return removalError(err)
	}
	s.audit.Record(r, "node.remove.cancel", "node", p["node"])
	return api.Done(w, false)
}

type forgottenJSON struct {
	Directories int `json:"directories"` // the number of data directories that this request has removed
}

// forgetDirectories removes a node's replaced data directories from the cluster.
func (s *nodeRemovalAPI) forgetDirectories(w http.ResponseWriter, r *http.Request, p api.Params) error {
	node, force := p["node"], r.URL.Query().Get("force") == "true"
	if s.forgetReplaced == nil {
		return api.ErrMissing
	}
	s.audit.Record(r, "node.forget.replaced", "node", node, "force", force)
	removed, err := s.forgetReplaced(r.Context(), node, force)
	if err != nil {
		return api.ForgetError(err, node, true)
	}
	return api.Reply(w, forgottenJSON{removed})
}

// awaitRebuild waits until the replicas of a forgotten node have been rebuilt, or a new node has joined under its name.
func (s *nodeRemovalAPI) awaitRebuild(ctx context.Context, node string) error {
	if s.retirements == nil {
		return nil
	}
	for began := time.Now(); ; {
		limited, cancel := context.WithTimeout(ctx, s.timeout)
		report, err := s.report(limited, node)
		cancel()
		switch {
		case err != nil:
			return fmt.Errorf("node %s was removed, but the state of its replicas is unknown: %w", node, err)
		case report.State == removalDone || report.State == removalNotStarted:
			return nil
		case time.Since(began) >= maxRebuildWait || !wait.Sleep(ctx, rebuildPollInterval):
			return fmt.Errorf("node %s was removed, but its replicas are not rebuilt yet; do not stop another node, "+
				"and run warrenctl remove_node %[1]s to keep waiting", node)
		}
	}
}

func removalError(err error) error {
	switch {
	case errors.Is(err, ErrUnknownNode):
		return api.ErrMissing
	case errors.Is(err, ErrNotRemoved):
		return remedy.With(api.NewError(http.StatusConflict, "conflict", err.Error()), remedy.Of(err)...)
	}
	return api.Unavailable(err)
}

func (s *nodeRemovalAPI) report(ctx context.Context, node string) (nodeRemovalJSON, error) {
	p, err := s.retirements.Retirement(ctx, node)
	if err != nil {
		return nodeRemovalJSON{}, err
	}
	node = p.Node
	others := slices.DeleteFunc(slices.Clone(p.Running), func(name string) bool { return name == node })
	j := nodeRemovalJSON{
		Node: node, Running: len(others) < len(p.Running), Replicas: p.Replicas,
		Remaining: len(slices.DeleteFunc(slices.Clone(s.nodes.Names()), func(name string) bool { return name == node })),
	}
	if p.Obstacle != nil {
		j.Obstacle = p.Obstacle.Error()
	}
	j.PendingGroups, j.CriticalNodes = s.replication(ctx, others)
	j.PendingGroups = append([]uint64{}, slices.Compact(slices.Sorted(slices.Values(slices.Concat(p.Rebuilding, j.PendingGroups))))...)
	j.NonDurable = nonDurableJSON{Messages: new(uint64), Largest: []nonDurableQueueJSON{}}
	if j.Running { // the non-durable queues of a dead node are lost already
		s.countNonDurable(ctx, p.ServerID, &j.NonDurable)
	}
	hasMessages := p.Started && !p.DeleteNonDurable && len(j.NonDurable.Largest) > 0
	if hasMessages && j.Obstacle == "" {
		j.Obstacle = j.NonDurable.loss(node) + "; consume them, or repeat the request with --delete-non-durable"
	}
	switch {
	case !p.Started:
		j.State = removalNotStarted
	case p.Replicas > 0 || p.Voter || hasMessages:
		j.State = removalMoving
	case len(j.PendingGroups) > 0 || p.Voting || (p.ServerID == "" && p.Obstacle != nil):
		j.State = removalCatchingUp
	case p.ServerID != "":
		j.State = removalLeaving
	default:
		j.State = removalDone
	}
	return j, nil
}

// replication applies the readiness and quorum checks to the given running nodes. It returns the groups in which one of them has yet to
// catch up, and the nodes that cannot stop. A group whose running replicas are no majority cannot catch up, so it is not listed.
func (s *nodeRemovalAPI) replication(ctx context.Context, running []string) (behind []uint64, critical []string) {
	c := s.queueGroups.assess(s.queueGroups.clusterViews(ctx)).Cluster
	for _, g := range c.Groups {
		holders := slices.DeleteFunc(slices.Clone(running), func(node string) bool { return !g.Lists(node) })
		if len(holders) > len(g.Replicas)/2 && slices.ContainsFunc(holders, g.Awaits) {
			behind = append(behind, g.ID)
		}
	}
	critical = []string{}
	for _, node := range running {
		if c.Needs(&c.Meta, node) || slices.ContainsFunc(c.Groups, func(g health.Group) bool { return c.Needs(&g, node) }) {
			critical = append(critical, node)
		}
	}
	return behind, critical
}

func (s *nodeRemovalAPI) countNonDurable(ctx context.Context, serverID string, j *nonDurableJSON) {
	var names []queueName
	s.defs.View(func(t *topology.Topology) {
		for _, q := range t.QueuesAt(serverID) {
			if !q.Exclusive {
				names = append(names, nameOfQueue(q))
			}
		}
	})
	for batch := range slices.Chunk(names, api.BatchSize(nil)) {
		for _, q := range s.queues.describeQueues(ctx, batch, listOptions{lengths: true}) {
			if q != nil { // nil if the queue was deleted meanwhile
				j.add(q)
			}
		}
	}
	slices.SortStableFunc(j.Largest, func(a, b nonDurableQueueJSON) int { return cmp.Compare(b.Messages, a.Messages) })
	j.Largest = j.Largest[:min(len(j.Largest), maxListedQueues)]
}

func (j *nonDurableJSON) add(q *queueJSON) {
	j.Queues++
	switch {
	case q.lengthsJSON == nil:
		j.Messages = nil
	case j.Messages != nil && q.lengthsJSON.Messages > 0:
		*j.Messages += q.lengthsJSON.Messages
		j.Largest = append(j.Largest, nonDurableQueueJSON{q.VHost, q.Name, q.lengthsJSON.Messages})
	}
}

// loss describes the messages that deleting the queues may lose, or returns "".
func (j *nonDurableJSON) loss(node string) string {
	switch {
	case j.Messages == nil:
		return fmt.Sprintf("node %s did not report whether its %d non-durable queue(s) have messages, which would be deleted with it", node, j.Queues)
	case *j.Messages > 0:
		return fmt.Sprintf("%d message(s) in non-durable queues would be deleted with node %s, for example in queue %q in vhost %q",
			*j.Messages, node, j.Largest[0].Name, j.Largest[0].VHost)
	}
	return ""
}
