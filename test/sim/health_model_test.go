//go:build system

package sim

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"
)

// awaitFindings waits until every node reports exactly the given kinds of findings about the cluster, and the given failure tolerance.
func awaitFindings(t *testing.T, c *Cluster, want string, tolerated int) {
	t.Helper()
	for _, m := range c.Machines {
		for began := time.Now(); ; time.Sleep(time.Second) {
			var cluster struct {
				Health struct {
					Verdict  string `json:"health_verdict"`
					Reasons  []string
					Findings []struct{ Kind string }
				}
				Tolerance struct {
					NodeFailures int `json:"node_failures"`
				} `json:"failure_tolerance"`
			}
			mustCall(t, m, http.MethodGet, "/api/warren/cluster", "", http.StatusOK, &cluster)
			var kinds []string
			for _, f := range cluster.Health.Findings {
				kinds = append(kinds, f.Kind)
			}
			slices.Sort(kinds)
			if strings.Join(slices.Compact(kinds), " ") == want && cluster.Tolerance.NodeFailures == tolerated && (cluster.Health.Verdict == "healthy") == (want == "") {
				break
			}
			if time.Since(began) > 30*time.Second {
				t.Fatalf("%s reports %+v, want %q and %d tolerated failures", m.Name, cluster, want, tolerated)
			}
		}
	}
}

func TestEveryNodeReportsTheSameHealth(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		send := func(method string, m *Machine, what, body string) {
			t.Helper()
			if r := m.request(method, "/api/warren/nodes/"+m.Name+"/"+what, body); r.Code >= http.StatusMultipleChoices {
				t.Fatalf("%s %s: %d %s", method, what, r.Code, r.Body)
			}
		}
		n2, n3 := c.Machines[1], c.Machines[2]
		awaitFindings(t, c, "", 1)

		c.Cut(0, 2)
		c.Cut(2, 0)
		awaitFindings(t, c, "no_failure_tolerance relayed_link", 0)
		c.Heal(0, 2)
		c.Heal(2, 0)
		awaitFindings(t, c, "", 1)

		send(http.MethodPut, n3, "limits/disk", `{"value":"1000000GB"}`)
		awaitFindings(t, c, "no_failure_tolerance resource_alarm", 0)
		mustCall(t, n2, http.MethodGet, "/api/health/checks/node-is-quorum-critical", "", http.StatusServiceUnavailable, new(any))
		send(http.MethodPut, n3, "limits/disk", `{"value":"1MB"}`)
		awaitFindings(t, c, "", 1)

		send(http.MethodPut, n2, "maintenance", "")
		awaitFindings(t, c, "node_not_serving", 1)
		send(http.MethodPut, n3, "suspension", "")
		awaitFindings(t, c, "no_failure_tolerance node_not_serving", 0)
		send(http.MethodDelete, n2, "maintenance", "")
		send(http.MethodDelete, n3, "suspension", "")
		awaitFindings(t, c, "", 1)
	})
}

// The node's heartbeats and queue groups still work, so only the pending renewal of its metadata lease shows that it confirms nothing.
func TestANodeWhoseMetadataLagsIsReportedBeforeTheRenewalTimesOut(t *testing.T) {
	directed(t, func(t *testing.T, c *Cluster) {
		home := metaFollower(c)
		lagging, other := c.Machines[home], c.Machines[c.other(home)]
		durable(c, "q", c.other(home))
		awaitFindings(t, c, "", 1)
		s := c.Publisher("client", lagging)
		s.PublishTo("q", "1")
		s.AwaitConfirms(time.Second)

		c.lagMetadata(lagging, 5*time.Second)
		mustCall(t, other, http.MethodPut, "/api/vhosts/new", "", http.StatusCreated, nil)
		s.PublishTo("q", "2")
		time.Sleep(3500 * time.Millisecond)
		if body := other.request(http.MethodGet, "/api/warren/cluster", "").Body.String(); !strings.Contains(body, `"node_not_serving"`) {
			t.Errorf("the delayed confirms are not reported: %s", body)
		}
		awaitFindings(t, c, "", 1)
		s.AwaitConfirms(time.Second)
		if !strings.Contains(c.log.String(), "metadata lease was renewed late") {
			t.Error("the delay is not logged")
		}
	})
}
