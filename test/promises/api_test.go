//go:build system

package promises

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/rawstream"
)

// The test runs one released node and one current node, with the same objects and clients. It compares their API documentation, HTTP
// responses, metrics and command output. Every name found on the released node must also exist on the current node.
func TestReleasedRoutesFieldsAndMetricsExist(t *testing.T) {
	// All releases are compared with the same current node, whose names are collected only as long as some are missing.
	t.Parallel()
	now, got := startSample(t, currentBuild(t), fixtureLevel), make(map[string]names)
	runReleases(t, releases, func(t *testing.T, released, _ build) {
		old := startSample(t, released, released.level)
		compare := func(kind string, collect func(*testing.T, sample) names, samples []string, level4Samples ...string) {
			t.Run(kind, func(t *testing.T) {
				samples = slices.Concat(samples, released.since(level.Fourth, level4Samples...), released.since(level.Fifth, level5Samples[kind]...),
					released.since(level.Sixth, level6Samples[kind]...))
				var want names
				eventually(t, func() error { // retry, because some fields appear only after the node has sampled its statistics
					want = collect(t, old)
					return want.lacks(samples)
				})
				t.Logf("%d released names", len(want))
				if got[kind] == nil {
					got[kind] = make(names)
				}
				eventually(t, func() error {
					if want.missing(got[kind]) != nil {
						maps.Copy(got[kind], collect(t, now))
					}
					if want.missing(got[kind]) != nil { // ignore names that the release reported only briefly, such as a warning about a slow disk
						again := collect(t, old)
						maps.DeleteFunc(want, func(name string, _ bool) bool { return !again[name] })
					}
					return errors.Join(want.lacks(samples), want.missing(got[kind]))
				})
			})
		}
		compare("OpenAPI", func(t *testing.T, s sample) names { return s.openAPI(t).names() },
			[]string{"DELETE /api/queues/{}/{} ?if-empty", "PUT /api/queues/{}/{} request .durable", "GET /api/queues 200 [].messages_ready"},
			"GET /api/queues/{}/{} 200 .ledger.stored", "PUT /api/warren/streams/{}/{}/offsets/{} request .offset")
		doc := old.openAPI(t)
		compare("HTTP responses", func(t *testing.T, s sample) names { return s.responses(t, doc) },
			[]string{"GET /api/overview: 200", "GET /api/queues/{vhost}/{queue}: .consumer_details[].prefetch_count", "GET /healthz/ready: 200"},
			"GET /api/queues/{vhost}/{queue}: .ledger.acknowledged", "GET /api/stream/publishers: [].reference", "GET /api/stream/consumers: [].offset_lag",
			"GET /api/warren/streams/{vhost}/{queue}/offsets: [].lag", "GET /api/warren/mqtt/retained/{vhost}/{topic}: .payload")
		families := metricFamilies(t, released)
		compare("metrics", func(t *testing.T, s sample) names { return s.metrics(t, families) },
			[]string{"/metrics: rabbitmq_connections", "/metrics/per-object: rabbitmq_queue_messages{queue}", "/metrics/detailed: rabbitmq_cluster_vhost_status"},
			"/metrics/per-object: warren_queue_messages_discarded_total{reason}", "/metrics/per-object: warren_queue_dead_letter_outcomes_total{outcome}",
			"/metrics/per-object: warren_stream_named_consumer_lag{consumer}", "/metrics: rabbitmq_global_stream_error_access_refused_total")
		reports := reportCommands(t, released)
		compare("command output", func(t *testing.T, s sample) names { return s.commandOutput(t, reports) },
			[]string{"list_queues: [].name", "list_queues with all columns: [].messages_ready", "cluster_status: .running_nodes"},
			"list_stream_offsets: [].lag", "list_stream_publishers with all columns: [].reference", "list_stream_group_consumers: [].state",
			"list_retained_messages: [].topic")
	})
}

var level5Samples = map[string][]string{
	"OpenAPI":        {"PUT /api/standby request .max_lag_seconds", "GET /api/warren/nodes/{}/removal 200 .state"},
	"HTTP responses": {"GET /api/standby: .recovery_point", "GET /api/queues: [].message_bytes_remote"},
	"metrics":        {"/metrics: warren_standby_state{state}"},
	"command output": {"standby_status: .lag_seconds"},
}

var level6Samples = map[string][]string{
	"OpenAPI":        {"PUT /api/warren/queues/{}/{}/move request .replicas", "GET /api/warren/moves 200 [].copied_bytes"},
	"HTTP responses": {"GET /api/queues: [].move.to_group", "GET /api/queues: [].fair_key", "GET /api/queues: [].max_unacked"},
	"metrics":        {"/metrics: warren_queues_moving"},
	"command output": {"list_queues with all columns: [].pinned"},
}

const sampleFixture fixture = "sample"

// sample is a running node with objects, connections and consumers of every kind.
type sample struct {
	build
	node             *cluster.Node
	connection       string // the name of one AMQP connection
	streamConnection string // the name of one stream protocol connection, from level 4
}

// startSample starts a node with the features of a cluster level. The node and its clients run until t ends.
func startSample(t *testing.T, b build, clusterLevel uint64) sample {
	o := featureCluster(t, 1, 1, clusterLevel)
	o.Args = append(o.Args, "--track-auth-attempt-source=true")
	w := newCluster(t, b, o)
	check(t, w.Serve(within(t, testPatience)))
	s := sample{build: b, node: w.Nodes[0]}
	c := sampleFixture.write(t, s.node)
	check(t, c.Qos(2, 0, false))
	for queue, args := range map[string]amqp.Table{"quorum": nil, "stream": {"x-stream-offset": "first"}} {
		deliveries, err := c.Consume(sampleFixture.name(queue), queue, false, false, false, false, args)
		check(t, err)
		<-deliveries
	}
	eventually(t, func() error {
		if object(call(t, s.node, "GET", "/queues/%2F/sample-quorum", ""))["message_stats"] == nil {
			return fmt.Errorf("the node reports no message statistics")
		}
		return nil
	})
	s.connection = object(list(call(t, s.node, "GET", "/connections", ""))[0])["name"].(string)
	if clusterLevel >= level.Third {
		sampleFixture.features(t, s.node, clusterLevel).write(b)
	}
	if clusterLevel >= level.Fourth {
		features{t: t, node: s.node, vhost: "/"}.writeMQTTSession("sample")
		stream, streams := sampleFixture.name("stream"), rawstream.Dial(t, s.node.Stream, "sample")
		streams.DeclarePublisher(stream, "sample")
		streams.Publish(1)
		streams.StoreOffset(stream, "sample", 1)
		streams.Subscribe(0, stream, 1, "single-active-consumer", "true", "name", "sample")
		streams.AcceptActivation()
		s.streamConnection = streams.Name()
	}
	if clusterLevel >= level.Fifth {
		follow(t, startSite(within(t, testPatience), t, b, 1).Nodes, w.Nodes, noMaxLag)
	}
	return s
}

func (s sample) openAPI(t *testing.T) openAPI {
	return object(call(t, s.node, "GET", "/warren/openapi.json", ""))
}

// responses calls every GET route in doc. It returns the status codes and field names of the successful responses.
func (s sample) responses(t *testing.T, doc openAPI) names {
	found := make(names)
	node := object(list(call(t, s.node, "GET", "/nodes", ""))[0])["name"].(string)
	connection := url.PathEscape(s.connection)
	fill := strings.NewReplacer( // the first match wins
		"/api/stream/connections/{vhost}/{name}", "/api/stream/connections/%2F/"+url.PathEscape(cmp.Or(s.streamConnection, "none")),
		"/stream/publishers/{vhost}/{queue}", "/stream/publishers/%2F/sample-stream", "/stream/{vhost}/{queue}", "/stream/%2F/sample-stream",
		"/streams/{vhost}/{queue}", "/streams/%2F/sample-stream", "{topic}", "sample%2Fold",
		"/api/connections/{name}", "/api/connections/"+connection, "/api/channels/{name}", "/api/channels/"+connection+"%20(1)",
		"/policies/{vhost}/{name}", "/policies/%2F/sample-policy", "/operator-policies/{vhost}/{name}", "/operator-policies/%2F/sample-operator",
		"/global-parameters/{name}", "/global-parameters/sample-global", "{component}/{vhost}/{name}", "federation-upstream-set/%2F/sample-parameter",
		"permissions/{vhost}/{user}", "permissions/sample-vhost/sample-user", "{source}/e/{destination}", "sample-topic/e/sample-direct",
		"{vhost}", "%2F", "{queue}", "sample-quorum", "{exchange}", "sample-delayed", "{user}", "sample-user", "{node}", node,
		"{source}", "sample-fanout", "{destination}", "sample-routed", "{props}", "~", "{component}", "federation-upstream-set",
	)
	for path, methods := range object(doc["paths"]) {
		get := object(methods)["get"]
		if get == nil || strings.Contains(encode(t, get), "text/event-stream") {
			continue
		}
		code, body := request(t, s.node.HTTP, "GET", pathParameter.ReplaceAllString(fill.Replace(path), "1"), "")
		if code != 200 {
			continue
		}
		found["GET "+path+": 200"] = true
		var value any
		if !strings.HasSuffix(path, "/openapi.json") && json.Unmarshal(body, &value) == nil {
			found.addFields("GET "+path+": ", value)
		}
	}
	// Ignore a queue's idle_since field, whose presence depends on timing. The comparison of the OpenAPI documents covers that field.
	maps.DeleteFunc(found, func(name string, _ bool) bool { return strings.HasSuffix(name, ".idle_since") })
	for _, path := range []string{"/healthz/live", "/healthz/ready", "/healthz/startup"} {
		code, _ := request(t, s.node.Metrics, "GET", path, "")
		found[fmt.Sprintf("GET %s: %d", path, code)] = true
	}
	return found
}

// readOnlyCommand matches the read-only commands that exit on their own.
var readOnlyCommand = regexp.MustCompile(`^(list_|check_|is_)|(status|version|versions|_stats)$|` +
	`^(alarms|certificates|cipher_suites|environment|listeners|log_location|memory_breakdown|ping|peek|export_definitions|hash_password)$`)

// reportArguments holds the required arguments of read-only commands.
var reportArguments = map[string]string{
	"quorum_status": "sample-quorum", "stream_status": "sample-stream", "list_messages": "sample-classic", "peek": "sample-classic 1",
	"list_user_permissions": "sample-user", "list_user_topic_permissions": "sample-user", "list_topic_permissions": "-p sample-vhost",
	"list_user_limits": "--global", "list_vhost_limits": "--global", "list_policies_that_match": "sample-limited",
	"list_stream_offsets": "sample-stream", "list_stream_tracking": "sample-stream", "list_scheduled": "scheduled -p sample-features",
	"list_stream_group_consumers": "--stream sample-stream --reference sample",
	"check_protocol_listener":     "amqp", "export_definitions": "-", "hash_password": "secret",
}

// reportCommands returns the command line of each read-only command in a release, keyed by a label.
func reportCommands(t *testing.T, b build) map[string][]string {
	reports := make(map[string][]string)
	for _, command := range b.subcommands(t, "warrenctl") {
		if !readOnlyCommand.MatchString(command) {
			continue
		}
		reports[command] = strings.Fields(command + " " + reportArguments[command])
		if strings.HasPrefix(command, "list_") {
			if columns, _ := b.complete(t, "warrenctl "+strings.Join(reports[command], " "), ""); len(columns) > 0 {
				reports[command+" with all columns"] = slices.Concat(reports[command], columns)
			}
		}
	}
	return reports
}

// commandOutput runs the commands. For each successful command, it returns the name and the fields of the JSON output.
func (s sample) commandOutput(t *testing.T, reports map[string][]string) names {
	found := make(names)
	for label, args := range reports {
		out := s.run(t, "warrenctl", []string{"WARREN_DATA=" + s.node.Dir}, slices.Concat(args, []string{"--formatter", "json"})...)
		if out.code != 0 {
			continue
		}
		found[label+": exit code 0"] = true
		var value any
		if json.Unmarshal([]byte(out.stdout), &value) == nil {
			found.addFields(label+": ", value)
		}
	}
	return found
}
