package dashboards

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/httpcall"
	"github.com/warrenmq/warren/test/ports"
)

// prometheus is an API client for a real Prometheus server.
type prometheus struct{ address string }

// queuesAsWell adds a scrape job for per-queue metrics, as RabbitMQ's cluster operator does.
const queuesAsWell = `
  - job_name: queues
    metrics_path: /metrics/detailed
    params: {family: [queue_coarse_metrics, queue_metrics]}
    static_configs:
      - targets: [node1:15692, node2:15692, node3:15692]
`

// watch starts Debian's Prometheus. It uses the Compose profile's configuration with different addresses and a shorter interval. It returns
// once Prometheus has scraped every node twice and evaluated every rule.
func watch(t *testing.T, ctx context.Context, w *cluster.Warren) prometheus {
	t.Helper()
	settings, err := os.ReadFile("../../deploy/compose/prometheus.yml")
	if err != nil {
		t.Fatal(err)
	}
	rules, err := filepath.Abs("../../deploy/prometheus")
	if err != nil {
		t.Fatal(err)
	}
	here := []string{"scrape_interval: 15s", "scrape_interval: 1s\n  evaluation_interval: 1s", "/etc/prometheus/rules", rules}
	for i, n := range w.Nodes {
		here = append(here, fmt.Sprintf("node%d:15692", i+1), n.Metrics)
	}
	dir := t.TempDir()
	file := filepath.Join(dir, "prometheus.yml")
	if err := os.WriteFile(file, []byte(strings.NewReplacer(here...).Replace(string(settings)+queuesAsWell)), 0o644); err != nil {
		t.Fatal(err)
	}
	address, err := ports.Address()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("prometheus", "--config.file="+file, "--storage.tsdb.path="+filepath.Join(dir, "data"), "--web.listen-address="+address)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	var said strings.Builder
	cmd.Stderr = &said
	if err := cmd.Start(); err != nil {
		t.Fatal("`make deps` has not been run: ", err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // it may have exited already
		_ = cmd.Wait()
		if t.Failed() {
			t.Log(said.String())
		}
	})
	p := prometheus{address}
	if err := w.Await(ctx, func([]cluster.Status) string { return p.lacks(ctx, len(w.Nodes)) }); err != nil {
		t.Fatal(err)
	}
	return p
}

// lacks describes a scrape or rule evaluation that Prometheus has not completed yet, or returns "" if there is none.
func (p prometheus) lacks(ctx context.Context, nodes int) string {
	var targets struct {
		Active []struct{ Health, LastError string } `json:"activeTargets"`
	}
	if err := p.get(ctx, "targets", nil, &targets); err != nil {
		return err.Error()
	}
	if len(targets.Active) != 2*nodes { // two targets per node: aggregated and per-queue
		return fmt.Sprintf("%d targets", len(targets.Active))
	}
	for _, t := range targets.Active {
		if t.Health != "up" {
			return fmt.Sprintf("a node is %s: %s", t.Health, t.LastError)
		}
	}
	var rules struct {
		Groups []struct {
			Rules []struct{ Name, Health, LastError string }
		}
	}
	if err := p.get(ctx, "rules", nil, &rules); err != nil {
		return err.Error()
	}
	if len(rules.Groups) == 0 {
		return "no rules"
	}
	for _, g := range rules.Groups {
		for _, r := range g.Rules {
			if r.Health != "ok" {
				return fmt.Sprintf("rule %s is %s: %s", r.Name, r.Health, r.LastError)
			}
		}
	}
	if n, err := p.count(ctx, "rate(process_cpu_seconds_total[1m])"); err != nil || n < nodes {
		return fmt.Sprintf("%d nodes were heard twice, %v", n, err)
	}
	return ""
}

// count returns the number of series in a query's result.
func (p prometheus) count(ctx context.Context, query string) (int, error) {
	var found struct{ Result []json.RawMessage }
	err := p.get(ctx, "query", url.Values{"query": {variables.Replace(query)}}, &found)
	return len(found.Result), err
}

func (p prometheus) get(ctx context.Context, what string, query url.Values, into any) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	return httpcall.JSON(ctx, http.DefaultClient, http.MethodGet, "http://"+p.address+"/api/v1/"+what+"?"+query.Encode(), "", &struct{ Data any }{into})
}
