package management

import (
	"math"
	"testing"

	"github.com/warrenmq/warren/broker/core"
)

func TestSessionsHaveRabbitMQsShape(t *testing.T) {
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
