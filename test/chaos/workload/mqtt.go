package workload

import (
	"context"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/topicfilter"
	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/mqttclient"
)

const (
	// sharedQueue is the name of the shared subscription. The history uses the same name.
	sharedQueue = "mqtt-shared"
	qos2Filter  = "data/2/#"
)

// mqttRole describes an MQTT client with a persistent session. A publisher has a topic, and a subscriber has a filter.
//
// Most clients resume their session through another node in the middle of an exchange of packets. They sometimes leave the old socket
// open, to force a takeover.
type mqttRole struct {
	name    string
	version packet.Version
	qos     uint8
	home    int // node that creates the session; it becomes the preferred leader of the session's queue
	// steady means that the client never reconnects voluntarily. This exposes stalls that a reconnect would hide.
	steady bool

	topic  string
	retain bool

	filter string
	shared bool
}

var mqttRoles = []mqttRole{
	{name: "mqtt-pub1-v3", version: packet.V311, qos: 1, home: 1, topic: "data/1/a"},
	{name: "mqtt-pub1-v5", version: packet.V5, qos: 1, home: 2, topic: "data/1/b"},
	{name: "mqtt-pub2-v3", version: packet.V311, qos: 2, home: 3, topic: "data/2/a"},
	{name: "mqtt-pub2-v5", version: packet.V5, qos: 2, home: 1, topic: "data/2/b"},
	{name: "mqtt-pub2-steady", version: packet.V5, qos: 2, home: 2, topic: "data/2/c", steady: true},
	{name: "mqtt-retain1", version: packet.V311, qos: 1, home: 3, topic: "state/1", retain: true},
	{name: "mqtt-retain2", version: packet.V5, qos: 2, home: 1, topic: "state/2", retain: true},

	{name: "mqtt-sub1-v3", version: packet.V311, qos: 1, home: 1, filter: "data/#"},
	{name: "mqtt-sub1-v5", version: packet.V5, qos: 1, home: 2, filter: "data/1/+", steady: true},
	{name: "mqtt-sub2-v3", version: packet.V311, qos: 2, home: 1, filter: qos2Filter},
	{name: "mqtt-sub2-v5", version: packet.V5, qos: 2, home: 2, filter: qos2Filter},
	{name: "mqtt-sub2-steady", version: packet.V311, qos: 2, home: 3, filter: qos2Filter, steady: true},
	{name: "mqtt-member-v3", version: packet.V311, qos: 2, home: 1, filter: qos2Filter, shared: true},
	{name: "mqtt-member-v5", version: packet.V5, qos: 2, home: 2, filter: qos2Filter, shared: true},
	{name: "mqtt-member-steady", version: packet.V5, qos: 2, home: 3, filter: qos2Filter, shared: true, steady: true},
}

// queue returns the name of a subscriber's queue in the history.
func (r mqttRole) queue() string {
	if r.shared {
		return sharedQueue
	}
	return r.name
}

// destinations lists the queues where a publisher's messages must arrive.
func (r mqttRole) destinations() (queues []string) {
	shared := false
	for _, s := range mqttRoles {
		if s.filter != "" && topicfilter.Match(s.filter, r.topic) && !(s.shared && shared) {
			queues, shared = append(queues, s.queue()), shared || s.shared
		}
	}
	return queues
}

// mqttQueues returns the names of the broker's queues for the subscriptions.
func mqttQueues() []string {
	names := []string{mqttstate.ShareQueueName(sharedQueue, qos2Filter)}
	for _, r := range mqttRoles {
		if r.filter != "" && !r.shared {
			names = append(names, mqttstate.QueueName(r.name))
		}
	}
	return names
}

// random returns a client's own source of random choices.
func (c *Clients) random(client string) *rand.Rand {
	return rand.New(rand.NewPCG(c.seed, uint64(crc32.ChecksumIEEE([]byte(client)))))
}

// declareMQTT creates the sessions and their subscriptions.
func (c *Clients) declareMQTT(ctx context.Context) error {
	for _, r := range mqttRoles {
		// A new cluster refuses MQTT clients until the cluster level has been raised.
		err := c.createSession(ctx, r)
		for deadline := time.Now().Add(c.limit(time.Minute)); err != nil && time.Now().Before(deadline) && sleep(ctx, retryDelay); {
			err = c.createSession(ctx, r)
		}
		if err != nil {
			return fmt.Errorf("create the MQTT session %s: %w", r.name, err)
		}
		if r.topic != "" {
			c.rec.Record(history.Event{Type: history.Publisher, Client: r.name})
			continue
		}
		rules := history.Rules{AtLeastOnce: r.qos == 1, ExactlyOnce: r.qos == 2, SessionOrdered: !r.shared}
		c.rec.Record(history.Event{Type: history.Declare, Queue: r.queue(), Rules: &rules})
	}
	return nil
}

func (c *Clients) createSession(ctx context.Context, r mqttRole) error {
	conn, _, err := c.dialMQTT(ctx, r.home, r.version, mqttclient.Persistent(r.name))
	if err != nil {
		return err
	}
	defer conn.Close()
	if r.filter == "" {
		return nil
	}
	filter := r.filter
	if r.shared {
		filter = strings.Join([]string{"$share", sharedQueue, filter}, "/")
	}
	if err := conn.Send(mqttclient.Subscribe(filter, packet.Options(r.qos))); err != nil {
		return err
	}
	p, err := conn.Next()
	if err == nil && (p.Type != packet.SUBACK || p.Reasons[0] != packet.Reason(r.qos)) {
		err = fmt.Errorf("the response to SUBSCRIBE %s is %v", filter, p)
	}
	return err
}

// dialMQTT connects and returns the CONNACK's Session Present flag. The connection's deadline is requestLimit from now.
func (c *Clients) dialMQTT(ctx context.Context, node int, v packet.Version, connect packet.Connect) (conn *mqttclient.Client, present bool, err error) {
	socket, err := c.dialSocket(ctx, node, MQTTPort)
	if err != nil {
		return nil, false, err
	}
	conn, connect.KeepAlive = mqttclient.New(socket, v), uint16(heartbeat.Seconds())
	p, err := conn.Connect(connect)
	if err == nil && (p.Type != packet.CONNACK || p.Reasons[0] != packet.Success) {
		err = fmt.Errorf("the response to CONNECT is %v", p)
	}
	if err != nil {
		conn.Close()
		return nil, false, err
	}
	return conn, p.SessionPresent, nil
}
