package workload

import (
	"context"
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/mqttclient"
)

const retainedPeriod = 700 * time.Millisecond

// readRetained repeatedly subscribes to a publisher's topic through one node. Each subscription uses a new client.
func (c *Clients) readRetained(ctx context.Context, r mqttRole, node int) {
	c.rec.Record(history.Event{Type: history.RetainedReader, Client: r.name, Node: node})
	for round := 0; c.pace(ctx, retainedPeriod); round++ {
		conn, _, err := c.dialMQTT(ctx, node, r.version, mqttclient.Clean(fmt.Sprintf("%s-reader-%d-%d", r.name, node, round)))
		if err != nil {
			continue
		}
		var qos packet.Options
		if round%8 == 7 { // use QoS 1 rarely, because such a subscription creates a queue
			qos = 1
		}
		e := history.Event{Type: history.Retained, Node: node, Since: c.rec.Now()}
		var p mqttclient.Packet
		for err = conn.Send(mqttclient.Subscribe(r.topic, qos)); err == nil && !p.Retain; {
			p, err = conn.Next()
		}
		conn.Close()
		if err == nil {
			c.recordMessage(e, p.Payload)
		}
	}
}
