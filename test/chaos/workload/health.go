package workload

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/warrenmq/warren/test/chaos/history"
)

// Health is the workload that records the cluster's verdicts on itself, together with traffic to compare them with.
const Health = "health"

const verdictPeriod = time.Second

// health returns the workload that polls every node for its verdict. Each node also leads one probe queue, and serves the publisher of
// another.
func (c *Clients) health() (f feature) {
	for node := 1; node <= len(c.hosts); node++ {
		f.queues = append(f.queues, queue{
			name: fmt.Sprintf("probe-%d", node), home: node, publisher: c.after(node, 1), period: time.Second,
			readers: on(history.Rules{Probe: true}, node),
		})
		f.clients = append(f.clients, func(ctx context.Context) {
			for c.pace(ctx, verdictPeriod) {
				c.Operator().verdict(ctx, node)
			}
		})
	}
	return f
}

// Operator reads the cluster's health and drains nodes, through the HTTP API.
type Operator struct{ c *Clients }

// Operator returns an Operator that records in the clients' history.
func (c *Clients) Operator() Operator { return Operator{c} }

// verdict asks a node about the cluster, and records the result. It leaves out the findings about queues, which the workloads cause on
// purpose.
func (o Operator) verdict(ctx context.Context, node int) history.Event {
	var report struct {
		Tolerance struct {
			NodeFailures int `json:"node_failures"`
		} `json:"failure_tolerance"`
		Health struct {
			Verdict  string
			Findings []struct{ Summary string }
			Unknown  []string
		}
	}
	e := history.Event{Type: history.Verdict, Node: node, Since: o.c.rec.Now()}
	if err := o.c.callJSON(ctx, node, http.MethodGet, "/api/warren/cluster", nil, &report); err != nil {
		e.Detail = err.Error()
	} else {
		reasons := report.Health.Unknown
		for _, f := range report.Health.Findings {
			reasons = append(reasons, f.Summary)
		}
		e.Name, e.Count, e.Detail = report.Health.Verdict, report.Tolerance.NodeFailures, strings.Join(reasons, "; ")
	}
	o.c.rec.Record(e)
	return e
}

// await polls a node until its verdict is as wanted, or until the limit expires. It asks at least once, and returns the last verdict.
func (o Operator) await(ctx context.Context, node int, limit time.Duration, wanted func(history.Event) bool) (e history.Event, ok bool) {
	for deadline := time.Now().Add(limit); ; {
		e = o.verdict(ctx, node)
		if ok = wanted(e); ok || !time.Now().Before(deadline) || !sleep(ctx, 2*retryDelay) {
			return e, ok
		}
	}
}

// AwaitTolerance reports whether a node claims, within the limit, that the cluster tolerates a failure.
func (o Operator) AwaitTolerance(ctx context.Context, node int, limit time.Duration) bool {
	_, ok := o.await(ctx, node, limit, func(e history.Event) bool { return e.Count > 0 })
	return ok
}

// AwaitHealthy waits until every node has reported a healthy cluster that tolerates a failure. It records a timeout as a violation. Without
// the health workload, it returns true at once.
func (o Operator) AwaitHealthy(ctx context.Context, limit time.Duration) bool {
	for node := 1; o.c.uses(Health) && node <= len(o.c.hosts); node++ {
		e, ok := o.await(ctx, node, limit, func(e history.Event) bool { return e.Name == history.Healthy && e.Count > 0 })
		if !ok && ctx.Err() == nil {
			o.c.rec.Record(history.Event{Type: history.HealthOverdue, Node: node,
				Detail: fmt.Sprintf("n%d reports %q and %d tolerated failures after %s: %s", node, e.Name, e.Count, limit, e.Detail)})
		}
		if !ok {
			return false
		}
	}
	return true
}

// Drain puts a node into maintenance mode. It then asks that node and the next one for their verdicts.
func (o Operator) Drain(ctx context.Context, node int) error {
	if err := o.maintain(ctx, node, http.MethodPut); err != nil {
		return err
	}
	o.c.rec.Record(history.Event{Type: history.Unavailable, Node: node})
	o.verdict(ctx, node)
	o.verdict(ctx, o.c.after(node, 1))
	return nil
}

// Revive takes a node out of maintenance mode.
func (o Operator) Revive(ctx context.Context, node int) error {
	o.c.rec.Record(history.Event{Type: history.Returning, Node: node})
	return o.maintain(ctx, node, http.MethodDelete)
}

func (o Operator) maintain(ctx context.Context, node int, method string) error {
	return o.c.retry(ctx, func() error {
		return o.c.callJSON(ctx, node, method, fmt.Sprintf("/api/warren/nodes/n%d/maintenance", node), nil, nil)
	})
}
