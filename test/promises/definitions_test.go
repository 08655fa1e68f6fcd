//go:build system

package promises

import (
	"fmt"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"
)

// This file holds the methods of the features type for the queue settings and definitions of level 4.

// slowRate lets a queue deliver one message, and the next one after hours.
const slowRate = 0.0001

func (f features) writeControls() {
	for _, line := range []string{
		`PUT /queues/@/paced {"durable":true,"arguments":{"x-max-delivery-rate":0.0001}}`,
		`PUT /queues/@/extended {"durable":true,"arguments":{"x-consumer-timeout":600000,"x-consumer-timeout-max":3600000}}`,
		`PUT /queues/@/backoff {"durable":true,"arguments":{"x-queue-type":"quorum"}}`,
		`PUT /policies/@/backoff {"pattern":"^backoff$","definition":{"delayed-retry-type":"all","delayed-retry-min":1000,` +
			`"delayed-retry-multiplier":2.5,"delayed-retry-jitter":0.25}}`,
		// These two queues are declared with the rules of level 2, so they ignore their arguments. An update enables those of the second.
		`POST /definitions/@ {"queues":[` +
			`{"name":"legacy","durable":true,"legacy_arguments":true,"arguments":{"x-max-delivery-rate":0.0001,"x-message-deduplication":true}},` +
			`{"name":"updated","durable":true,"legacy_arguments":true,"arguments":{"x-max-delivery-rate":0.0001}}]}`,
		// Each change of the policy gives the queue's settings a new revision.
		`PUT /queues/@/revised {"durable":true}`,
		`PUT /policies/@/revised {"pattern":"^revised$","definition":{"max-length":1}}`,
		`PUT /policies/@/revised {"pattern":"^revised$","definition":{"max-length":3}}`,
	} {
		f.api(line)
	}
	c := f.connect()
	defer c.conn.Close()
	_, err := c.QueueDeclare("updated", true, false, false, false, amqp.Table{"x-consumer-timeout-max": int64(3_600_000)})
	check(f.t, err)
	for i := range 5 {
		for _, queue := range []string{"paced", "extended", "updated", "revised"} {
			c.publish("", queue, message(i))
		}
	}
	c.publish("", "legacy", message(0))
}

func (f features) verifyControls() {
	c := f.connect()
	for _, queue := range []string{"paced", "updated"} {
		f.expect("delivery rate of "+queue, object(f.api(`GET /queues/@/` + queue))["max_delivery_rate"], slowRate)
		f.expect("first message of "+queue, string(c.get(queue).Body), "0")
		// A new leader may deliver one more message, so this only checks that not all of them arrive.
		f.expect(queue+" holds messages back", len(c.drain(queue)) < 4, true)
	}
	c.publish("", "legacy", message(0))
	f.expect("queue that ignores its arguments", bodies(c.drain("legacy")), "0 0")

	// The node confirms an extension only if the queue has consumer-timeout-max.
	c.publish("", "amq.warren.extend-timeout", text(fmt.Sprint(c.consumeOne("extended", nil).DeliveryTag)))

	settings := encode(f.t, f.api(`GET /warren/queues/@/backoff/explain`))
	for _, want := range []string{"delayed-retry-multiplier", "2.5", "delayed-retry-jitter", "0.25"} {
		if !strings.Contains(settings, want) {
			f.t.Errorf("%s: the settings of queue backoff lack %s: %s", f.vhost, want, settings)
		}
	}

	// The stored revision is in effect, and does not make the queue ignore the next one.
	f.awaitLength("revised", 3)
	f.api(`PUT /policies/@/revised {"pattern":"^revised$","definition":{"max-length":2}}`)
	f.awaitLength("revised", 2)
}

// writeDefinitionChanges reorders the bindings of a consistent-hash exchange, and deletes a temporary queue. The node announces that
// deletion, and the next batch of the meta group carries it.
func (f features) writeDefinitionChanges() {
	f.api(`PUT /exchanges/@/ring {"type":"x-consistent-hash","durable":true}`)
	var reordered []string
	for _, queue := range []string{"ring-a", "ring-b", "ring-c"} {
		f.api(`PUT /queues/@/` + queue + ` {"durable":true}`)
		f.api(`POST /bindings/@/e/ring/q/` + queue + ` {"routing_key":"1"}`)
		binding := `{"source":"ring","destination":"` + queue + `","destination_type":"queue","routing_key":"1","reorder":true}`
		reordered = append([]string{binding}, reordered...)
	}
	c := f.connect()
	defer c.conn.Close()
	_, err := c.QueueDeclare("temporary", false, false, true, false, nil)
	check(f.t, err)
	check(f.t, c.QueueBind("temporary", "1", "ring", false, nil))
	_, err = c.QueueDelete("temporary", false, false, false)
	check(f.t, err)
	f.api(`POST /definitions/@ {"bindings":[` + strings.Join(reordered, ",") + `]}`)
}

func (f features) verifyDefinitionChanges() {
	var order []string
	for _, binding := range list(object(f.api(`GET /definitions/@?exact=true`))["bindings"]) {
		if object(binding)["source"] == "ring" {
			order = append(order, object(binding)["destination"].(string))
		}
	}
	f.expect("bindings of the consistent-hash exchange", strings.Join(order, " "), "ring-c ring-b ring-a")
	code, _ := request(f.t, f.node.HTTP, "GET", "/api/queues/"+f.vhost+"/temporary", "")
	f.expect("status of the deleted temporary queue", code, 404)
}
