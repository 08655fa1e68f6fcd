package management

import (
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
