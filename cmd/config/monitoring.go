package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/warrenmq/warren/cmd/conf"
)

// monitoring returns the settings of the metrics and health probe endpoints.
func (s *Settings) monitoring() []Setting {
	c := &s.Node
	return slices.Concat([]Setting{
		{Keys: "prometheus.tcp.port prometheus.tcp.ip prometheus.tcp.listener prometheus.ssl.port prometheus.ssl.ip prometheus.ssl.certfile",
			Flag: "metrics", Default: ":15692",
			Value: addressOrNone(&c.Metrics), Read: plainMetrics,
			Meaning: "HTTP address for Prometheus metrics (/metrics) and health probes (/healthz/live, " +
				"/healthz/ready, /healthz/startup). Use none to disable the listener. " +
				"A configuration file that sets only the prometheus.ssl keys also disables it."},
		{Keys: "prometheus.ssl.port prometheus.ssl.ip prometheus.ssl.certfile", Flag: "metrics-tls",
			Default: "none", Value: addressOrNone(&c.MetricsTLS), Read: portAndIP("15691"),
			Meaning: "HTTPS address for Prometheus metrics and health probes, such as :15691."},
	}, overHTTPS("metrics-tls", "metrics HTTPS listener", &c.MetricsFiles, "prometheus.ssl"), []Setting{
		{Keys: "prometheus.path", Flag: "metrics-path", Default: "/metrics", Value: parsed(&c.MetricsPath, "path", metricsPath),
			Meaning: "URL path of the Prometheus metrics. It does not affect the paths of the health probes."},
		{Keys: "prometheus.return_per_object_metrics", Flag: "metrics-per-object", Default: "false", Value: boolean(&c.MetricsPerObject),
			Meaning: "Serve per-object metrics at /metrics, the same as at /metrics/per-object. The response grows with the number of queues."},
		{Keys: "prometheus.authentication.enabled", Flag: "metrics-login", Default: "false", Value: boolean(&c.MetricsForUsers),
			Meaning: "Require a user with the monitoring or administrator tag to read metrics. Health probes never require a login."},
		{Flag: "traces", Value: text(&c.Traces),
			Meaning: "Address of an OpenTelemetry collector (OTLP over gRPC), such as http://host:4317. " +
				"The node sends spans for messages whose traceparent header requests tracing (default: no tracing)."},
		{Flag: "traces-headers", Secret: true, Value: text(&c.TracesHeaders),
			Meaning: "Headers for the OpenTelemetry collector, such as an API key. The format is that of OTEL_EXPORTER_OTLP_HEADERS: name=value,name=value."},
	})
}

// metricsPath validates the metrics path, which must differ from the paths of the health probes.
func metricsPath(s string) (string, error) {
	if !plainPath.MatchString(s) || strings.HasPrefix(s+"/", "/healthz/") {
		return "", fmt.Errorf("%q is not a valid metrics path; use a path such as /metrics that is not under /healthz", s)
	}
	return s, nil
}

var plainPath = regexp.MustCompile(`^(/[\w.~-]*[\w~-])+$`)

// plainMetrics returns the metrics endpoint's non-TLS address. As in RabbitMQ, there is none if only a TLS listener is configured.
func plainMetrics(found []conf.Setting) string {
	tcp := withPrefix("prometheus.tcp", found)
	for _, s := range tcp {
		if last(s.Key) == "listener" {
			return s.Value
		}
	}
	if len(tcp) == 0 {
		return "none"
	}
	return portAndIP("15692")(tcp)
}
