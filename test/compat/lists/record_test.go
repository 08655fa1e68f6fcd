// Package lists compares Warren with lists that are recorded from RabbitMQ: each tool's commands, the feature flags, the metric names, and
// the commands that succeed without writing to standard error. To record them again, run make lists-record.
package lists

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/httpcall"
	"github.com/warrenmq/warren/test/internal/wait"
	"github.com/warrenmq/warren/test/ports"
	"github.com/warrenmq/warren/test/rawstream"
)

var record = flag.String("record", "", "record the lists from the RabbitMQ that conda-forge has installed in this directory")

var tools = []string{"rabbitmqctl", "rabbitmq-diagnostics", "rabbitmq-plugins", "rabbitmq-queues", "rabbitmq-streams", "rabbitmq-upgrade"}

// recordedPlugins are the plugins that add commands, feature flags or metrics, and that start without another server.
var recordedPlugins = strings.Fields(`rabbitmq_amqp1_0 rabbitmq_auth_backend_cache rabbitmq_auth_backend_http rabbitmq_auth_backend_ldap
	rabbitmq_auth_backend_oauth2 rabbitmq_consistent_hash_exchange rabbitmq_event_exchange rabbitmq_federation rabbitmq_federation_management
	rabbitmq_federation_prometheus rabbitmq_jms_topic_exchange rabbitmq_management rabbitmq_mqtt rabbitmq_prometheus rabbitmq_random_exchange
	rabbitmq_recent_history_exchange rabbitmq_shovel rabbitmq_shovel_management rabbitmq_shovel_prometheus rabbitmq_stomp rabbitmq_stream
	rabbitmq_stream_management rabbitmq_web_mqtt rabbitmq_web_stomp`)

// broker is a node of RabbitMQ or Warren.
type broker struct {
	amqp, http, stream, metrics string
	run                         func(tool string, args ...string) (stdout, stderr string, ok bool)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// output returns the standard output of a command that must succeed.
func (b *broker) output(t *testing.T, tool string, args ...string) string {
	t.Helper()
	stdout, stderr, ok := b.run(tool, args...)
	if !ok {
		t.Fatalf("%s %q: %s", tool, args, stderr)
	}
	return stdout
}

// featureFlags returns the names of all flags.
func (b *broker) featureFlags(t *testing.T) []string {
	return strings.Fields(b.output(t, "rabbitmqctl", "-s", "list_feature_flags", "name"))
}

// createObjects creates one object of each kind that has metrics, and uses it. The objects last until the test ends.
func (b *broker) createObjects(t *testing.T) {
	conn, err := amqp.Dial("amqp://guest:guest@" + b.amqp)
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	ch, err := conn.Channel()
	must(t, err)
	must(t, ch.Confirm(false))
	must(t, ch.Qos(1, 0, false))
	for _, kind := range []string{"classic", "quorum", "stream"} {
		_, err := ch.QueueDeclare(kind, true, false, false, false, amqp.Table{"x-queue-type": kind})
		must(t, err)
		for range 3 {
			confirm, err := ch.PublishWithDeferredConfirm("", kind, false, false, amqp.Publishing{Body: []byte("m"), Timestamp: time.Now()})
			must(t, err)
			confirm.Wait()
		}
		deliveries, err := ch.Consume(kind, "", false, false, false, false, map[string]amqp.Table{"stream": {"x-stream-offset": "first"}}[kind])
		must(t, err)
		must(t, (<-deliveries).Ack(false))
	}
	reader := rawstream.Dial(t, b.stream, "reader")
	reader.Subscribe(1, "stream", 1, "name", "reader")
	b.output(t, "rabbitmqctl", "set_parameter", "shovel", "s", `{"src-uri":"amqp://","src-queue":"from","dest-uri":"amqp://","dest-queue":"to"}`)
	b.output(t, "rabbitmqctl", "add_vhost", "up")
	b.output(t, "rabbitmqctl", "set_parameter", "federation-upstream", "u", `{"uri":"amqp:///up"}`)
	b.output(t, "rabbitmqctl", "set_policy", "f", "^amq.fanout$", `{"federation-upstream":"u"}`)
}

// metricPages has the query of each Prometheus endpoint. /metrics/detailed serves only the families that a request names.
var metricPages = map[string]string{
	"/metrics": "", "/metrics/per-object": "", "/metrics/memory-breakdown": "",
	"/metrics/detailed": "?family=" + strings.Join(strings.Fields(`connection_churn_metrics node_coarse_metrics node_metrics
		node_persister_metrics ra_metrics auth_attempt_metrics auth_attempt_detailed_metrics queue_coarse_metrics queue_consumer_count
		queue_metrics queue_delivery_metrics connection_coarse_metrics connection_metrics channel_metrics channel_process_metrics
		channel_exchange_metrics channel_queue_metrics channel_queue_exchange_metrics queue_exchange_metrics exchange_metrics
		stream_consumer_metrics vhost_status exchange_bindings exchange_names`), "&family="),
}

var (
	typeLine    = regexp.MustCompile(`(?m)^# TYPE (\S+) `)
	commandLine = regexp.MustCompile(`(?m)^   (\w+)  `)
)

// matches returns the first group of each match, after a prefix.
func matches(prefix string, pattern *regexp.Regexp, text string) (list []string) {
	for _, m := range pattern.FindAllStringSubmatch(text, -1) {
		list = append(list, prefix+" "+m[1])
	}
	return list
}

// metricNames returns "path name" for each metric.
func (b *broker) metricNames(t *testing.T) (list []string) {
	for path, query := range metricPages {
		page, err := httpcall.Get(t.Context(), "http://"+b.metrics+path+query)
		must(t, err)
		list = append(list, matches(path, typeLine, page)...)
	}
	return list
}

// quietCommands runs the commands in testdata/warnings.txt, and returns those that succeed with an empty standard error.
func (b *broker) quietCommands(t *testing.T) (list []string) {
	for _, line := range readLines(t, "warnings.txt") {
		words := strings.Fields(line)
		if i := slices.Index(words, "''"); i >= 0 {
			words[i] = ""
		}
		if _, stderr, ok := b.run(words[0], words[1:]...); ok && stderr == "" {
			list = append(list, line)
		} else {
			t.Logf("%s: %s", line, stderr)
		}
	}
	return list
}

// readLines returns the lines of a file in testdata, without comments and empty lines.
func readLines(t *testing.T, name string) []string {
	text, err := os.ReadFile(filepath.Join("testdata", name))
	must(t, err)
	return slices.DeleteFunc(strings.Split(string(text), "\n"), func(line string) bool { return line == "" || line[0] == '#' })
}

func startRabbitMQ(t *testing.T) *broker {
	metrics, err := ports.Address()
	must(t, err)
	host, port, _ := strings.Cut(metrics, ":")
	set, err := cluster.RunRabbitMQWith(t.Context(), cluster.RabbitMQOptions{
		Size: 1, Prefix: *record, Plugins: recordedPlugins,
		Config: fmt.Sprintf("prometheus.tcp.ip = %s\nprometheus.tcp.port = %s\ncollect_statistics_interval = 500\n", host, port),
	})
	must(t, err)
	set.CloseAfter(t)
	n := set.Nodes[0]
	return &broker{n.AMQP, n.HTTP, n.Stream, metrics, func(tool string, args ...string) (string, string, bool) {
		var stdout, stderr strings.Builder
		cmd := exec.CommandContext(t.Context(), filepath.Join(*record, "lib/rabbitmq/sbin", tool), args...)
		cmd.Env, cmd.Stdout, cmd.Stderr = append(n.Environment(), "LC_ALL=C.UTF-8"), &stdout, &stderr
		err := cmd.Run()
		return stdout.String(), stderr.String(), err == nil
	}}
}

func TestRecord(t *testing.T) {
	if *record == "" {
		return
	}
	b := startRabbitMQ(t)
	version := strings.TrimSpace(b.output(t, "rabbitmqctl", "version"))
	save := func(name string, list []string) {
		slices.Sort(list)
		text := fmt.Sprintf("# Recorded from RabbitMQ %s by make lists-record.\n%s\n", version, strings.Join(slices.Compact(list), "\n"))
		must(t, os.WriteFile(filepath.Join("testdata", "rabbitmq-"+name+".txt"), []byte(text), 0o644))
	}
	b.createObjects(t)
	var commands []string
	for _, tool := range tools {
		commands = append(commands, matches(tool, commandLine, b.output(t, tool, "help", "--list-commands"))...)
	}
	save("commands", commands)
	save("feature-flags", b.featureFlags(t))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	must(t, wait.Poll(ctx, time.Second, func() error { // RabbitMQ collects the statistics of channels periodically
		if !slices.Contains(b.metricNames(t), "/metrics/per-object rabbitmq_channel_messages_acked_total") {
			return fmt.Errorf("RabbitMQ has no statistics of the channel")
		}
		return nil
	}))
	save("metrics", b.metricNames(t))
	save("quiet", b.quietCommands(t))
}
