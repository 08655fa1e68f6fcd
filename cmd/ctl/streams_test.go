package ctl

import (
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/cmd/node/nodetest"
	testports "github.com/warrenmq/warren/test/ports"
	"github.com/warrenmq/warren/test/rawstream"
)

// The stream's leader, its clients and the operator use different nodes.
func TestStreamClientsAreVisibleThroughAnyNode(t *testing.T) {
	t.Parallel()
	addresses, err := testports.Addresses(1)
	must(t, err)
	cluster := nodetest.Start(t, nodetest.WithNodes(3), nodetest.WithStreamProtocol(), nodetest.WithConfig(func(c *node.Config) {
		if c.Name == "node1" {
			c.Metrics = addresses[0]
		}
	}))
	first, operator := cluster.Nodes[0], realNode{dir: cluster.Nodes[2].DataDir}
	deadline := time.Now().Add(2 * time.Minute)
	await := func(source string, read func() string, patterns ...string) {
		t.Helper()
		for _, pattern := range patterns {
			for text := read(); !regexp.MustCompile(`(?m)` + pattern).MatchString(text); text = read() {
				if time.Now().After(deadline) {
					t.Fatalf("%s: nothing matches %s in:\n%s", source, pattern, text)
				}
				time.Sleep(50 * time.Millisecond)
			}
		}
	}
	lists := func(command string, patterns ...string) {
		t.Helper()
		await(command, func() string { return operator.do(t, strings.Fields(command+" --formatter table")...) }, patterns...)
	}
	serves := func(method, address string, patterns ...string) {
		t.Helper()
		await(address, func() string {
			request, err := http.NewRequestWithContext(t.Context(), method, address, nil)
			must(t, err)
			request.SetBasicAuth("guest", "guest")
			response, err := http.DefaultClient.Do(request)
			must(t, err)
			defer response.Body.Close()
			body, err := io.ReadAll(response.Body)
			must(t, err)
			return response.Status + " " + string(body)
		}, patterns...)
	}
	api, metrics := cluster.Nodes[2].ManagementURL()+"/api/", "http://"+addresses[0]+"/metrics"
	serves("GET", metrics, `^warren_stream_named_consumers 0`)

	operator.do(t, "add_super_stream", "s", "--partitions", "1")
	operator.do(t, "transfer_leadership", "s-0", "node1")
	a, b := rawstream.Dial(t, cluster.Nodes[1].StreamAddr, "a"), rawstream.Dial(t, first.StreamAddr, "b")
	a.Subscribe(1, "s-0", 0, "single-active-consumer", "true", "name", "workers")
	a.AcceptActivation()
	b.Subscribe(2, "s-0", 0, "single-active-consumer", "true", "name", "workers")
	b.DeclarePublisher("s-0", "app")
	for i := range uint64(5) {
		b.Publish(1<<60 + i)
	}
	b.StoreOffset("s-0", "billing", 1)

	lists("list_stream_connections", `^node\tconn_name$`, `^node2\t`+a.Name()+`$`, `^node1\t`+b.Name()+`$`)
	lists("list_stream_connections subscriptions connection_state user", `^1\trunning\tguest$`)
	lists("list_stream_publishers", `^0\ts-0\tapp\t5\t5\t0$`)
	// The active consumer has no credit, so only the stream's leader knows its lag.
	lists("list_stream_consumers", `^1\ts-0\t0\t0\t5\t0\ttrue\tsingle_active\t.*"name","workers"`, `^2\ts-0\t0\t0\t0\t0\tfalse\twaiting\t`)
	lists("list_stream_consumer_groups", `^s-0\tworkers\t-1\t2$`)
	lists("list_stream_group_consumers --stream s-0 --reference workers", `^1\t`+a.Name()+`\tactive \(connected\)\n2\t.*\twaiting \(connected\)$`)
	lists("activate_stream_consumer --stream s-0 --reference workers", `^OK$`)
	lists("list_stream_tracking s-0", `^offset\tbilling\t1\nwriter\tapp\t1152921504606846980$`)
	lists("stream_status --tracking s-0", `^offset\tbilling\t1\nsequence\tapp\t1152921504606846980$`)
	lists("list_stream_offsets s-0", `^billing\t1\t3$`)
	lists("list_consumers consumer_tag activity_status", `^stream.subid-1\tsingle_active$`, `^stream.subid-2\twaiting$`)

	serves("GET", api+"queues/%2F/s-0", `"first_offset":0,"committed_offset":4,"segments":0,"readers":\{"node1":1,"node2":1\}`, `"stream_consumer_name":"workers"`)
	serves("GET", api+"warren/stuck", `"findings":\[\].*"unacknowledged":\[\],"unconsumed":\[\],"undelivered":\[\]`)
	serves("GET", metrics, `^warren_stream_messages 5`)
	serves("GET", metrics, `^rabbitmq_stream_consumer_max_offset_lag 5`, `^warren_stream_named_consumers 1`, `^warren_stream_named_consumer_max_lag 3`,
		`^rabbitmq_global_messages_confirmed_total\{protocol="stream"\} 5`, `^rabbitmq_global_publishers\{protocol="stream"\} 1`)
	serves("GET", metrics+"/detailed?family=stream_consumer_metrics", `^warren_stream_named_consumer_lag\{consumer="billing",queue="s-0",vhost="/"\} 3`,
		`^rabbitmq_detailed_stream_consumer_max_offset_lag\{queue="s-0",vhost="/"\} 5`)

	operator.do(t, "reset_offset", "--stream", "s-0", "--reference", "billing")
	lists("list_stream_offsets s-0", `^billing\t0\t4$`)
	operator.do(t, "reset_offset", "--stream", "s-0", "--reference", "billing", "--offset=-1")
	conn, err := amqp.Dial("amqp://guest:guest@" + first.AMQPAddr)
	must(t, err)
	defer conn.Close()
	ch, err := conn.Channel()
	must(t, err)
	must(t, ch.Qos(1, 0, false))
	deliveries, err := ch.Consume("s-0", "t", false, false, false, false, amqp.Table{"x-stream-consumer-name": "billing"})
	must(t, err)
	if d := <-deliveries; d.Headers["x-stream-offset"] != int64(0) {
		t.Errorf("after a reset to -1, the consumer starts at offset %v", d.Headers["x-stream-offset"])
	}
	must(t, conn.Close())
	operator.do(t, "delete_stream_offset", "--stream", "s-0", "--reference", "billing")
	lists("list_stream_offsets s-0", `\A\z`)

	serves("DELETE", api+"stream/connections/%2F/"+url.PathEscape(a.Name()), `^204`)
	a.AwaitEnd()
	lists("list_stream_group_consumers --stream s-0 --reference workers", `^2\t.*\tactive \(connected\)$`)
}

func TestISODurations(t *testing.T) {
	for text, want := range map[string]int64{
		"PT10M30S": 630, "P5DT8H": 460_800, "P1Y1M": 395 * 86400, "P": 0, "PT0S": 0, "7D": 0, "-P1D": 0, "P1H": 0, "P99999999999999999999D": 0,
	} {
		if got, ok := isoSeconds(text); got != want || ok != (want > 0) {
			t.Errorf("isoSeconds(%q) = %d, %v; want %d", text, got, ok, want)
		}
	}
}
