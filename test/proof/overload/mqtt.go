package overload

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/mqttclient"
)

var mqtt = protocol{
	name: "mqtt", address: func(n *cluster.Node) string { return n.MQTT }, createQueue: createSessionQueue,
	subscribe: resumeSession, publish: publishMQTT, define: defineMQTT,
}

var errQuotaExceeded = errors.New("reason code Quota Exceeded, which is how MQTT reports a lack of memory")

// requestMQTT connects, and then sends each request and checks its response.
func requestMQTT(conn net.Conn, connect packet.Connect, requests ...mqttclient.Encodable) error {
	c := mqttclient.New(conn, packet.V5)
	if err := checkResponse(c.Connect(connect)); err != nil {
		return err
	}
	for _, request := range requests {
		if err := errors.Join(c.Send(request), checkResponse(c.Next())); err != nil {
			return err
		}
	}
	return nil
}

func checkResponse(p mqttclient.Packet, err error) error {
	const firstFailure = 0x80
	switch {
	case err != nil:
		return err
	case len(p.Reasons) == 1 && p.Reasons[0] == packet.QuotaExceeded:
		return errQuotaExceeded
	case len(p.Reasons) != 1 || p.Reasons[0] >= firstFailure:
		return fmt.Errorf("unexpected MQTT packet %.200s", p)
	}
	return nil
}

func createSessionQueue(ctx context.Context, n *cluster.Node, id, topic string) (string, error) {
	return "mqtt-subscription-" + id + "qos1", withSocket(ctx, n.MQTT, func(conn net.Conn) error {
		return requestMQTT(conn, mqttclient.Persistent(id), mqttclient.Subscribe(topic, 1))
	})
}

func resumeSession(conn net.Conn, id string) error {
	return requestMQTT(conn, mqttclient.Persistent(id))
}

func publishMQTT(_ context.Context, conn net.Conn, topic string, body []byte) error {
	return requestMQTT(conn, mqttclient.Clean(""), &packet.Publish{ID: 1, QoS: 1, Topic: []byte(topic), Payload: body})
}

func defineMQTT(conn net.Conn, _ objectKind, a *attempts) error {
	name := a.nextName()
	var requests []mqttclient.Encodable
	for _, topic := range subscriptionNames(name) {
		requests = append(requests, mqttclient.Subscribe(strings.ReplaceAll(longKey(topic), ".*", "/+"), 1))
	}
	return a.record(requestMQTT(conn, mqttclient.Persistent(name), requests...))
}
