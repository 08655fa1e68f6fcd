package management

import (
	"crypto/tls"
	"fmt"
	"math"
	"net"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// Consumers are listed with RabbitMQ's fields (compatibility row H21).
func TestConsumers(t *testing.T) {
	w := newWorld(t)
	declare(t, w, "q")
	if _, err := w.top.Apply(topology.DeclareVHost{VHost: topology.VHost{Name: "v"}}); err != nil {
		t.Fatal(err)
	}
	c := &core.Info{Name: "127.0.0.1:4 -> 127.0.0.1:5672", User: "u", Peer: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 4}}
	one, plain := queue.Settings{SingleActive: true}, queue.Settings{}
	q := w.top.Queue("/", "q")
	for _, k := range []struct {
		settings *queue.Settings
		info     core.ConsumerInfo
	}{
		{&one, core.ConsumerInfo{Connection: c, Channel: 2, Tag: "waits", NoAck: true}},
		{&one, core.ConsumerInfo{Connection: c, Channel: 1, Tag: "gets", Active: true, Prefetch: 3, Timeout: time.Minute,
			Arguments: map[string]any{"x-priority": int32(5)}}},
		{&plain, core.ConsumerInfo{Connection: c, Channel: 3, Tag: "one of many", Exclusive: true}},
	} {
		w.consumers = append(w.consumers, DescribeConsumer("n1", q, k.settings, &k.info))
	}
	const details = `"user":"u","connection_name":"127.0.0.1:4 -> 127.0.0.1:5672","peer_host":"127.0.0.1","peer_port":4,"node":"n1"}`
	w.steps([]step{
		{"GET /api/consumers/%2F", 200, `[{"queue":{"name":"q","vhost":"/"},"channel_details":{"name":"127.0.0.1:4 -> 127.0.0.1:5672 (1)","number":1,` + details +
			`,"consumer_tag":"gets","consumer_timeout":60000,"exclusive":false,"ack_required":true,"prefetch_count":3,"active":true,` +
			`"activity_status":"single_active","arguments":{"x-priority":5},"filter":"","browse":false},`},
		{"GET /api/consumers?columns=consumer_tag,ack_required,consumer_timeout,exclusive,active,activity_status", 200,
			`{"ack_required":false,"active":false,"activity_status":"waiting","consumer_tag":"waits","consumer_timeout":0,"exclusive":false},` +
				`{"ack_required":true,"active":true,"activity_status":"up","consumer_tag":"one of many","consumer_timeout":0,"exclusive":true}]`},
		{"GET /api/consumers?page=1&name=one&columns=consumer_tag", 200, `"items":[{"consumer_tag":"one of many"}]`},
		{"GET /api/consumers?page=1&name=^q$&use_regex=true", 200, `"item_count":3`},
		{"GET /api/consumers?page=1&name=127.0.0.1:4&columns=active", 200, `"item_count":3`},
		{"GET /api/consumers?page=1&name=nobody", 200, `"item_count":0`},
		{"GET /api/consumers/v", 200, `[]`},
		{"GET /api/consumers/x", 404, objectNotFound},
	})
}

func TestABrowserIsListedWithItsFilterAndIsNeverTheSingleActiveConsumer(t *testing.T) {
	w := newWorld(t)
	declare(t, w, "q")
	info := core.ConsumerInfo{Connection: &core.Info{Peer: &net.TCPAddr{}}, Active: true, Filter: "a = 1", Browse: true}
	w.consumers = append(w.consumers, DescribeConsumer("n1", w.top.Queue("/", "q"), &queue.Settings{SingleActive: true}, &info))
	w.steps([]step{{"GET /api/consumers?columns=activity_status,browse,filter", 200, `[{"activity_status":"up","browse":true,"filter":"a = 1"}]`}})
}

func TestCipherSuitesUseErlangNames(t *testing.T) {
	for id, want := range map[uint16]string{
		tls.TLS_AES_128_GCM_SHA256:                        "any aes_128_gcm aead",
		tls.TLS_CHACHA20_POLY1305_SHA256:                  "any chacha20_poly1305 aead",
		tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384:         "ecdhe_rsa aes_256_gcm aead",
		tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256: "ecdhe_ecdsa chacha20_poly1305 aead",
		tls.TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA:            "ecdhe_rsa aes_128_cbc sha",
		tls.TLS_RSA_WITH_AES_128_CBC_SHA256:               "rsa aes_128_cbc sha256",
	} {
		exchange, cipher, hash := SuiteParts(id)
		if got := fmt.Sprint(exchange, " ", cipher, " ", hash); got != want {
			t.Errorf("%s: %s, want %s", tls.CipherSuiteName(id), got, want)
		}
	}
	if got := protocolName(tls.VersionTLS13); got != "tlsv1.3" {
		t.Errorf("TLS 1.3 is %s", got)
	}
}

func TestSessionJSONMatchesRabbitMQ(t *testing.T) {
	w := newWorld(t)
	w.clients = []Connection{DescribeConnection("n1", &core.Info{Name: "c", VHost: "/", User: "u", Protocol: "Web AMQP 1-0", ContainerID: "app-7"}, 0, nil)}
	w.amqpSessions = []Session{DescribeSession(&core.SessionInfo{Channel: 4}), DescribeSession(&core.SessionInfo{
		Channel: 1, HandleMax: 255, NextIncomingID: 2, IncomingWindow: 398, NextOutgoingID: 3, RemoteIncomingWindow: 5, RemoteOutgoingWindow: 6, OutgoingUnsettled: 7,
		Incoming: []core.LinkInfo{
			{Handle: 2, Name: "b", SettleMode: "settled", MaxMessageSize: 9},
			{Handle: 0, Name: "a", Address: "/queues/q", SettleMode: "mixed", MaxMessageSize: 9, DeliveryCount: 2, Credit: 168, Unconfirmed: 1},
		},
		Outgoing: []core.LinkInfo{{Handle: 1, Name: "r", Address: "/queues/s", Queue: "s", SettleMode: "settled", Credit: 8, Filters: []core.LinkFilter{
			{Name: "p", Descriptor: uint64(0x173), Value: map[string]any{"subject": "x"}}, {Name: "n", Descriptor: "d", Value: math.NaN()},
		}}},
	})}
	const path = "GET /api/connections/c/sessions"
	w.steps([]step{
		{"GET /api/connections/c", 200, `"container_id":"app-7"`},
		{"GET /api/connections?page=1&name=app-7", 200, `"filtered_count":1`},
		{path, 200, `[{"channel_number":1,"handle_max":255,"next_incoming_id":2,"incoming_window":398,"next_outgoing_id":3,` +
			`"remote_incoming_window":5,"remote_outgoing_window":6,"outgoing_unsettled_deliveries":7,"incoming_links":[` +
			`{"handle":0,"link_name":"a","max_message_size":9,"delivery_count":2,"credit":168,"snd_settle_mode":"mixed","target_address":"/queues/q","unconfirmed_messages":1},`},
		{path, 200, `"target_address":null`},
		{path, 200, `"max_message_size":"unlimited","delivery_count":0,"credit":8,"source_address":"/queues/s","queue_name":"s","send_settled":true,` +
			`"filter":[{"name":"p","descriptor":371,"value":[{"key":"subject","value":"x"}]},{"name":"n","descriptor":"d","value":"NaN"}]`},
		{path, 200, `"incoming_links":[],"outgoing_links":[]}]`},
	})
}
