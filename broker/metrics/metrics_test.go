package metrics

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/budget"
)

func newServer(t testing.TB) (*Server, *Config) {
	definitions := topology.New()
	for _, c := range []topology.Command{
		topology.DeclareExchange{Exchange: topology.Exchange{VHost: "/", Name: "x", Type: "topic"}},
		topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "q1", Group: 1, Durable: true}},
		topology.Bind{Binding: topology.Binding{VHost: "/", Source: "x", Destination: "q1"}},
	} {
		if _, err := definitions.Apply(c); err != nil {
			t.Fatal(err)
		}
	}
	cfg := &Config{
		View: func(look func(*topology.Topology)) { look(definitions) },
		Queues: func(context.Context) []Queue {
			return []Queue{
				{ID: 1, VHost: "/", Name: "q1", Type: stats.Classic, Grouped: true, KeysOwned: 1, KeyWaiting: 2, Ready: 3, Unacked: 1, Bytes: 40, OutBytes: 10, Consumers: 2, Capacity: 0.5, Memory: 1024, Oldest: time.Now().Add(-time.Hour), Published: 13, Events: stats.Tally{stats.Ack: 9}},
				{ID: 2, VHost: "v", Name: "q2", Type: stats.Quorum, Ready: 5},
			}
		},
		Heads: func(context.Context, []queue.ID) map[queue.ID]int64 { return map[queue.ID]int64{1: 1700000000} },
		Identity: func() Identity {
			return Identity{Node: "n1", Cluster: "c", ClusterID: "id", Version: "1", RabbitMQVersion: "4.2.0"}
		},
		Node: func() Node {
			return Node{Started: time.Now(), MaxFiles: 10, Peers: []string{"n2"}, Queues: Queues{Count: 2, Ready: 3, Unacked: 4, Oldest: time.Now().Add(time.Hour)}}
		},
		Connections: func() []Connection {
			return []Connection{{Name: "c", VHost: "/", Reads: 3, Writes: 4, Channels: 1}, {Name: "d", VHost: "v"}}
		},
		Channels: func() []Channel {
			return []Channel{{Name: `c" (1)`, VHost: "/", Consumers: 2, Unacked: 5, Unconfirmed: 6, Prefetch: 7, Events: stats.Tally{stats.Publish: 8, stats.Ack: 9}}}
		},
		Attempts: &auth.Attempts{Sources: true},
		Stats:    &stats.Node{},
		Health:   Health{Live: fine, Ready: fine, Started: fine},
	}
	cfg.Attempts.Count("amqp091", &net.TCPAddr{IP: net.IPv4(10, 0, 0, 1)}, "u", true)
	cfg.Attempts.Count("amqp091", &net.TCPAddr{IP: net.IPv4(10, 0, 0, 1)}, "u", false)
	cfg.Stats.Messages(stats.NoQueue).Add(stats.Publish, 7)
	cfg.Stats.Messages(stats.Quorum).Add(stats.Get, 5)
	cfg.Stats.VHosts.Of("/").Traffic.Received(12)
	cfg.Stats.Crowded.Add(3)
	cfg.Stats.Blocked.Add(2)
	var sizes stats.SizeTally
	sizes.Note(100)
	sizes.Note(101)
	sizes.Note(1 << 40)
	cfg.Stats.Sizes.AddAll(&sizes)
	return mustNew(t, cfg), cfg
}

func mustNew(t testing.TB, cfg *Config) *Server {
	t.Helper()
	s, err := New(*cfg)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func fine() error { return nil }

func get(s http.Handler, path, accept string) (int, string) {
	r := httptest.NewRequest(http.MethodGet, path, nil)
	r.Header.Set("Accept", accept)
	w := httptest.NewRecorder()
	s.ServeHTTP(w, r)
	body, _ := io.ReadAll(w.Body)
	return w.Code, string(body)
}

const openMetrics = "application/openmetrics-text;version=1.0.0"

func TestScrapes(t *testing.T) {
	s, _ := newServer(t)
	const identity = `rabbitmq_identity_info{rabbitmq_cluster="c",rabbitmq_cluster_permanent_id="id",rabbitmq_endpoint="aggregated",rabbitmq_node="n1"} 1`
	for _, c := range []struct {
		accept string
		lines  []string
	}{
		{"text/plain", []string{
			identity, "rabbitmq_queues 2", "rabbitmq_queue_messages_ready 3", "warren_oldest_message_age_seconds 0", "rabbitmq_queue_messages 7",
			`rabbitmq_global_messages_received_total{protocol="amqp091"} 7`, "rabbitmq_channel_messages_published_total 7",
			`rabbitmq_global_messages_delivered_total{protocol="amqp091",queue_type="rabbit_quorum_queue"} 5`,
			`rabbitmq_global_messages_delivered_total{protocol="amqp091",queue_type="rabbit_classic_queue"} 0`,
			`rabbitmq_message_size_bytes_bucket{protocol="amqp091",le="100"} 1`, `rabbitmq_message_size_bytes_bucket{protocol="amqp091",le="1e+08"} 2`,
			`rabbitmq_message_size_bytes_bucket{protocol="amqp091",le="+Inf"} 3`, `rabbitmq_message_size_bytes_count{protocol="amqp091"} 3`,
			`erlang_vm_dist_node_state{peer="n2"} 3`, "warren_connections_refused_total 3", "warren_connections_blocked 2",
			`warren_publishers_waiting{cause="queue"} 0`, `warren_publisher_wait_seconds_total{cause="client"} 0`,
		}},
		// The series that RabbitMQ's dashboards query.
		{openMetrics, []string{
			identity + ".0", `rabbitmq_global_messages_received_total{protocol="amqp091"} 7.0`,
			`rabbitmq_message_size_bytes_bucket{protocol="amqp091",le="100.0"} 1`, `rabbitmq_message_size_bytes_bucket{protocol="amqp091",le="1e+06"} 2`, "# EOF",
		}},
	} {
		code, body := get(s, "/metrics", c.accept)
		lines := strings.Split(body, "\n")
		for _, want := range c.lines {
			if code != http.StatusOK || !slices.Contains(lines, want) {
				t.Errorf("%s: %d, without %s", c.accept, code, want)
			}
		}
		if t.Failed() {
			t.Log(body)
		}
	}
}

// An aggregated scrape reads no individual queue, so its cost is independent of the queue count.
func TestAggregatedScrapeReadsNoQueue(t *testing.T) {
	_, cfg := newServer(t)
	looks := 0
	cfg.Queues = func(context.Context) []Queue { looks++; return nil }
	cfg.Connections = func() []Connection { looks++; return nil }
	cfg.Channels = func() []Channel { looks++; return nil }
	cfg.View = func(func(*topology.Topology)) { looks++ }
	s := mustNew(t, cfg)
	for _, c := range []struct {
		path  string
		looks int
	}{{"/metrics", 0}, {"/metrics/per-object", 3}} {
		if code, body := get(s, c.path, "text/plain"); code != http.StatusOK || looks != c.looks {
			t.Errorf("%s: %d after %d looks, want %d\n%s", c.path, code, looks, c.looks, body)
		}
	}
}

func TestMetricsPathAndPerObjectModeAreConfigurable(t *testing.T) {
	_, cfg := newServer(t)
	cfg.Path, cfg.PerObject = "/my/metrics", true
	s := mustNew(t, cfg)
	for _, path := range []string{"/my/metrics", "/my/metrics/per-object"} {
		if code, body := get(s, path, "text/plain"); code != http.StatusOK || !strings.Contains(body, `rabbitmq_queue_messages_ready{queue="q1",vhost="/"} 3`) {
			t.Errorf("%s: %d %s", path, code, body)
		}
	}
	if code, _ := get(s, "/metrics", "text/plain"); code != http.StatusNotFound {
		t.Errorf("the usual path answers %d, too", code)
	}
}

// series returns the lines of a scrape that start with prefix.
func series(body, prefix string) (list []string) {
	for line := range strings.Lines(body) {
		if strings.HasPrefix(line, prefix) {
			list = append(list, strings.TrimSpace(line))
		}
	}
	return list
}

// seriesCase has the lines with a prefix that a scrape must return.
type seriesCase struct {
	path, prefix string
	want         []string
}

func expectSeries(t *testing.T, cases []seriesCase) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := newServer(t)
		for _, c := range cases {
			code, body := get(s, c.path, "text/plain")
			if got := series(body, c.prefix); code != http.StatusOK || !slices.Equal(got, c.want) {
				t.Errorf("%s: %d\n%s\nwant\n%s", c.path, code, strings.Join(got, "\n"), strings.Join(c.want, "\n"))
			}
		}
	})
}

func TestPerObjectMetrics(t *testing.T) {
	expectSeries(t, []seriesCase{
		{"/metrics/per-object", "rabbitmq_queue_messages_ready{", []string{
			`rabbitmq_queue_messages_ready{queue="q1",vhost="/"} 3`, `rabbitmq_queue_messages_ready{queue="q2",vhost="v"} 5`,
		}},
		{"/metrics/per-object", "rabbitmq_queue_info", []string{
			`rabbitmq_queue_info{membership="leader",queue="q1",queue_type="rabbit_classic_queue",vhost="/"} 1`,
			`rabbitmq_queue_info{membership="leader",queue="q2",queue_type="rabbit_quorum_queue",vhost="v"} 1`,
		}},
		{"/metrics/per-object", "rabbitmq_queues ", []string{"rabbitmq_queues 2"}},
		{"/metrics/per-object", "warren_queue_group_keys_owned", []string{`warren_queue_group_keys_owned{queue="q1",vhost="/"} 1`}},
		{"/metrics/per-object", "warren_queue_messages_waiting_for_key", []string{`warren_queue_messages_waiting_for_key{queue="q1",vhost="/"} 2`}},
	})
}

func TestOnlyQueuesWithTheSettingHaveJobMetrics(t *testing.T) {
	queues := []Queue{
		{VHost: "/", Name: "plain"},
		{VHost: "/", Name: "unique", Jobs: &leader.JobStats{Unique: true}},
		{VHost: "/", Name: "limited", Jobs: &leader.JobStats{MaxUnacked: 2, AtLimit: true}},
		{VHost: "/", Name: "fair", Jobs: &leader.JobStats{FairKey: "header:tenant", FairKeys: 3, LargestBacklog: 40, Unscanned: 5}},
	}
	_, cfg := newServer(t)
	cfg.Queues = func(context.Context) []Queue { return slices.Clone(queues) }
	w := httptest.NewRecorder()
	mustNew(t, cfg).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/metrics/detailed?family=queue_metrics", nil))
	got := regexp.MustCompile(`(?m)^warren_queue_\w*(unacked|fair|unscanned).*`).FindAllString(w.Body.String(), -1)
	want := []string{
		`warren_queue_fair_keys{queue="fair",vhost="/"} 3`,
		`warren_queue_fair_largest_backlog{queue="fair",vhost="/"} 40`,
		`warren_queue_max_unacked{queue="limited",vhost="/"} 2`,
		`warren_queue_messages_unscanned{queue="fair",vhost="/"} 5`,
		`warren_queue_unacked_limit_reached{queue="limited",vhost="/"} 1`,
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestDetailedQueueMetrics(t *testing.T) {
	expectSeries(t, []seriesCase{
		{"/metrics/detailed?family=queue_coarse_metrics&vhost=v", "rabbitmq_detailed_queue_messages{", []string{`rabbitmq_detailed_queue_messages{queue="q2",vhost="v"} 5`}},
		{"/metrics/detailed?family=queue_consumer_count&family=queue_metrics&queue=1$", "rabbitmq_detailed_queue_consumers", []string{
			`rabbitmq_detailed_queue_consumers{queue="q1",vhost="/"} 2`,
		}},
		{"/metrics/detailed?family=queue_metrics&queue=1$", "rabbitmq_detailed_queue_messages_", []string{
			`rabbitmq_detailed_queue_messages_bytes{queue="q1",vhost="/"} 40`, `rabbitmq_detailed_queue_messages_ready_bytes{queue="q1",vhost="/"} 30`,
			`rabbitmq_detailed_queue_messages_unacked_bytes{queue="q1",vhost="/"} 10`,
			`rabbitmq_detailed_queue_messages_ram{queue="q1",vhost="/"} 0`, `rabbitmq_detailed_queue_messages_ram_bytes{queue="q1",vhost="/"} 0`,
			`rabbitmq_detailed_queue_messages_persistent{queue="q1",vhost="/"} 4`, `rabbitmq_detailed_queue_messages_persistent_bytes{queue="q1",vhost="/"} 40`,
		}},
		{"/metrics/detailed?family=queue_metrics&queue=1$", "rabbitmq_detailed_queue_consumer_", []string{
			`rabbitmq_detailed_queue_consumer_capacity{queue="q1",vhost="/"} 0.5`, `rabbitmq_detailed_queue_consumer_utilisation{queue="q1",vhost="/"} 0.5`,
		}},
		{"/metrics/detailed?family=queue_metrics&queue=1$", "rabbitmq_detailed_queue_process_", []string{`rabbitmq_detailed_queue_process_memory_bytes{queue="q1",vhost="/"} 1024`}},
		{"/metrics/detailed?family=queue_metrics", "rabbitmq_detailed_queue_head_", []string{`rabbitmq_detailed_queue_head_message_timestamp{queue="q1",vhost="/"} 1.7e+09`}},
		{"/metrics/detailed?family=queue_metrics&queue=2$", "warren_", []string{`warren_queue_paused{queue="q2",vhost="v"} 0`,
			`warren_queue_messages_deduplicated_total{queue="q2",vhost="v"} 0`, `warren_queue_deduplication_ids{queue="q2",vhost="v"} 0`,
			`warren_queue_oldest_message_age_seconds{queue="q2",vhost="v"} 0`}},
		{"/metrics/detailed?family=queue_delivery_metrics&queue=1", "rabbitmq_detailed_queue_messages_acked_total", []string{
			`rabbitmq_detailed_queue_messages_acked_total{queue="q1",vhost="/"} 9`,
		}},
	})
}

func TestDetailedConnectionAndChannelMetrics(t *testing.T) {
	expectSeries(t, []seriesCase{
		{"/metrics/detailed?family=connection_coarse_metrics", "rabbitmq_detailed_connection_", []string{
			`rabbitmq_detailed_connection_incoming_bytes_total{vhost="/"} 12`, `rabbitmq_detailed_connection_outgoing_bytes_total{vhost="/"} 0`,
		}},
		{"/metrics/detailed?family=connection_metrics&vhost=/", "rabbitmq_detailed_connection_", []string{
			`rabbitmq_detailed_connection_incoming_packets_total{channel="c"} 3`, `rabbitmq_detailed_connection_outgoing_packets_total{channel="c"} 4`,
			`rabbitmq_detailed_connection_channels{channel="c"} 1`,
		}},
		{"/metrics/detailed?family=channel_metrics", "rabbitmq_detailed_", []string{
			`rabbitmq_detailed_channel_consumers{channel="c\" (1)"} 2`, `rabbitmq_detailed_channel_messages_unacked{channel="c\" (1)"} 5`,
			`rabbitmq_detailed_channel_messages_unconfirmed{channel="c\" (1)"} 6`, `rabbitmq_detailed_channel_messages_uncommitted{channel="c\" (1)"} 0`,
			`rabbitmq_detailed_channel_acks_uncommitted{channel="c\" (1)"} 0`, `rabbitmq_detailed_consumer_prefetch{channel="c\" (1)"} 7`,
			`rabbitmq_detailed_channel_prefetch{channel="c\" (1)"} 0`,
		}},
		{"/metrics/detailed?family=channel_exchange_metrics", "rabbitmq_detailed_channel_messages_published", []string{
			`rabbitmq_detailed_channel_messages_published_total{channel="c\" (1)",vhost="/"} 8`,
		}},
		{"/metrics/detailed?family=channel_queue_metrics", "rabbitmq_detailed_channel_messages_acked", []string{
			`rabbitmq_detailed_channel_messages_acked_total{channel="c\" (1)",vhost="/"} 9`,
		}},
		{"/metrics/detailed?family=channel_queue_metrics&vhost=v", "rabbitmq_detailed_", nil},
		{"/metrics/detailed?family=channel_queue_exchange_metrics&vhost=/", "rabbitmq_detailed_", []string{
			`rabbitmq_detailed_queue_messages_published_total{queue="q1",queue_vhost="/"} 13`,
		}},
		{"/metrics/detailed?family=queue_exchange_metrics&vhost=/", "rabbitmq_detailed_", []string{
			`rabbitmq_detailed_queue_exchange_messages_published_total{queue="q1",queue_vhost="/"} 13`,
		}},
	})
}

func TestDetailedNodeAndClusterMetrics(t *testing.T) {
	expectSeries(t, []seriesCase{
		{"/metrics/detailed", "rabbitmq_detailed_", nil},
		{"/metrics/detailed", "rabbitmq_identity_info", []string{
			`rabbitmq_identity_info{rabbitmq_cluster="c",rabbitmq_cluster_permanent_id="id",rabbitmq_endpoint="detailed",rabbitmq_node="n1"} 1`,
		}},
		{"/metrics", "rabbitmq_auth_", []string{
			`rabbitmq_auth_attempts_failed_total{protocol="amqp091"} 1`, `rabbitmq_auth_attempts_succeeded_total{protocol="amqp091"} 1`,
			`rabbitmq_auth_attempts_total{protocol="amqp091"} 2`,
		}},
		{"/metrics/detailed?family=auth_attempt_detailed_metrics", "rabbitmq_detailed_auth_attempts_detailed_total", []string{
			`rabbitmq_detailed_auth_attempts_detailed_total{protocol="amqp091",remote_address="10.0.0.1",username="u"} 2`,
		}},
		{"/metrics/detailed?family=stream_consumer_metrics", "rabbitmq_detailed_", nil}, // these queues are not streams
		{"/metrics/detailed?family=exchange_bindings&vhost=/", `rabbitmq_cluster_exchange_bindings{exchange="x"`, []string{
			`rabbitmq_cluster_exchange_bindings{exchange="x",type="topic",vhost="/"} 1`,
		}},
		{"/metrics/detailed?family=vhost_status", "rabbitmq_cluster_", []string{`rabbitmq_cluster_vhost_status{vhost="/"} 1`}},
	})
}

func TestOldestMessageAgeMetric(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := newServer(t)
		if _, body := get(s, "/metrics/per-object", ""); !strings.Contains(body, `warren_queue_oldest_message_age_seconds{queue="q1",vhost="/"} 3600`) {
			t.Errorf("a message is an hour old: %s", body)
		}
	})
}

func TestInvalidQueueFilterIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := newServer(t)
		for path, want := range map[string]string{
			"/metrics/detailed?family=queue_metrics&queue=(":         "invalid 'queue' regex",
			"/metrics/detailed?family=queue_metrics&queue=a&queue=b": "only one 'queue' query parameter is allowed",
		} {
			if code, body := get(s, path, ""); code != http.StatusBadRequest || !strings.Contains(body, want) {
				t.Errorf("%s: %d %s", path, code, body)
			}
		}
	})
}

func TestStreamConsumerLagMetric(t *testing.T) {
	_, cfg := newServer(t)
	cfg.Queues = func(context.Context) []Queue {
		return []Queue{{VHost: "/", Name: "s", Type: stats.Stream, Consumers: 2, Unread: 7}, {VHost: "/", Name: "t", Type: stats.Stream, Consumers: 1}, {VHost: "/", Name: "unread", Type: stats.Stream}}
	}
	s := mustNew(t, cfg)
	want := []string{`rabbitmq_detailed_stream_consumer_max_offset_lag{queue="s",vhost="/"} 7`, `rabbitmq_detailed_stream_consumer_max_offset_lag{queue="t",vhost="/"} 0`}
	if _, body := get(s, "/metrics/detailed?family=stream_consumer_metrics", "text/plain"); !slices.Equal(series(body, "rabbitmq_detailed_"), want) {
		t.Error(body)
	}
}

// Both text formats must escape arbitrary queue names.
func TestNamesOfQueuesAreEscaped(t *testing.T) {
	_, cfg := newServer(t)
	cfg.Queues = func(context.Context) []Queue {
		return []Queue{{VHost: "/", Name: "a\"b\\c\nd\xff", Type: stats.Quorum, Ready: 1_500_000, Events: stats.Tally{stats.Ack: 9}}}
	}
	s := mustNew(t, cfg)
	const labels = `{queue="a\"b\\c\nd` + "\uFFFD" + `",vhost="/"} `
	for accept, want := range map[string][]string{
		"text/plain": {"# TYPE rabbitmq_queue_messages_acked_total counter", "rabbitmq_queue_messages_ready" + labels + "1.5e+06", "rabbitmq_queue_messages_acked_total" + labels + "9"},
		openMetrics: {
			"# TYPE rabbitmq_queue_messages_acked counter", "rabbitmq_queue_messages_ready" + labels + "1.5e+06", "rabbitmq_queue_messages_acked_total" + labels + "9.0",
			`rabbitmq_connections_opened_total 0.0`, "# EOF",
		},
	} {
		code, body := get(s, "/metrics/per-object", accept)
		lines := strings.Split(strings.TrimSpace(body), "\n")
		for _, line := range want {
			if code != http.StatusOK || !slices.Contains(lines, line) {
				t.Errorf("%s: %d, without %s", accept, code, line)
			}
		}
		if accept == openMetrics && lines[len(lines)-1] != "# EOF" {
			t.Errorf("%s: the end marker is missing", accept)
		}
	}
	if _, body := get(s, "/metrics/per-object?name[]=rabbitmq_queues&name[]=rabbitmq_queue_info", "text/plain"); strings.Count(body, "# TYPE") != 2 {
		t.Errorf("two families were asked for: %s", body)
	}
}

func TestMemoryBreakdownAddsUpToTheTotal(t *testing.T) {
	s, _ := newServer(t)
	_, body := get(s, "/metrics/memory-breakdown", "text/plain")
	if list := series(body, "rabbitmq_memory_"); len(list) != 4 || strings.Contains(body, "_bytes -") {
		t.Error(body)
	}
}

// Warren's own metric names must pass the Prometheus linter. Names taken from RabbitMQ are exempt.
func TestMetricNamesPassTheLinter(t *testing.T) {
	s, _ := newServer(t)
	problems, err := testutil.GatherAndLint(gatherer(s.aggregated))
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range problems {
		if p.Metric == "rabbitmq_unreachable_cluster_peers_count" {
			continue
		}
		t.Errorf("%s: %s", p.Metric, p.Text)
	}
}

func TestProbes(t *testing.T) {
	s, cfg := newServer(t)
	for _, path := range []string{"/healthz/live", "/healthz/ready", "/healthz/startup"} {
		if code, body := get(s, path, ""); code != 200 || body != "ok\n" {
			t.Errorf("%s: %d %q", path, code, body)
		}
	}
	ill := func(text string) func() error { return func() error { return errors.New(text) } }
	cfg.Health = Health{Live: ill("stalled"), Ready: ill("in maintenance"), Started: ill("starting")}
	s = mustNew(t, cfg)
	for path, want := range map[string]string{"/healthz/live": "stalled\n", "/healthz/ready": "in maintenance\n", "/healthz/startup": "starting\n"} {
		if code, body := get(s, path, ""); code != 503 || body != want {
			t.Errorf("%s: %d %q, want 503 %q", path, code, body, want)
		}
	}
}

func TestAuthenticationAppliesToMetricsButNotToHealthProbes(t *testing.T) {
	_, cfg := newServer(t)
	cfg.Guard = func(http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) })
	}
	s := mustNew(t, cfg)
	for path, want := range map[string]int{
		"/metrics": 401, "/metrics/per-object": 401, "/metrics/detailed": 401, "/metrics/memory-breakdown": 401, "/healthz/live": 200, "/healthz/ready": 200, "/healthz/startup": 200,
	} {
		if code, _ := get(s, path, ""); code != want {
			t.Errorf("%s: %d, want %d", path, code, want)
		}
	}
}

func TestACanceledScrapeIsLoggedOnce(t *testing.T) {
	var log strings.Builder
	synctest.Test(t, func(t *testing.T) {
		_, cfg := newServer(t)
		cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
		ctx, cancel := context.WithCancel(t.Context())
		abandoned := make(chan struct{})
		cfg.Replication = func(*Families) {
			cancel()
			<-abandoned
		}
		mustNew(t, cfg).ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodGet, "/metrics", nil))
		close(abandoned)
	})
	if n := strings.Count(log.String(), "metrics scrape failed"); n != 1 {
		t.Errorf("the failure was logged %d times", n)
	}
}

func TestPerObjectScrapesWaitForMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, cfg := newServer(t)
		cfg.Memory = budget.New(64 << 20)
		s, other := mustNew(t, cfg), cfg.Memory.Account(budget.Queries, "")
		other.TryAcquire(128 << 20)
		for path, want := range map[string]int{"/metrics": http.StatusOK, "/metrics/per-object": http.StatusServiceUnavailable} {
			if code, _ := get(s, path, ""); code != want {
				t.Errorf("%s without memory: status %d, want %d", path, code, want)
			}
		}
		time.AfterFunc(time.Second, other.Close)
		if code, _ := get(s, "/metrics/per-object", ""); code != http.StatusOK || cfg.Memory.Status().Uses[budget.Queries].Bytes != 0 {
			t.Errorf("after a wait: status %d, and %+v", code, cfg.Memory.Status().Uses[budget.Queries])
		}
	})
}
