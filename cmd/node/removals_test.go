package node_test

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/internal/broker/removal"
	"github.com/warrenmq/warren/test/live"
)

// recordingNode is a node with one AMQP channel.
type recordingNode struct {
	live.Node
	t       *testing.T
	record  *removal.Record
	channel *amqp.Channel
}

func startRecordingNode(t *testing.T) *recordingNode {
	n := &recordingNode{t: t}
	var cfg node.Config
	cfg.World.Ready = func(started *node.Node) { n.record = started.RemovalRecord() }
	n.Node = live.Start(t, cfg, "n1")[0]
	conn, err := amqp.Dial("amqp://guest:guest@" + n.AMQP)
	n.check(err)
	t.Cleanup(func() { conn.Close() })
	n.channel, err = conn.Channel()
	n.check(err)
	n.check(n.channel.Confirm(false))
	return n
}

func (n *recordingNode) check(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *recordingNode) request(method, path, body string) {
	n.t.Helper()
	r, err := http.NewRequestWithContext(n.t.Context(), method, "http://guest:guest@"+n.HTTP+"/api/"+path, strings.NewReader(body))
	n.check(err)
	response, err := http.DefaultClient.Do(r)
	n.check(err)
	response.Body.Close()
	if response.StatusCode >= http.StatusMultipleChoices {
		n.t.Fatalf("%s %s: %s", method, path, response.Status)
	}
}

func (n *recordingNode) publish(exchange, key string, mandatory bool, m amqp.Publishing) {
	n.t.Helper()
	confirm, err := n.channel.PublishWithDeferredConfirm(exchange, key, mandatory, false, m)
	n.check(err)
	confirm.Wait()
}

// fill declares a queue and publishes a message that has the queue's name as its ID.
func (n *recordingNode) fill(name string, durable bool, arguments amqp.Table) {
	n.t.Helper()
	_, err := n.channel.QueueDeclare(name, durable, false, false, false, arguments)
	n.check(err)
	n.publish("", name, false, amqp.Publishing{MessageId: name, Body: []byte("body")})
}

func (n *recordingNode) reject(name string, requeue bool) {
	n.t.Helper()
	d, _, err := n.channel.Get(name, false)
	n.check(err)
	n.check(d.Reject(requeue))
}

// causes returns one line for each entry of a message.
func (n *recordingNode) causes(vhost, id string) (lines []string) {
	n.t.Helper()
	result, err := n.record.Search(n.t.Context(), removal.Query{VHost: vhost, MessageID: id}, 10, nil)
	n.check(err)
	for _, e := range result.Entries {
		lines = append(lines, strings.Join(strings.Fields(fmt.Sprintln(e.Queue, e.UnroutedBy, e.Action, e.Reason, e.DeadLetterExchange, e.Outcome)), " "))
	}
	return lines
}

// await polls until each message has exactly one entry, the wanted one.
func (n *recordingNode) await(vhost string, want map[string]string) {
	n.t.Helper()
	deadline := time.Now().Add(live.Patience)
	for _, id := range slices.Sorted(maps.Keys(want)) {
		for got := n.causes(vhost, id); !slices.Equal(got, []string{want[id]}); got = n.causes(vhost, id) {
			if time.Now().After(deadline) {
				n.t.Errorf("message %s has the entries %q, want %q", id, got, want[id])
				break
			}
			time.Sleep(20 * time.Millisecond)
		}
	}
}

func TestRecordExplainsEveryRemoval(t *testing.T) {
	t.Parallel()
	n, want := startRecordingNode(t), make(map[string]string)
	n.check(n.channel.ExchangeDeclare("dlx", "fanout", true, false, false, false, nil))
	n.fill("parked", true, nil)
	n.check(n.channel.QueueBind("parked", "", "dlx", false, nil))
	for prefix, durable := range map[string]bool{"replicated-": true, "transient-": false} {
		stage := func(name string, arguments amqp.Table, cause string) string {
			name = prefix + name
			n.fill(name, durable, arguments)
			want[name] = name + " " + cause
			return name
		}
		stage("ttl", amqp.Table{"x-message-ttl": 1}, "discarded expired")
		stage("dlx", amqp.Table{"x-message-ttl": 1, "x-dead-letter-exchange": "dlx"}, "dead_lettered expired dlx")
		stage("no-target", amqp.Table{"x-message-ttl": 1, "x-dead-letter-exchange": "missing"}, "dead_lettered expired missing no_target")
		stage("cycle", amqp.Table{"x-message-ttl": 1, "x-dead-letter-exchange": ""}, "dead_lettered expired cycle")
		stage("refuse", amqp.Table{"x-max-length": 0, "x-overflow": "reject-publish"}, "not_stored refused")
		stage("refuse-dlx", amqp.Table{"x-max-length": 0, "x-overflow": "reject-publish-dlx", "x-dead-letter-exchange": "dlx"}, "dead_lettered maxlen dlx")
		n.publish("", stage("maxlen", amqp.Table{"x-max-length": 1}, "discarded maxlen"), false, amqp.Publishing{})
		n.reject(stage("reject", nil, "discarded rejected"), false)
		name := stage("duplicate", amqp.Table{"x-message-deduplication": true}, "not_stored duplicate")
		n.publish("", name, false, amqp.Publishing{MessageId: name})
		n.request("DELETE", "queues/%2F/"+stage("purge", nil, "discarded purged")+"/contents", "")
		n.request("DELETE", "queues/%2F/"+stage("gone", nil, "discarded queue_deleted"), "")
		n.request("POST", "warren/queues/%2F/"+stage("delete", nil, "discarded operator")+"/messages/delete", `{"filter":{}}`)
		n.request("POST", "warren/queues/%2F/"+stage("move", nil, "moved moved")+"/messages/move", `{"filter":{},"to":{"queue":"parked"}}`)
	}

	n.fill("limit", true, amqp.Table{"x-queue-type": "quorum", "x-delivery-limit": 0})
	n.reject("limit", true)
	want["limit"] = "limit discarded delivery_limit"

	n.fill("stream", true, amqp.Table{"x-queue-type": "stream", "x-max-length-bytes": 1000, "x-stream-max-segment-size-bytes": 1000})
	for range 4 {
		n.publish("", "stream", false, amqp.Publishing{Body: make([]byte, 1000)})
	}
	want["stream"] = "stream discarded retention"

	n.publish("amq.direct", "none", false, amqp.Publishing{MessageId: "dropped"})
	n.publish("amq.direct", "none", true, amqp.Publishing{MessageId: "returned"})
	want["dropped"], want["returned"] = "amq.direct not_routed unroutable", "amq.direct not_routed returned"

	n.check(n.channel.ExchangeDeclare("later", "x-delayed-message", true, false, false, false, amqp.Table{"x-delayed-type": "direct"}))
	n.publish("later", "none", false, amqp.Publishing{MessageId: "delayed", Headers: amqp.Table{"x-delay": 1}})
	want["delayed"] = "later not_routed unroutable_after_delay"

	n.fill("amqp10", true, amqp.Table{"x-message-ttl": 1})
	conn, err := amqp10.Dial(t.Context(), "amqp://guest:guest@"+n.AMQP, nil)
	n.check(err)
	defer conn.Close()
	session, err := conn.NewSession(t.Context(), nil)
	n.check(err)
	sender, err := session.NewSender(t.Context(), "/queues/amqp10", nil)
	n.check(err)
	n.check(sender.Send(t.Context(), &amqp10.Message{Properties: &amqp10.MessageProperties{MessageID: uint64(17)}, Data: [][]byte{nil}}, nil))
	want["17"] = "amqp10 discarded expired"

	n.fill("acknowledged", true, nil)
	_, _, err = n.channel.Get("acknowledged", true)
	n.check(err)

	n.await("/", want)
	if got := n.causes("/", "acknowledged"); got != nil {
		t.Errorf("an acknowledged message has the entries %q", got)
	}

	n.request("PUT", "vhosts/tenant", "")
	n.request("POST", "exchanges/tenant/amq.direct/publish", `{"routing_key":"k","payload":"","payload_encoding":"string","properties":{"message_id":"old"}}`)
	n.await("tenant", map[string]string{"old": "amq.direct not_routed returned"})
	n.request("DELETE", "vhosts/tenant", "")
	n.request("PUT", "vhosts/tenant", "")
	if got := n.causes("tenant", "old"); got != nil {
		t.Errorf("a new virtual host has the entries %q of a deleted one", got)
	}
}
