//go:build system

package ctl

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/live"
	"github.com/warrenmq/warren/test/mqttclient"
	testports "github.com/warrenmq/warren/test/ports"
	"github.com/warrenmq/warren/test/stompclient"
)

// The expected formats are those of RabbitMQ 4.2.5.
func TestSTOMPAndMQTTClientsAreVisible(t *testing.T) {
	t.Parallel()
	addresses, err := testports.Addresses(3)
	must(t, err)
	started := live.Start(t, node.Config{
		Protocols: node.Protocols{STOMP: node.Listeners{Listen: addresses[0]}, MQTT: node.Listeners{Listen: addresses[1]}}, Metrics: addresses[2],
	}, "n1")[0]
	n, deadline := realNode{started.Dir, started.AMQP}, time.Now().Add(live.Patience)

	stomp, err := stompclient.Dial(addresses[0], live.Patience, "login:guest", "passcode:guest", "heart-beat:90000,0")
	must(t, err)
	defer stomp.Close()
	must(t, stomp.Conn.SetDeadline(deadline))
	must(t, stomp.Send("SUBSCRIBE", nil, "id:1", "destination:/queue/q", "receipt:1"))
	_, err = stomp.Expect("RECEIPT")
	must(t, err)

	expect := func(c *mqttclient.Client, want string) {
		t.Helper()
		if p, err := c.Next(); err != nil || p.String() != want {
			t.Fatalf("got %v, %v; want %s", p, err, want)
		}
	}
	subscriber := func(v packet.Version, connect packet.Connect, qos packet.Options, suback string) *mqttclient.Client {
		t.Helper()
		conn, err := net.Dial("tcp", addresses[1])
		must(t, err)
		t.Cleanup(func() { conn.Close() })
		must(t, conn.SetDeadline(deadline))
		c := mqttclient.New(conn, v)
		_, err = c.Connect(connect)
		must(t, err)
		must(t, c.Send(mqttclient.Subscribe(connect.ClientID, qos)))
		expect(c, suback)
		return c
	}
	lamp := subscriber(packet.V311, packet.Connect{ClientID: "lamp", CleanStart: true, KeepAlive: 120}, 0, "SUBACK #1 0x00")
	connect := mqttclient.Persistent("meter")
	connect.Properties = connect.Properties.AppendUser("k", "v")
	meter := subscriber(packet.V5, connect, 1, "SUBACK #1 0x01")
	must(t, meter.Send(mqttclient.Publish(1, "lamp", "on", 1)))
	expect(meter, "PUBACK #1")
	expect(lamp, "PUBLISH lamp=on q0")

	check := func(source, text string, patterns ...string) {
		t.Helper()
		for _, pattern := range patterns {
			if !regexp.MustCompile(`(?m)^` + pattern + `$`).MatchString(text) {
				t.Errorf("%s: no line matches %s in:\n%s", source, pattern, text)
			}
		}
	}
	for command, patterns := range map[string][]string{
		"list_stomp_connections": {"session_id\tconn_name", `"session-[\w-]+"\t127\S+ -> ` + addresses[0]},
		"list_stomp_connections version auth_login auth_mechanism implicit_connect protocol channels ssl_hash client_properties": {
			`"1.2"\tguest\tstomp_headers\tfalse\t\{'STOMP', 0\}\t1\tundefined\t\[\{"product","STOMP client"\}\]`},
		"list_mqtt_connections": {"client_id\tconn_name", `lamp\t127\S+ -> ` + addresses[1]},
		"list_mqtt_connections -V": {
			`<n1\S+\t\{'MQTT', \{3,1,1\}\}\t.*\t/\tguest\tlamp\t.*\t\[\]\trunning\tnone\t.*\ttrue\tundefined\t\tamq.topic\t10\t0\t0`,
			`<n1\S+\t\{'MQTT', \{5, 0\}\}\t.*\tmeter\t.*\t\[\{<<"k">>, v\}\]\t.*\tfalse\tundefined\t.*`},
		"list_mqtt_connections protocol client_id --formatter json": {`,?\{"protocol":\["MQTT",\[3,1,1\]\],"client_id":"lamp"\}`},
		"list_web_mqtt_connections":                                 {`\A\z`},
		"list_connections protocol channels channel_max frame_max timeout": {
			"STOMP 1.2\t1\t1\t0\t90", "MQTT 3-1-1\t0\t0\t0\t120", "MQTT 5-0\t0\t0\t0\t0"},
		"list_channels number consumer_count":    {`\Anumber\tconsumer_count\n1\t1\n\z`},
		"list_consumers queue_name consumer_tag": {"q\tT_1", "mqtt-subscription-meterqos1\tmqtt"},
	} {
		check(command, n.do(t, strings.Fields(command)...), patterns...)
	}

	// Counters are updated only after the response is written, so poll until each expected line appears.
	await := func(url string, wanted ...string) {
		t.Helper()
		for _, want := range wanted {
			for body, pause := "", time.Duration(0); !strings.Contains(body, want); pause = 50 * time.Millisecond {
				time.Sleep(pause)
				if time.Now().After(deadline) {
					t.Fatalf("%s lacks %s:\n%s", url, want, body)
				}
				response, err := http.Get(url)
				must(t, err)
				b, err := io.ReadAll(response.Body)
				response.Body.Close()
				must(t, err)
				body = string(b)
			}
		}
	}
	api, metrics := "http://guest:guest@"+started.HTTP+"/api/", "http://"+addresses[2]+"/metrics"
	await(api+"overview", `"connections":3`, `"channels":1`, `"consumers":2`)
	await(api+"consumers", `"channel_details":{"name":"","number":0,"user":"guest"`)
	await(api+"connections?page=1&name=lamp&columns=client_properties", `"items":[{"client_properties":{"client_id":"lamp"}}]`)
	await(metrics,
		`warren_protocol_connections{protocol="stomp"} 1`, `warren_protocol_connections{protocol="mqtt310"} 0`,
		`rabbitmq_global_messages_received_total{protocol="mqtt50"} 1`, `rabbitmq_global_messages_confirmed_total{protocol="mqtt50"} 1`,
		`rabbitmq_global_messages_delivered_total{protocol="mqtt311",queue_type="rabbit_mqtt_qos0_queue"} 1`,
		`rabbitmq_global_consumers{protocol="mqtt311"} 1`, `rabbitmq_global_consumers{protocol="stomp"} 1`,
		`rabbitmq_auth_attempts_succeeded_total{protocol="mqtt"} 2`, `rabbitmq_auth_attempts_succeeded_total{protocol="stomp"} 1`)

	// An MQTT consumer's channel_pid is the pid of its connection.
	_, pid, _ := strings.Cut(n.do(t, "-s", "list_consumers", "consumer_tag", "channel_pid"), "mqtt\t")
	n.do(t, "close_connection", strings.Fields(pid)[0], "why")
	expect(meter, "DISCONNECT 0x98")
	n.do(t, "close_all_connections", "enough")
	if f, err := stomp.Expect("ERROR"); err != nil || !strings.Contains(string(f.Body), "enough") {
		t.Errorf("the STOMP client got %v, %v", f, err)
	}
	if p, err := lamp.Next(); err == nil {
		t.Errorf("the MQTT 3.1.1 client got %v, want a closed connection", p)
	}
	await(metrics, `warren_protocol_connections{protocol="mqtt311"} 0`, `rabbitmq_global_consumers{protocol="mqtt311"} 0`, "rabbitmq_consumers 0")
}

func TestAMQP10ClientsAreVisibleThroughAnotherNode(t *testing.T) {
	t.Parallel()
	nodes := live.Start(t, node.Config{}, "n1", "n2")
	other, deadline := realNode{nodes[1].Dir, nodes[1].AMQP}, time.Now().Add(live.Patience)
	await := func(pattern string, read func() string) {
		t.Helper()
		for text := read(); !regexp.MustCompile(pattern).MatchString(text); text = read() {
			if time.Now().After(deadline) {
				t.Fatalf("nothing matches %s in:\n%s", pattern, text)
			}
			time.Sleep(50 * time.Millisecond)
		}
	}
	await(`Cluster level: ([3-9]|\d\d)`, func() string { return realNode{nodes[0].Dir, nodes[0].AMQP}.do(t, "status") })

	conn, err := net.Dial("tcp", nodes[0].AMQP)
	must(t, err)
	c := amqp10test.New(t, conn).Connect()
	stream := wire10.Map{{Key: "arguments", Value: wire10.Map{{Key: "x-queue-type", Value: "stream"}}}}
	if status, body := c.AttachManagement(0, 1).Do("PUT", "/queues/s", stream); status != "201" || !regexp.MustCompile(`\{replicas [^}]*\[n[12]`).MatchString(fmt.Sprint(body)) {
		t.Fatalf("declare: %s %v", status, body)
	}
	c.AttachSender(2, "/queues/s")
	c.Publish(2, amqp10test.Data("m"))
	amqp10test.Expect[*wire10.Disposition](c)
	offset := wire10.Symbol("rabbitmq:stream-offset-spec")
	c.AttachReceiver(3, &wire10.Source{Address: wire10.Some("/queues/s"), Filter: wire10.Map{{Key: offset, Value: wire10.Described{Descriptor: offset, Value: "first"}}}})
	c.Credit(3, 0, 5)
	amqp10test.Expect[*wire10.Transfer](c)

	for command, want := range map[string]string{
		"list_connections protocol container_id channels":  `AMQP 1-0\ttest\t0`,
		"list_amqp10_connections container_id node":        `test\tn1`,
		"list_amqp10_connections -V":                       `<n1\S+\t127\S+ -> \S+\ttest\tn1\t/\tguest\trunning\tAMQP 1-0\tPLAIN\t.*`,
		"list_amqp10_sessions":                             `127\S+ -> \S+\t0\t2\t2\t1`,
		"list_amqp10_links link_name direction address":    `sender-2\tincoming\t/queues/s`,
		"list_amqp10_links queue_name credit filter":       `s\t4\t.*rabbitmq:stream-offset-spec.*first.*`,
		"list_amqp10_links address snd_settle_mode handle": `/management\tsettled\t1`,
		"list_consumers queue_name consumer_tag":           `s\treceiver-3`,
		"list_channels":                                    `\A\z`,
	} {
		if got := other.onAllNodes(t, append([]string{"-s"}, strings.Fields(command)...)...); !regexp.MustCompile(`(?m)^` + want + `$`).MatchString(got) {
			t.Errorf("%s: no line matches %s in:\n%s", command, want, got)
		}
	}
	for path, want := range map[string]string{
		"exchanges/%2F/amq.default": `"publish_in":1\b`,
		"queues/%2F/s":              `"deliver":1\b`,
		"overview":                  `"publish":1\b`,
	} {
		await(want, func() string {
			response, err := http.Get("http://guest:guest@" + nodes[1].HTTP + "/api/" + path)
			must(t, err)
			defer response.Body.Close()
			body, err := io.ReadAll(response.Body)
			must(t, err)
			return string(body)
		})
	}
}
