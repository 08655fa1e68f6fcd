//go:build system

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
	"github.com/warrenmq/warren/test/live"
	testports "github.com/warrenmq/warren/test/ports"
	"github.com/warrenmq/warren/test/rawstream"
)

// streamProbe polls commands and HTTP routes until their output has matched each of some regular expressions.
type streamProbe struct {
	t        *testing.T
	operator realNode
	deadline time.Time
}

func (p streamProbe) await(source string, read func() string, patterns ...string) {
	p.t.Helper()
	for _, pattern := range patterns {
		for text := read(); !regexp.MustCompile(`(?m)` + pattern).MatchString(text); text = read() {
			if time.Now().After(p.deadline) {
				p.t.Fatalf("%s: nothing matches %s in:\n%s", source, pattern, text)
			}
			time.Sleep(50 * time.Millisecond)
		}
	}
}

func (p streamProbe) lists(command string, patterns ...string) {
	p.t.Helper()
	p.await(command, func() string { return p.operator.do(p.t, strings.Fields(command+" --formatter table")...) }, patterns...)
}

func (p streamProbe) serves(method, address string, patterns ...string) {
	p.t.Helper()
	p.await(address, func() string {
		request, err := http.NewRequestWithContext(p.t.Context(), method, address, nil)
		must(p.t, err)
		request.SetBasicAuth("guest", "guest")
		response, err := http.DefaultClient.Do(request)
		must(p.t, err)
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		must(p.t, err)
		return response.Status + " " + string(body)
	}, patterns...)
}

// firstOffsetOf returns the x-stream-offset header of the first message that a named AMQP 0-9-1 consumer receives.
func firstOffsetOf(t *testing.T, address, stream, name string) any {
	t.Helper()
	conn, err := amqp.Dial("amqp://guest:guest@" + address)
	must(t, err)
	defer conn.Close()
	ch, err := conn.Channel()
	must(t, err)
	must(t, ch.Qos(1, 0, false))
	deliveries, err := ch.Consume(stream, "t", false, false, false, false, amqp.Table{"x-stream-consumer-name": name})
	must(t, err)
	d := <-deliveries
	must(t, conn.Close())
	return d.Headers["x-stream-offset"]
}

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
	p := streamProbe{t, operator, time.Now().Add(live.Patience)}
	api, metrics := cluster.Nodes[2].ManagementURL()+"/api/", "http://"+addresses[0]+"/metrics"
	p.serves("GET", metrics, `^warren_stream_named_consumers 0`)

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

	p.lists("list_stream_connections", `^node\tconn_name$`, `^node2\t`+a.Name()+`$`, `^node1\t`+b.Name()+`$`)
	p.lists("list_stream_connections subscriptions connection_state user", `^1\trunning\tguest$`)
	p.lists("list_stream_publishers", `^0\ts-0\tapp\t5\t5\t0$`)
	// The active consumer has no credit, so only the stream's leader knows its lag.
	p.lists("list_stream_consumers", `^1\ts-0\t0\t0\t5\t0\ttrue\tsingle_active\t.*"name","workers"`, `^2\ts-0\t0\t0\t0\t0\tfalse\twaiting\t`)
	p.lists("list_stream_consumer_groups", `^s-0\tworkers\t-1\t2$`)
	p.lists("list_stream_group_consumers --stream s-0 --reference workers", `^1\t`+a.Name()+`\tactive \(connected\)\n2\t.*\twaiting \(connected\)$`)
	p.lists("activate_stream_consumer --stream s-0 --reference workers", `^OK$`)
	p.lists("list_stream_tracking s-0", `^offset\tbilling\t1\nwriter\tapp\t1152921504606846980$`)
	p.lists("stream_status --tracking s-0", `^offset\tbilling\t1\nsequence\tapp\t1152921504606846980$`)
	p.lists("stream_status s-0", `^Node Name\t.*\trole\tnode\tepoch\toffset\tcommitted_offset\tfirst_offset\treaders\tsegments\tlocal_bytes\tremote_bytes$`,
		`\tleader\t.*\twriter\tnode\d\t\d+\t4\t4\t0\t\d\t0\t[1-9]\d*\t0$`, `\tfollower\t.*\treplica\tnode\d\t\d+\t4\t4\t0\t\d\t0\t[1-9]\d*\t0$`)
	p.lists("list_queues name message_bytes_local message_bytes_remote", `^s-0\t[1-9]\d*\t0$`)
	p.lists("list_stream_offsets s-0", `^billing\t1\t3$`)
	p.lists("list_consumers consumer_tag activity_status", `^stream.subid-1\tsingle_active$`, `^stream.subid-2\twaiting$`)

	p.serves("GET", api+"queues/%2F/s-0", `"first_offset":0,"committed_offset":4,"segments":0,"readers":\{"node1":1,"node2":1\}`,
		`"stream_consumer_name":"workers"`)
	p.serves("GET", api+"warren/stuck", `"findings":\[\].*"unacknowledged":\[\],"unconsumed":\[\],"undelivered":\[\]`)
	p.serves("GET", metrics, `^warren_stream_messages 5`)
	p.serves("GET", metrics, `^rabbitmq_stream_consumer_max_offset_lag 5`, `^warren_stream_named_consumers 1`, `^warren_stream_named_consumer_max_lag 3`,
		`^rabbitmq_global_messages_confirmed_total\{protocol="stream"\} 5`, `^rabbitmq_global_publishers\{protocol="stream"\} 1`)
	p.serves("GET", metrics+"/detailed?family=stream_consumer_metrics", `^warren_stream_named_consumer_lag\{consumer="billing",queue="s-0",vhost="/"\} 3`,
		`^rabbitmq_detailed_stream_consumer_max_offset_lag\{queue="s-0",vhost="/"\} 5`)

	operator.do(t, "reset_offset", "--stream", "s-0", "--reference", "billing")
	p.lists("list_stream_offsets s-0", `^billing\t0\t4$`)
	operator.do(t, "reset_offset", "--stream", "s-0", "--reference", "billing", "--offset=-1")
	if offset := firstOffsetOf(t, first.AMQPAddr, "s-0", "billing"); offset != int64(0) {
		t.Errorf("after a reset to -1, the consumer starts at offset %v", offset)
	}
	operator.do(t, "delete_stream_offset", "--stream", "s-0", "--reference", "billing")
	p.lists("list_stream_offsets s-0", `\A\z`)

	p.serves("DELETE", api+"stream/connections/%2F/"+url.PathEscape(a.Name()), `^204`)
	a.AwaitEnd()
	p.lists("list_stream_group_consumers --stream s-0 --reference workers", `^2\t.*\tactive \(connected\)$`)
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
