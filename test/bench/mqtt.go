//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/test/mqttclient"
)

// mqttKeepAlive is the keepalive interval in seconds. It is longer than any measurement, so the clients need not send pings.
const mqttKeepAlive = 600

// mqttClient is an MQTT 5.0 connection. Each packet is a separate socket write.
type mqttClient struct {
	*mqttclient.Client
	qos    uint8
	reader reader
}

// dialMQTT opens a clean session, or a persistent one if qos is above 0.
func dialMQTT(addr, clientID string, qos uint8) (*mqttClient, error) {
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", addr, err)
	}
	c := &mqttClient{Client: mqttclient.New(conn, packet.V5), qos: qos}
	connect := mqttclient.Clean(clientID)
	if qos > 0 {
		connect = mqttclient.Persistent(clientID)
	}
	connect.KeepAlive = mqttKeepAlive
	p, err := c.Connect(connect)
	if err == nil {
		err = expect(p, packet.CONNACK, packet.Success)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("log in to %s as MQTT client %s: %w", addr, clientID, err), conn.Close())
	}
	return c, nil
}

// expect checks a packet's type and, if present, its reason code.
func expect(p mqttclient.Packet, t packet.Type, reason packet.Reason) error {
	if p.Type != t || (len(p.Reasons) > 0 && p.Reasons[0] != reason) {
		return fmt.Errorf("got %q, want %v with reason code %v", p, t, reason)
	}
	return nil
}

// request sends a packet and checks the response.
func (c *mqttClient) request(p mqttclient.Encodable, response packet.Type, reason packet.Reason) error {
	if err := c.Send(p); err != nil {
		return err
	}
	got, err := c.Next()
	if err != nil {
		return err
	}
	return expect(got, response, reason)
}

// subscribe subscribes to a topic. It fails if the broker grants a lower QoS than requested.
func (c *mqttClient) subscribe(topic string) error {
	if err := c.request(mqttclient.Subscribe(topic, packet.Options(c.qos)), packet.SUBACK, packet.Reason(c.qos)); err != nil {
		return fmt.Errorf("subscribe to %s: %w", topic, err)
	}
	return nil
}

func (c *mqttClient) Consume(_ context.Context, t Topology, queue int, delivered func(error)) error {
	if err := c.subscribe(t.address(queue)); err != nil {
		return err
	}
	var received sequence
	c.reader.start(delivered, func() (bool, error) {
		p, err := c.Next()
		switch {
		case err != nil:
			return false, err
		case p.Type == packet.PUBREL:
			return true, c.Send(mqttclient.Ack(packet.PUBCOMP, p.ID))
		case p.Type != packet.PUBLISH || p.QoS != c.qos:
			return false, fmt.Errorf("got %q, want PUBLISH with QoS %d", p, c.qos)
		case p.QoS == 1:
			err = c.Send(mqttclient.Ack(packet.PUBACK, p.ID))
		case p.QoS == 2:
			err = c.Send(mqttclient.Ack(packet.PUBREC, p.ID))
		}
		return p.QoS < 2, errors.Join(err, received.check(p.Payload))
	})
	return nil
}

// Publisher treats a QoS 2 message as confirmed when its PUBCOMP arrives.
func (c *mqttClient) Publisher(_ Topology, _ int, confirmed func(error)) (PublishFunc, error) {
	last := packet.PUBACK
	if c.qos == 2 {
		last = packet.PUBCOMP
	}
	c.reader.start(confirmed, func() (bool, error) {
		p, err := c.Next()
		if err != nil {
			return false, err
		}
		if c.qos == 2 && p.Type == packet.PUBREC {
			return false, errors.Join(expect(p, packet.PUBREC, packet.Success), c.Send(mqttclient.Ack(packet.PUBREL, p.ID)))
		}
		return true, expect(p, last, packet.Success)
	})
	var sent sequence
	var encoded []byte
	p := packet.Publish{QoS: c.qos}
	return func(topic string, body []byte) error {
		p.ID, p.Topic, p.Payload = p.ID%math.MaxUint16+1, append(p.Topic[:0], topic...), sent.stamp(body)
		encoded = p.Append(encoded[:0], c.Version)
		_, err := c.Write(encoded)
		return err
	}, nil
}

func (c *mqttClient) Close() error { return c.reader.stop(c.Conn) }
