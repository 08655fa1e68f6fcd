//go:build system

package promises

import (
	"bytes"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/cluster"
)

// fixture is a set of durable objects, one of every kind. Its string value is the prefix of the object names.
type fixture string

func (f fixture) name(suffix string) string { return string(f) + "-" + suffix }

// definitions lists HTTP API requests. "@" is a placeholder for the fixture's prefix.
var definitions = []string{
	`PUT /vhosts/@-vhost {"description":"a vhost","tags":"x,y","default_queue_type":"quorum"}`,
	`PUT /vhost-limits/@-vhost/max-queues {"value":50}`,
	`PUT /queues/@-vhost/inner {"durable":true}`,
	`PUT /users/@-user {"password":"secret","tags":"monitoring"}`,
	`PUT /user-limits/@-user/max-connections {"value":7}`,
	`PUT /permissions/@-vhost/@-user {"configure":"^c","write":"^w","read":"^inner$"}`,
	`PUT /topic-permissions/@-vhost/@-user {"exchange":"amq.topic","write":"^a","read":"^b"}`,
	`PUT /policies/%2F/@-policy {"pattern":"^@-limited$","apply-to":"queues","priority":3,"definition":{"max-length":3}}`,
	`PUT /operator-policies/%2F/@-operator {"pattern":"^@-limited$","apply-to":"queues","definition":{"message-ttl":86400000}}`,
	`PUT /global-parameters/@-global {"value":{"list":[1,"two"]}}`,
	`PUT /parameters/federation-upstream-set/%2F/@-parameter {"value":[{"upstream":"none"}]}`,
	`PUT /cluster-name {"name":"@-cluster"}`,

	`PUT /queues/%2F/@-classic {"durable":true,"arguments":{"x-queue-type":"classic","x-single-active-consumer":false}}`,
	`PUT /queues/%2F/@-quorum {"durable":true,"arguments":{"x-queue-type":"quorum","x-delivery-limit":9}}`,
	`PUT /queues/%2F/@-priority {"durable":true,"arguments":{"x-queue-type":"classic","x-max-priority":5}}`,
	`PUT /queues/%2F/@-stream {"durable":true,"arguments":{"x-queue-type":"stream","x-max-age":"7D"}}`,
	`PUT /queues/%2F/@-limited {"durable":true}`,
	`PUT /queues/%2F/@-rejecting {"durable":true,"arguments":{"x-dead-letter-exchange":"","x-dead-letter-routing-key":"@-dead"}}`,
	`PUT /queues/%2F/@-dead {"durable":true}`,
	`PUT /queues/%2F/@-large {"durable":true}`,
	`PUT /queues/%2F/@-routed {"durable":true}`,
	`PUT /queues/%2F/@-due {"durable":true}`,
	`PUT /queues/%2F/@-purged {"durable":true}`,
	`PUT /queues/%2F/@-deleted {"durable":true}`,

	`PUT /exchanges/%2F/@-fanout {"type":"fanout","durable":true,"internal":true}`,
	`PUT /exchanges/%2F/@-direct {"type":"direct","durable":true,"arguments":{"alternate-exchange":"@-fanout"}}`,
	`PUT /exchanges/%2F/@-topic {"type":"topic","durable":true}`,
	`PUT /exchanges/%2F/@-headers {"type":"headers","durable":true}`,
	`PUT /exchanges/%2F/@-hash {"type":"x-consistent-hash","durable":true}`,
	`PUT /exchanges/%2F/@-history {"type":"x-recent-history","durable":true,"arguments":{"x-recent-history-length":2}}`,
	`PUT /exchanges/%2F/@-delayed {"type":"x-delayed-message","durable":true,"arguments":{"x-delayed-type":"direct"}}`,
	`POST /bindings/%2F/e/@-fanout/q/@-routed {}`,
	`POST /bindings/%2F/e/@-topic/e/@-direct {"routing_key":"a.#"}`,
	`POST /bindings/%2F/e/@-headers/q/@-routed {"arguments":{"x-match":"all","color":"red"}}`,
	`POST /bindings/%2F/e/@-hash/q/@-routed {"routing_key":"2"}`,
	`POST /bindings/%2F/e/@-delayed/q/@-due {"routing_key":"due"}`,
}

// largeBody spans many frames.
var largeBody = bytes.Repeat([]byte("0123456789abcdef"), 40_000)

// write creates the objects. Each quorum and classic queue gets five messages. One is acknowledged, one is requeued, one stays
// unacknowledged on the returned client, and two are never delivered.
func (f fixture) write(t *testing.T, n *cluster.Node) client {
	for _, line := range definitions {
		parts := strings.SplitN(strings.ReplaceAll(line, "@", string(f)), " ", 3)
		call(t, n, parts[0], parts[1], parts[2])
	}
	c := connect(t, n)
	for _, q := range []string{"classic", "quorum", "priority", "stream", "limited", "rejecting", "purged", "deleted"} {
		for i := range 5 {
			c.publish("", f.name(q), message(i))
		}
	}
	for _, q := range []string{"classic", "quorum"} {
		acked, requeued, _ := c.get(f.name(q)), c.get(f.name(q)), c.get(f.name(q))
		check(t, acked.Ack(false))
		check(t, requeued.Reject(true))
	}
	check(t, c.get(f.name("rejecting")).Reject(false))
	check(t, c.get(f.name("dead")).Reject(true))
	_, err := c.QueuePurge(f.name("purged"), false)
	check(t, err)
	_, err = c.QueueDelete(f.name("deleted"), false, false, false)
	check(t, err)
	c.publish("", f.name("large"), amqp.Publishing{Body: largeBody})
	for i := range 3 {
		c.publish(f.name("history"), "", message(i))
	}
	c.publish(f.name("delayed"), "due", amqp.Publishing{Headers: amqp.Table{"x-delay": int32(86_400_000)}, Body: []byte("tomorrow")})
	// Acknowledgements have no response, so wait for their effect.
	for _, q := range []string{"classic", "quorum"} {
		awaitLength(t, n, "%2F", f.name(q), 4)
	}
	return c
}

// message returns a message with every property and every common header type. The body is the number i.
func message(i int) amqp.Publishing {
	return amqp.Publishing{
		Headers: amqp.Table{
			"text": "é", "int": int32(i), "long": int64(1) << 40, "float": 1.5, "bool": true, "bytes": []byte{0, 255},
			"list": []any{"a", int16(2)}, "table": amqp.Table{"nested": nil}, "time": time.Unix(1_700_000_000, 0),
		},
		ContentType: "text/plain", ContentEncoding: "identity", DeliveryMode: amqp.Persistent, Priority: uint8(i / 3 * 4),
		CorrelationId: "correlation", ReplyTo: "reply", Expiration: "86400000", MessageId: "id" + strconv.Itoa(i),
		Timestamp: time.Unix(1_700_000_000, 0), Type: "type", UserId: "guest", AppId: "app", Body: []byte(strconv.Itoa(i)),
	}
}
