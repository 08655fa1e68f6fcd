package config

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/cmd/conf"
	"github.com/warrenmq/warren/internal/xslices"
)

// monitoring returns the settings of the metrics and health probe endpoints.
func (s *Settings) monitoring() []Setting {
	c := &s.Node
	return slices.Concat([]Setting{
		{Keys: "prometheus.tcp.port prometheus.tcp.ip prometheus.tcp.listener prometheus.ssl.port prometheus.ssl.ip prometheus.ssl.certfile",
			Flag: "metrics", Default: ":15692",
			Value: addresses(&c.Metrics, ""), Read: plainMetrics,
			Meaning: "Comma-separated HTTP addresses for Prometheus metrics (/metrics) and health probes (/healthz/live, " +
				"/healthz/ready, /healthz/startup). Use none to disable the listener. " +
				"A configuration file that sets only the prometheus.ssl keys also disables it."},
		{Keys: "prometheus.ssl.port prometheus.ssl.ip prometheus.ssl.certfile", Flag: "metrics-tls",
			Default: "none", Value: addresses(&c.MetricsTLS, ""), Read: portAndIP("15691"),
			Meaning: "Comma-separated HTTPS addresses for Prometheus metrics and health probes, such as :15691."},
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
		{Flag: "traces-ca", Value: text(&c.TracesCA),
			Meaning: "PEM file with the CA certificates that verify the OpenTelemetry collector (default: the system's CA certificates)."},
		expiryWarning(&c.Certificates.ExpiryWarning),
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
	if len(tcp) == 0 {
		return "none"
	}
	if i := slices.IndexFunc(tcp, func(s conf.Setting) bool { return last(s.Key) == "listener" }); i >= 0 {
		return tcp[i].Value
	}
	return portAndIP("15692")(tcp)
}

// samplesMax limits how many statistics samples the retention settings may keep per object.
const samplesMax = 1000

// ages maps RabbitMQ's names of retention periods to seconds.
var ages = map[string]string{"minute": "60", "hour": "3600", "day": "86400"}

// spans combines lines of the form "<prefix>.<retention period> = <sampling interval>" into one value.
func spans(found []conf.Setting) string {
	list := xslices.Map(found, func(s conf.Setting) string { return cmp.Or(ages[last(s.Key)], last(s.Key)) + ":" + s.Value })
	return strings.Join(list, ",")
}

// retention parses a list such as "60:5,3600:60". Each pair is a retention period and a sampling interval, both in seconds.
func retention(to *stats.Retention) *value[stats.Retention] {
	return &value[stats.Retention]{to: to, kind: "list", parse: func(text string) (keep stats.Retention, err error) {
		for _, item := range split(text) {
			age, step, _ := strings.Cut(item, ":")
			a, errAge := strconv.ParseUint(age, 10, 31)
			s, errStep := strconv.ParseUint(step, 10, 31)
			if errAge != nil || errStep != nil || a == 0 || s == 0 {
				return nil, fmt.Errorf("%q is not a valid retention policy; give the retention period and the sampling interval as positive numbers of seconds", item)
			}
			keep = append(keep, stats.Span{Age: int64(a), Step: int64(s)})
		}
		slices.SortFunc(keep, func(a, b stats.Span) int { return cmp.Compare(a.Age, b.Age) })
		if n := keep.Rows(); n > samplesMax {
			return nil, fmt.Errorf("%s would keep %d samples per object, and the maximum is %d; use a longer interval or a shorter period", text, n, samplesMax)
		}
		return keep, nil
	}}
}

func (s *Settings) events() []Setting {
	e := &s.Node.Events
	mode := func(to *message.Mode) *value[message.Mode] {
		return oneOf(to, choice[message.Mode]{"", message.Off}, choice[message.Mode]{"true", message.Overwrite}, choice[message.Mode]{"false", message.Keep})
	}
	const overwrite = "With true, it replaces the publisher's values, and with false it keeps them. Without this setting, the interceptor is off."
	return keyed(
		Setting{Keys: "event_exchange.vhost", Value: text(&e.VHost),
			Meaning: "Virtual host of the exchange amq.rabbitmq.event (default: default_vhost). It is created when the plugin starts. Use the same value on all nodes."},
		Setting{Keys: "event_exchange.protocol", Default: "amqp_0_9_1", Value: oneOf(&e.AMQP10, choice[bool]{"amqp_0_9_1", false}, choice[bool]{"amqp_1_0", true}),
			Meaning: "Format of events. With amqp_0_9_1 their fields are headers, and with amqp_1_0 they are message annotations."},
		Setting{Keys: "message_interceptors.incoming.set_header_timestamp.overwrite", Flag: "set-header-timestamp-overwrite", Value: mode(&e.Interceptors.Timestamp),
			Meaning: "Turns on the interceptor that sets the timestamp property and the header timestamp_in_ms of each published message. " + overwrite},
		Setting{Keys: "message_interceptors.incoming.set_header_routing_node.overwrite",
			Flag: "set-header-routing-node-overwrite", Value: mode(&e.Interceptors.RoutingNode),
			Meaning: "Turns on the interceptor that sets the header x-routed-by of each published message to the node's name. " + overwrite},
		Setting{Keys: "message_interceptors.outgoing.timestamp.enabled", Flag: "set-header-sent-time", Default: "false", Value: boolean(&e.Interceptors.SentTime),
			Meaning: "Set the header x-opt-rabbitmq-sent-time of each delivery to the time in milliseconds."},
	)
}
