package cluster

import (
	"context"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/metrics"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/edge"
	"github.com/warrenmq/warren/cluster/group"
	"github.com/warrenmq/warren/cluster/membership"
)

type gossip struct{}

func (gossip) Health() (int, bool) { return 2, true }
func (gossip) Members() []membership.Member {
	return []membership.Member{{ID: "self", Name: "self", Alive: true}, {ID: "near", Name: "near", Alive: true}, {ID: "gone", Name: "gone"}}
}
func (gossip) RoundTrip(id string) time.Duration {
	return map[string]time.Duration{"near": 500 * time.Millisecond, "gone": time.Second}[id]
}

// The metrics show replica lag, snapshot age and gossip round-trip times.
func TestReplicaAndGossipMetrics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		now := time.Now()
		r := group.Stats{Group: 4, Leading: true, Last: 90, Snapshot: 7, SnapshotAt: now.Add(-time.Hour), Followers: []group.Follower{
			{ServerID: "near@0", Last: 5, Heard: now.Add(-time.Minute)}, // before its disk was replaced
			{ServerID: "near@1", Last: 80, Behind: 1234, Heard: now}, {ServerID: "silent@2"},
		}}
		c := Metrics{Gossip: gossip{}}
		fine := func() error { return nil }
		s, err := metrics.New(metrics.Config{
			Identity: func() metrics.Identity { return metrics.Identity{} }, Node: func() metrics.Node { return metrics.Node{} }, Stats: &stats.Node{}, Attempts: &auth.Attempts{},
			Queues: func(context.Context) []metrics.Queue { return nil }, View: func(func(*topology.Topology)) {},
			Connections: func() []metrics.Connection { return nil }, Channels: func() []metrics.Channel { return nil },
			Health: metrics.Health{Live: fine, Ready: fine, Started: fine},
			Replication: func(f *metrics.Families) {
				c.addGroup(f, &r)
				c.addGossip(f)
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		w := httptest.NewRecorder()
		s.HTTP().Handler.ServeHTTP(w, httptest.NewRequest("GET", "/metrics/detailed?family=ra_metrics", nil))
		body := w.Body.String()
		for _, want := range []string{
			`warren_raft_follower_lag_entries{follower="near",group="4"} 10`, `warren_raft_follower_lag_bytes{follower="near",group="4"} 1234`,
			`warren_raft_snapshot_age_seconds{group="4"} 3600`,
			"warren_gossip_health_score 2\n", `warren_gossip_round_trip_seconds{peer="near"} 0.5`,
		} {
			if !strings.Contains(body, "\n"+want) {
				t.Errorf("without %s", want)
			}
		}
		if strings.Contains(body, "silent") || strings.Contains(body, `"gone"`) || strings.Contains(body, `"self"`) {
			t.Error("metrics are reported for a node that has not responded")
		}
		if t.Failed() {
			t.Log(body)
		}
	})
}

func TestPublishCountersContinueAfterALeadersDiskIsReplaced(t *testing.T) {
	sums := sumPerName([]edge.PublishStats{{Node: "n1@a", Messages: 3, Batches: 1, Waited: 2}, {Node: "n2@b"}, {Node: "n1@c", Messages: 36, Batches: 4, Waited: 5}})
	if want := (edge.PublishStats{Messages: 39, Batches: 5, Waited: 7}); len(sums) != 2 || sums["n1"] != want {
		t.Errorf("got %+v, want two nodes, and %+v for n1", sums, want)
	}
}
