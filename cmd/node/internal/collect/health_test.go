package collect

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/metrics"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/health"
)

func expectMetrics(t *testing.T, h *Health, lines ...string) (scraped string) {
	t.Helper()
	return expectCollected(t, h.Collect, lines...)
}

func expectCollected(t *testing.T, collect func(*metrics.Families), lines ...string) (scraped string) {
	t.Helper()
	fine := func() error { return nil }
	s, err := metrics.New(metrics.Config{
		Identity: func() metrics.Identity { return metrics.Identity{} }, Node: func() metrics.Node { return metrics.Node{} },
		Stats: &stats.Node{}, Attempts: &auth.Attempts{}, Queues: func(context.Context) []metrics.Queue { return nil }, View: func(func(*topology.Topology)) {},
		Connections: func() []metrics.Connection { return nil }, Channels: func() []metrics.Channel { return nil },
		Health: metrics.Health{Live: fine, Ready: fine, Started: fine}, Replication: collect,
	})
	if err != nil {
		t.Fatal(err)
	}
	w := httptest.NewRecorder()
	s.HTTP().Handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	for _, line := range lines {
		if !strings.Contains(w.Body.String(), "\n"+line+"\n") {
			t.Errorf("the scrape lacks %q", line)
		}
	}
	return w.Body.String()
}

func TestAScrapeDoesNotWaitForAStalledAssessment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		report := health.Report{DiskAlarm: true, Links: []health.Link{{Peer: "n2", Broken: true, Gossips: true}, {Peer: "n3", Broken: true}}}
		replicas := []health.ReplicaFacts{{Node: "n1", Reported: true, Voter: true}}
		facts := health.Facts{
			Nodes: []health.NodeFacts{{Name: "n1", Contact: health.Responded, Report: &report}},
			Meta:  health.GroupFacts{Replicas: replicas}, Groups: []health.GroupFacts{{ID: 1, Leader: "n1", Replicas: replicas}},
		}
		var calls atomic.Int64
		stall := make(chan struct{})
		defer close(stall)
		h := &Health{Name: "n1", Report: func() health.Report { return report }, Assess: func(context.Context) *health.Cluster {
			if calls.Add(1) > 1 {
				<-stall
			}
			return health.Assess(&facts)
		}}
		expectMetrics(t, h, `warren_cluster_health{verdict="degraded"} 1`, `warren_cluster_health{verdict="healthy"} 0`,
			"warren_node_serving 1", "warren_groups_degraded 1", "warren_replicas_degraded 1", "warren_node_failures_tolerated 0")
		for range 2 {
			if s := expectMetrics(t, h, `warren_cluster_health{verdict="unknown"} 1`, "warren_groups_degraded 1"); strings.Contains(s, "failures_tolerated") {
				t.Error("the failure tolerance is reported, although it is unknown")
			}
		}
		if n := calls.Load(); n != 2 {
			t.Errorf("%d assessments were started, want 2", n)
		}
		expectMetrics(t, h, `warren_node_finding{kind="node_unreachable",member="n2"} 1`, `warren_node_finding{kind="node_down",member="n3"} 1`)
		if !h.Runs("n2@a") || h.Runs("n3@a") {
			t.Errorf("the unreachable node runs: %t; the node that is down runs: %t", h.Runs("n2@a"), h.Runs("n3@a"))
		}
	})
}

func TestTheMetricNamesAFlappingNode(t *testing.T) {
	report := health.Report{Outages: map[string]int{"n2": health.FlappingAfter, "n3": health.FlappingAfter - 1}}
	nodes := []health.NodeFacts{{Name: "n1", Contact: health.Responded, Report: &report}, {Name: "n2"}, {Name: "n3"}}
	h := &Health{Name: "n1", Report: func() health.Report { return report }, Assess: func(context.Context) *health.Cluster {
		return health.Assess(&health.Facts{Nodes: nodes})
	}}
	synctest.Test(t, func(t *testing.T) {
		expectMetrics(t, h, `warren_node_flapping{member="n1"} 0`, `warren_node_flapping{member="n2"} 1`, `warren_node_flapping{member="n3"} 0`)
	})
}
