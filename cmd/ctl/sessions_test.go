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
	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/live"
)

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
		if got := other.do(t, append([]string{"-s"}, strings.Fields(command)...)...); !regexp.MustCompile(`(?m)^` + want + `$`).MatchString(got) {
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
