//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/test/internal/wait"
	"github.com/warrenmq/warren/test/mqttclient"
)

const (
	// connectLimit is the time limit for opening all idle MQTT connections.
	connectLimit = 30 * time.Second
	// settleDelay is the wait between connecting the idle clients and measuring memory. It lets the broker free memory used by the logins:
	// RabbitMQ hibernates a connection's process after 1 s, and Warren returns spare memory within 20 s.
	settleDelay = 22 * time.Second
)

// ProtocolWorkloads returns the workloads of the AMQP 1.0, MQTT and STOMP table.
func ProtocolWorkloads(duration time.Duration) []Workload {
	all := []Workload{
		{Name: "amqp10", Protocol: AMQP10, Size: kib},
		{Name: "amqp091", Size: kib}, // the baseline for amqp10
		{Name: "mqtt0", Protocol: MQTT, Size: kib, Transient: true},
		{Name: "mqtt0apart", Protocol: MQTT, Size: kib, Transient: true, Apart: true},
		{Name: "mqtt1", Protocol: MQTT, Size: kib, QoS: 1},
		{Name: "mqtt2", Protocol: MQTT, Size: kib, QoS: 2},
		{Name: "stomp", Protocol: STOMP, Size: kib},
		{Name: "mqttidle", Protocol: MQTT, Kind: IdleClients, Once: true},
	}
	for i, w := range all {
		all[i] = w.withDefaults(duration)
	}
	return all
}

// dial connects a publisher or a consumer with the topology's protocol. Only MQTT uses the client ID.
func dial(c Cluster, t Topology, node int, clientID string) (Messenger, error) {
	switch n := c.Processes().Nodes[node]; t.Protocol {
	case MQTT:
		return dialMQTT(n.MQTT, clientID, t.QoS)
	case AMQP10:
		return dialAMQP10(n.AMQP)
	case STOMP:
		return dialSTOMP(n.STOMP)
	}
	return c.Connect(node)
}

// measureIdleClients measures the resident memory used by idle MQTT clients on a new cluster. Each client subscribes to its own topic at
// QoS 0. After the measurement, every client must still be able to receive a message.
func (s *session) measureIdleClients(ctx context.Context, r *Result) (err error) {
	most, err := mostConnections()
	if err != nil {
		return err
	}
	if err := wait.Sleep(ctx, idleDelay); err != nil {
		return err
	}
	var before Result
	if before.NodeRSS, err = s.meter.RSS(); err != nil {
		return err
	}
	topic := func(i int) string { return fmt.Sprintf("devices/%d/commands", i) }
	clients := make([]*mqttClient, most)
	defer func() {
		for _, c := range clients {
			if c != nil {
				err = errors.Join(err, c.Close())
			}
		}
	}()
	var connected int
	cpu, err := s.observe(r, func() (err error) {
		connected, err = dialEach(0, most, time.Now().Add(connectLimit), func(i int) (err error) {
			if clients[i], err = dialMQTT(s.Processes().Nodes[i%Nodes].MQTT, fmt.Sprint("device-", i), 0); err != nil {
				return err
			}
			return clients[i].subscribe(topic(i))
		})
		return err
	})
	if err != nil {
		return err
	}
	n := float64(connected)
	growth := func() float64 { return (r.megabytes() - before.megabytes()) * 1000 / n }
	r.Count, r.PerSec, r.CPU, r.KBPerNewConnection = int64(connected), n/r.Seconds, micros(cpu)/n, growth()
	if err := wait.Sleep(ctx, settleDelay); err != nil {
		return err
	}
	if r.NodeRSS, err = s.meter.RSS(); err != nil {
		return err
	}
	r.KBPerConnection = growth()
	_, err = dialEach(0, connected, time.Time{}, func(i int) error {
		if err := clients[i].request(mqttclient.Publish(0, topic(i), "check", 0), packet.PUBLISH, packet.Success); err != nil {
			return fmt.Errorf("check the subscription of idle client %d: %w", i, err)
		}
		return nil
	})
	return err
}

// dialEach calls do(i) for each i in [first, end), several at a time. No call starts after the deadline, if one is set. dialEach returns
// the first unprocessed index.
func dialEach(first, end int, deadline time.Time, do func(i int) error) (int, error) {
	var claimed atomic.Int64
	err := wait.Parallel(dialers, func(int) error {
		for deadline.IsZero() || time.Now().Before(deadline) {
			i := first + int(claimed.Add(1)) - 1
			if i >= end {
				break
			}
			if err := do(i); err != nil {
				return err
			}
		}
		return nil
	})
	return min(first+int(claimed.Load()), end), err
}
