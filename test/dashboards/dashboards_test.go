package dashboards

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/prometheus/client_golang/prometheus/testutil/promlint"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/warrenmq/warren/test/cluster"
)

// TestEveryDashboardAndAlertQueryUsesExistingMetrics scrapes three nodes and checks the selectors of every panel and alert. Each selector must match a series on
// every node. For leader-only metrics, one node is enough. A real Prometheus also evaluates the queries.
func TestEveryDashboardAndAlertQueryUsesExistingMetrics(t *testing.T) {
	if _, err := cluster.Binary(); err != nil { // build before the timeout starts
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	w := cluster.RunForTest(ctx, t, cluster.Options{})
	if err := w.Nodes[0].LimitVHost(ctx, "/", "max-stored-bytes", 1<<30); err != nil { // quota metrics exist only while a quota is set
		t.Fatal(err)
	}
	cluster.RunStandbyForTest(ctx, t, w) // only a paired cluster has the standby's metrics
	for _, n := range w.Nodes {
		publish(t, ctx, n.AMQP)
	}
	var nodes [][]labels.Labels
	for _, n := range w.Nodes {
		series := scrape(t, ctx, n, "/metrics")
		joined(t, n.Name, series)
		nodes = append(nodes, append(series, scrape(t, ctx, n, "/metrics/detailed?family=queue_coarse_metrics&family=queue_metrics")...))
	}
	wellNamed(t, ctx, w.Nodes[0])
	real := watch(t, ctx, w)
	for file, read := range map[string]func(string) ([]Query, error){
		"testdata/rabbitmq.txt": Listed, "../../deploy/grafana/warren.json": Dashboard, "../../deploy/prometheus/warren-rules.yml": Rules,
	} {
		queries, err := read(file)
		if err != nil || len(queries) < 10 {
			t.Fatalf("%s: %d queries, %v", file, len(queries), err)
		}
		for _, q := range queries {
			n, err := real.count(ctx, q.Expr)
			if quiet := strings.HasSuffix(file, ".yml"); err != nil || (n == 0 && !quiet) { // allow an empty result for alert rules, which return nothing on a healthy cluster
				t.Errorf("%s: %s: Prometheus finds %d series, %v: %s", file, q.Where, n, err, q.Expr)
			}
			selectors, err := q.Selectors()
			if err != nil || len(selectors) == 0 {
				t.Errorf("%s: %s: %d selectors, %v", file, q.Expr, len(selectors), err)
			}
			for _, s := range selectors {
				if at := found(s, nodes); at == 0 || (at < len(nodes) && !onLeadersAlone(s.Name)) {
					t.Errorf("%s: %s: %s has series on %d of %d nodes", file, q.Where, s, at, len(nodes))
				}
			}
		}
	}
}

func TestStandbyAlertsFireOnlyForAPairInTrouble(t *testing.T) {
	checkRules(t, "testdata/standby_rules.yml")
}

func TestTieringAlertsFireOnlyForLastingFailures(t *testing.T) {
	checkRules(t, "testdata/tiering_rules.yml")
}

func TestCertificateAlertsIgnoreARenewalInProgress(t *testing.T) {
	checkRules(t, "testdata/certificate_rules.yml")
}

func TestNodeAlertsIgnoreARollingRestart(t *testing.T) {
	checkRules(t, "testdata/node_rules.yml")
}

func checkRules(t *testing.T, file string) {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "promtool", "test", "rules", file).CombinedOutput()
	if err != nil {
		t.Errorf("%v: %s", err, out)
	}
}

// Every alert must tell the on-call operator what to do, and must appear in the manual.
func TestEveryAlertIsExplained(t *testing.T) {
	const document = "../../docs/operate/monitoring.md"
	text, err := os.ReadFile(document)
	if err != nil {
		t.Fatal(err)
	}
	explained := make(map[string]bool)
	for _, row := range regexp.MustCompile("(?m)^\\| `(Warren\\w+)` \\|").FindAllStringSubmatch(string(text), -1) {
		explained[row[1]] = true
	}
	alerts, err := Alerts("../../deploy/prometheus/warren-rules.yml")
	if err != nil || len(alerts) == 0 {
		t.Fatalf("%d alerts, %v", len(alerts), err)
	}
	for _, a := range alerts {
		if a.Annotations["summary"] == "" || a.Annotations["description"] == "" {
			t.Errorf("%s has no summary or no description", a.Name)
		}
		if !explained[a.Name] {
			t.Errorf("%s has no row in %s", a.Name, document)
		}
		delete(explained, a.Name)
	}
	for name := range explained {
		t.Errorf("%s documents unknown alert %s", document, name)
	}
}

// onLeadersAlone reports whether only leaders export the metric.
func onLeadersAlone(name string) bool {
	return slices.Contains([]string{"rabbitmq_raft_commit_latency_seconds", "warren_raft_follower_lag_entries"}, name)
}

func found(s *parser.VectorSelector, nodes [][]labels.Labels) (at int) {
	for _, series := range nodes {
		if slices.ContainsFunc(series, func(l labels.Labels) bool { return Matches(s, l) }) {
			at++
		}
	}
	return at
}

// joined checks that a scrape has exactly one rabbitmq_identity_info series. RabbitMQ's panels join their queries on this series. A
// duplicate would cause a query error, and a missing series would leave the panels empty.
func joined(t *testing.T, node string, series []labels.Labels) {
	t.Helper()
	var identities []labels.Labels
	for _, l := range series {
		if l.Get("__name__") == "rabbitmq_identity_info" {
			identities = append(identities, l)
		}
	}
	if len(identities) != 1 || identities[0].Get("rabbitmq_node") != node || identities[0].Get("rabbitmq_cluster") == "" ||
		identities[0].Get("rabbitmq_cluster_permanent_id") == "" || identities[0].Get("rabbitmq_endpoint") != "aggregated" {
		t.Errorf("%s is identified by %v", node, identities)
	}
}

// wellNamed checks Warren's own metric names against the Prometheus naming rules.
func wellNamed(t *testing.T, ctx context.Context, n *cluster.Node) {
	t.Helper()
	problems, err := promlint.New(strings.NewReader(get(t, ctx, n, "/metrics", "text/plain"))).Lint()
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range problems {
		if strings.HasPrefix(p.Metric, "warren_") {
			t.Errorf("%s: %s", p.Metric, p.Text)
		}
	}
}

func get(t *testing.T, ctx context.Context, n *cluster.Node, path, accept string) string {
	t.Helper()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.Metrics+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Accept", accept)
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if err != nil || answer.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s, %v", n.Name, answer.Status, err)
	}
	return string(body)
}

// scrape reads a node's series in OpenMetrics format.
func scrape(t *testing.T, ctx context.Context, n *cluster.Node, path string) (list []labels.Labels) {
	t.Helper()
	body := get(t, ctx, n, path, "application/openmetrics-text;version=1.0.0")
	if !strings.HasSuffix(body, "# EOF\n") {
		t.Fatalf("%s does not speak OpenMetrics:\n%s", n.Name, body)
	}
	p := parser.NewParser(parser.Options{})
	for line := range strings.Lines(body) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		i := strings.LastIndexByte(line, ' ')
		series, err := p.ParseMetric(line[:i])
		if err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		list = append(list, series)
	}
	return list
}

// publish sends messages to a few queues, so that several queue groups have traffic.
func publish(t *testing.T, ctx context.Context, address string) {
	t.Helper()
	conn, err := amqp.Dial("amqp://guest:guest@" + address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err == nil {
		err = ch.Confirm(false)
	}
	if err != nil {
		t.Fatal(err)
	}
	for i := range 12 {
		name := fmt.Sprintf("%s %d", address, i)
		if _, err := ch.QueueDeclare(name, true, false, false, false, nil); err != nil {
			t.Fatal(err)
		}
		confirm, err := ch.PublishWithDeferredConfirmWithContext(ctx, "", name, false, false, amqp.Publishing{Body: []byte("m")})
		if err != nil {
			t.Fatal(err)
		}
		if ok, err := confirm.WaitContext(ctx); !ok || err != nil {
			t.Fatalf("confirm: %v, %v", ok, err)
		}
	}
}
