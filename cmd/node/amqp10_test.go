package node_test

import (
	"net"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/live"
)

func TestAMQP10ClientsHaveTheirOwnMetrics(t *testing.T) {
	t.Parallel()
	n := live.Start(t, node.Config{Metrics: "127.0.0.1:0"}, "n1")[0]
	expect := func(lines ...string) {
		t.Helper()
		body := scrape(t, n, "/metrics")
		for _, want := range lines {
			want = strings.NewReplacer("{}", `{protocol="amqp10"}`, "{classic}", `{protocol="amqp10",queue_type="rabbit_classic_queue"}`).Replace(want)
			if !strings.Contains(body, "\n"+want+"\n") {
				t.Errorf("no line %s", want)
			}
		}
	}
	expect("rabbitmq_global_messages_received_total{} 0", "warren_protocol_connections{} 0")

	nc, err := net.Dial("tcp", n.AMQP)
	if err != nil {
		t.Fatal(err)
	}
	c := amqp10test.New(t, nc).Connect()
	c.AttachSender(0, "/queue/q")
	c.AttachSender(1, "/exchanges/amq.fanout")
	for _, handle := range []uint32{0, 0, 1} {
		c.Publish(handle, amqp10test.Data("x"))
		amqp10test.Expect[*wire10.Disposition](c)
	}
	presettled := c.Transfer(1)
	presettled.Settled = true
	c.Send(0, presettled, amqp10test.Data("x"))
	source := &wire10.Source{Address: wire10.Some("/queues/q")}
	c.AttachReceiver(2, source)
	c.Drain(2, 0, 2)
	c.ExpectBodies("x x")
	c.ExpectDrained(2, 0)
	c.Settle(0, 0, wire10.Accepted{})
	c.Send(0, &wire10.Detach{Handle: 2, Closed: true})
	amqp10test.Expect[*wire10.Detach](c)
	c.Send(0, &wire10.Attach{Name: "presettled", Handle: 2, Role: wire10.Receiver, SenderSettleMode: wire10.SenderSettled, Source: source})
	amqp10test.Expect[*wire10.Attach](c)
	c.Drain(2, 0, 1)
	c.ExpectBodies("x")
	c.ExpectDrained(1, 0)
	expect("warren_protocol_connections{} 1", "rabbitmq_global_publishers{} 1", "rabbitmq_global_consumers{} 1")

	c.Close()
	if err := c.Conn.(*net.TCPConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	c.ExpectEOF()
	expect(
		"rabbitmq_global_messages_received_total{} 4", "rabbitmq_global_messages_routed_total{} 2",
		"rabbitmq_global_messages_received_confirm_total{} 3", "rabbitmq_global_messages_confirmed_total{} 2",
		"rabbitmq_global_messages_unroutable_returned_total{} 1", "rabbitmq_global_messages_unroutable_dropped_total{} 1",
		"rabbitmq_global_messages_delivered_consume_manual_ack_total{classic} 2", "rabbitmq_global_messages_delivered_consume_auto_ack_total{classic} 1",
		"rabbitmq_global_messages_acknowledged_total{classic} 1", "rabbitmq_global_messages_redelivered_total{classic} 1",
		"rabbitmq_message_size_bytes_count{} 4", "rabbitmq_auth_attempts_succeeded_total{} 1",
		"rabbitmq_global_publishers{} 0", "rabbitmq_global_consumers{} 0", "warren_protocol_connections{} 0",
		`rabbitmq_global_messages_received_total{protocol="amqp091"} 0`,
	)
}
