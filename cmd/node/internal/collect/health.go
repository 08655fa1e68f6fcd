package collect

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/metrics"
	"github.com/warrenmq/warren/cluster/security"
	"github.com/warrenmq/warren/cmd/node/internal/gauge"
	"github.com/warrenmq/warren/cmd/node/internal/view"
	"github.com/warrenmq/warren/internal/health"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xslices"
)

// assessmentWait limits how long a scrape waits for the health model. The query of the other nodes ends sooner, but this node's own part
// can wait for a stalled disk.
const assessmentWait = view.ReplicaTimeout + 500*time.Millisecond

// Health exports the result of the health model.
type Health struct {
	Name   string
	Report func() health.Report
	Assess func(context.Context) *health.Cluster
	Closed func() bool // reports whether the cluster refuses clients; may be nil

	degradedGroups atomic.Int64                   // as of the latest assessment
	latest         atomic.Pointer[health.Cluster] // of the latest scrape

	mu      sync.Mutex
	running *assessment // shared by concurrent scrapes; nil if none is in progress
}

type assessment struct {
	done   chan struct{}
	result *health.Cluster
}

// Collect adds the health metrics. If the cluster cannot be assessed, it omits the metrics whose values are unknown, except
// warren_groups_degraded, which keeps its value so that a pending alert is not reset.
func (h *Health) Collect(f *metrics.Families) {
	report := h.Report()
	serving := report.Refusal().Cause == "" && (h.Closed == nil || !h.Closed())
	f.Gauge("warren_node_serving", "1 if clients can connect to this node and work, otherwise 0.", gauge.Of(serving))
	verdict := health.Degraded
	var c *health.Cluster
	if report.Waiting == "" { // a starting node may have no cluster to query
		verdict = health.Unknown
		if c = h.await(); c != nil {
			verdict = c.Verdict()
			h.addCluster(f, c)
		}
	}
	if c == nil {
		c = h.assessAlone(&report)
	}
	h.latest.Store(c)
	addFindings(f, c)
	f.Gauge("warren_groups_degraded", "Queue groups led by this node that lack a replica, or have one that does not count toward the failure tolerance.",
		float64(h.degradedGroups.Load()))
	for _, v := range []health.State{health.Healthy, health.Degraded, health.Unknown} {
		f.Gauge("warren_cluster_health", "1 for the current verdict on the nodes and replicas, as seen from this node, and 0 for the other verdicts.",
			gauge.Of(v == verdict), "verdict", string(v))
	}
}

// assessAlone applies the health model to this node's report alone. Only the results about nodes are meaningful.
func (h *Health) assessAlone(r *health.Report) *health.Cluster {
	nodes := []health.NodeFacts{{Name: h.Name, Contact: health.Responded, Report: r}}
	for _, l := range r.Links {
		if !slices.ContainsFunc(nodes, func(n health.NodeFacts) bool { return n.Name == l.Peer }) {
			nodes = append(nodes, health.NodeFacts{Name: l.Peer})
		}
	}
	return health.Assess(&health.Facts{Nodes: nodes})
}

// Runs reports whether a node was anything but down in the latest scrape. Call it after Collect.
func (h *Health) Runs(serverID string) bool {
	return h.latest.Load().Node(security.NodeName(serverID)).State != health.Down
}

// nodeFindings lists the findings about a node that the alerts use.
var nodeFindings = []string{
	health.NodeDown, health.NodeUnreachable, health.BrokenLink, health.RelayedLink, health.DegradedLink,
	health.SecretMismatch, health.AddressGone, health.SlowNode, health.CPUThrottled, health.OpenFiles,
}

func addFindings(f *metrics.Families, c *health.Cluster) {
	for _, n := range c.Nodes {
		for _, kind := range nodeFindings {
			found := slices.ContainsFunc(c.Problems, func(p health.Problem) bool { return p.Kind == kind && p.Node == n.Name })
			f.Gauge("warren_node_finding", "1 if doctor on this node has a finding of this kind about the member, otherwise 0.",
				gauge.Of(found), "member", n.Name, "kind", kind)
		}
		outages, _, _ := c.Flapping(n.Name)
		f.Gauge("warren_node_flapping", "1 from a member's third unplanned outage in a series until it has had none for 10 minutes, otherwise 0.",
			gauge.Of(outages > 0), "member", n.Name)
	}
}

func (h *Health) addCluster(f *metrics.Families, c *health.Cluster) {
	groups, replicas := 0, 0
	for _, g := range c.Groups {
		if g.Leader == h.Name && g.Status != health.GroupOK {
			groups++
		}
		replicas += xslices.Count(g.Replicas, func(r health.Replica) bool { return r.Node == h.Name && r.State != health.Counts })
	}
	f.Gauge("warren_node_failures_tolerated", "Nodes that can fail now without stopping clients or any group, as seen from this node.",
		float64(c.Tolerance.Failures))
	h.degradedGroups.Store(int64(groups))
	f.Gauge("warren_replicas_degraded", "Queue group replicas on this node that do not count toward the failure tolerance.", float64(replicas))
}

// await returns the health of the cluster, or nil if that takes too long.
func (h *Health) await() *health.Cluster {
	a := h.start()
	if !wait.Within(assessmentWait, a.done) {
		return nil
	}
	return a.result
}

func (h *Health) start() *assessment {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.running != nil {
		return h.running
	}
	a := &assessment{done: make(chan struct{})}
	h.running = a
	go func() {
		defer close(a.done)
		ctx, cancel := context.WithTimeout(context.Background(), view.ReplicaTimeout)
		defer cancel()
		a.result = h.Assess(ctx)
		h.mu.Lock()
		defer h.mu.Unlock()
		h.running = nil
	}()
	return a
}
