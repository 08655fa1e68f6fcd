package management

import (
	"errors"
	"testing"

	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/direct"
	"github.com/warrenmq/warren/broker/topology"
)

// withBroker returns a world that is backed by a test broker, so that it can publish and get messages.
func withBroker(t *testing.T) (*world, *coretest.Broker) {
	t.Helper()
	w, b := newWorld(t), coretest.New(t)
	w.server.cfg.Dialer, w.server.cfg.Definitions = direct.New(coretest.Run(t, b.Config())), b
	w.rewire()
	for _, name := range []string{"q", "full"} {
		if _, err := b.Apply(t.Context(), topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: name, Durable: true}}); err != nil {
			t.Fatal(err)
		}
	}
	return w, b
}

func TestPublishAndGetOverHTTP(t *testing.T) {
	w, _ := withBroker(t)
	const publish, get = "POST /api/exchanges/%2F/amq.default/publish ", "POST /api/queues/%2F/q/get "
	w.steps([]step{
		{publish + `{"routing_key":"q","payload":"hé","payload_encoding":"string",
			"properties":{"delivery_mode":2,"headers":{"n":1,"s":"x"},"timestamp":1700000000,"app_id":""}}`, 200, `{"routed":true}`},
		{"POST /api/exchanges/%2F//publish " + `{"routing_key":"q","payload":"/w==","payload_encoding":"base64","properties":{}}`, 200, `{"routed":true}`},
		{publish + `{"routing_key":"nowhere","payload":"","payload_encoding":"string","properties":[]}`, 200, `{"routed":false}`},

		{get + `{"count":0,"ackmode":"ack_requeue_true","encoding":"auto"}`, 200, `[]`},
		{get + `{"count":"1","ackmode":"ack_requeue_true","encoding":"auto"}`, 200, `[{"payload_bytes":3,"redelivered":false,"exchange":"","routing_key":"q","message_count":1,` +
			`"properties":{"app_id":"","delivery_mode":2,"headers":{"n":1,"s":"x"},"timestamp":1700000000},"payload":"hé","payload_encoding":"string"}]`},
		{get + `{"count":1,"ackmode":"reject_requeue_true","encoding":"base64","truncate":1}`, 200, `"redelivered":true,"exchange":"","routing_key":"q","message_count":1,`},
		{get + `{"count":-1,"ackmode":"ack_requeue_false","encoding":"auto","truncate":"1"}`, 200, `"payload":"h","payload_encoding":"string"},{`},
		{get + `{"count":5,"ackmode":"ack_requeue_false","encoding":"auto"}`, 200, `[]`},
	})
}

func TestInvalidPublishAndGetRequestsAreRefused(t *testing.T) {
	w, _ := withBroker(t)
	publish := func(body string) string { return "POST /api/exchanges/%2F/amq.direct/publish " + body }
	get := func(body string) string { return "POST /api/queues/%2F/q/get " + body }
	w.steps([]step{
		{"POST /api/queues/%2F/none/get " + `{"count":1,"ackmode":"ack_requeue_true","encoding":"auto"}`, 404, `{"error":"not_found","reason":"queue_not_found"}`},
		{"POST /api/queues/none/q/get " + `{"count":1,"ackmode":"ack_requeue_true","encoding":"auto"}`, 404, `{"error":"not_found","reason":"vhost_not_found"}`},
		{get(`{}`), 400, `[{key_missing,ackmode},{key_missing,count},{key_missing,encoding}]`},
		{get(`{"count":"x","ackmode":"ack_requeue_true","encoding":"auto"}`), 400, `{"error":"bad_request","reason":["not_integer","x"]}`},
		{get(`{"count":1,"ackmode":"take","encoding":"auto"}`), 400, "ackmode must be"},
		{get(`{"count":1,"ackmode":"ack_requeue_true","encoding":"hex"}`), 400, "Unsupported encoding. Please use auto or base64."},
		{get(`{"count":1,"ackmode":"ack_requeue_true","encoding":"auto","truncate":-1}`), 400, `["not_integer","-1"]`},
		{"POST /api/exchanges/%2F/none/publish " + `{"routing_key":"q","payload":"","payload_encoding":"string","properties":{}}`, 404,
			`{"error":"not_found","reason":"exchange_not_found"}`},
		{publish(`{"routing_key":"q"}`), 400, `[{key_missing,properties},{key_missing,payload},{key_missing,payload_encoding}]`},
		{publish(`{"routing_key":1,"payload":"","payload_encoding":"string","properties":{}}`), 400, "routing_key must be"},
		{publish(`{"routing_key":"","payload":1,"payload_encoding":"string","properties":{}}`), 400, "payload_not_string"},
		{publish(`{"routing_key":"","payload":"?","payload_encoding":"base64","properties":{}}`), 400, `["not_base64","?"]`},
		{publish(`{"routing_key":"","payload":"","payload_encoding":"hex","properties":{}}`), 400, `["unsupported_encoding","hex"]`},
		{publish(`{"routing_key":"","payload":"","payload_encoding":"string","properties":{"priority":"x"}}`), 400, `["not_int","priority"]`},
		{publish(`{"routing_key":"","payload":"","payload_encoding":"string","properties":{"app_id":1}}`), 400, `["not_string","app_id"]`},
		{publish(`{"routing_key":"","payload":"","payload_encoding":"string","properties":{"expiration":"soon"}}`), 400,
			"406 PRECONDITION_FAILED - invalid expiration 'soon': no_integer"},
	})
}

func TestUnconfirmedMessageIsNotReportedAsRouted(t *testing.T) {
	w, b := withBroker(t)
	b.Refuse(errors.New("full"))
	w.steps([]step{{"POST /api/exchanges/%2F/amq.default/publish " + `{"routing_key":"full","payload":"","payload_encoding":"string","properties":{}}`,
		400, `{"error":"bad_request","reason":"rejected Unable to publish message. Check queue limits."}`}})
}
