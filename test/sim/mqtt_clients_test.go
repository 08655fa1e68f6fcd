//go:build system

package sim

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/test/chaos/workload"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

func withMQTT(c *Cluster) { c.protocols = []string{workload.MQTT} }

// mqttDevice is an MQTT client with a persistent session. After a connection failure or timeout, the device reconnects to the next node and
// keeps its QoS 2 state.
type mqttDevice struct {
	c  *Cluster
	id string
	// step is called before the device handles a packet. Returning true drops both the packet and the connection.
	step func(at *Machine, p mc.Packet) (lost bool)

	mu       sync.Mutex
	at       int // index of the machine to connect to
	client   *mc.Client
	sessions int
	outbound []*mqttExchange // in the order of publishing
	lastID   uint16
	inbound  map[uint16]bool // packet IDs of received messages that await PUBREL
	received []string
}

type mqttExchange struct {
	publish  *packet.Publish
	released bool
}

// mqttSilence is the idle time after which a device sends a ping. It is also the timeout for the ping's response.
const mqttSilence = 4 * time.Second

// startDevice connects a device. If filter is not empty, it also waits until the device has subscribed.
func (c *Cluster) startDevice(ctx context.Context, id string, at int, filter string) *mqttDevice {
	d := &mqttDevice{c: c, id: id, at: at, inbound: make(map[uint16]bool)}
	ready := make(chan struct{})
	c.running.Go(func() {
		for ctx.Err() == nil {
			d.connection(ctx, filter, ready)
			d.locked(func() { d.at, d.client = c.other(d.at), nil })
			time.Sleep(50 * time.Millisecond)
		}
	})
	select {
	case <-ready:
	case <-time.After(time.Minute):
		c.tb.Fatalf("%s cannot connect", id)
	}
	return d
}

func (d *mqttDevice) locked(f func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f()
}

func (d *mqttDevice) connection(ctx context.Context, filter string, ready chan struct{}) {
	dialing, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	machine := d.c.Machines[d.at]
	nc, err := d.c.network.Dialer(d.id)(dialing, machine.host+mqttPort)
	if err != nil {
		return
	}
	defer nc.Close()
	defer context.AfterFunc(ctx, func() { nc.Close() })()
	client := mc.New(nc, packet.V311)
	nc.SetReadDeadline(time.Now().Add(2 * mqttSilence))
	connack, err := client.Connect(mc.Persistent(d.id))
	if err != nil || connack.Reasons[0].Failed() {
		return
	}
	if d.sessions++; d.sessions == 1 {
		if filter != "" {
			client.Send(mc.Subscribe(filter, 2))
			client.Next()
		}
		close(ready)
	} else if !connack.SessionPresent {
		d.c.failure("%s has lost its session", d.id)
	}
	d.locked(func() {
		d.client = client
		for _, e := range d.outbound {
			d.send(e, true)
		}
	})
	ping := time.AfterFunc(mqttSilence, func() { client.Write(packet.AppendPing(nil, packet.PINGREQ)) })
	defer ping.Stop()
	onThisConnection := make(map[string]bool)
	for {
		nc.SetReadDeadline(time.Now().Add(2 * mqttSilence))
		ping.Reset(mqttSilence)
		p, err := client.Next()
		if err != nil {
			return
		}
		if p.Type == packet.PUBLISH {
			if onThisConnection[string(p.Payload)] {
				d.c.failure("%s got %v twice on one connection", d.id, p)
			}
			onThisConnection[string(p.Payload)] = true
		}
		var step func(*Machine, mc.Packet) bool
		d.locked(func() { step = d.step })
		if step != nil && step(machine, p) {
			return
		}
		d.locked(func() { d.handle(p) })
	}
}

// send sends the next packet of a QoS 2 publish: PUBLISH or PUBREL. It ignores write errors, because the next read fails too.
func (d *mqttDevice) send(e *mqttExchange, again bool) {
	switch e.publish.Dup = again; {
	case d.client == nil:
	case e.released:
		d.client.Send(mc.Ack(packet.PUBREL, e.publish.ID))
	default:
		d.client.Send(e.publish)
	}
}

func (d *mqttDevice) handle(p mc.Packet) {
	i := slices.IndexFunc(d.outbound, func(e *mqttExchange) bool { return e.publish.ID == p.ID })
	switch p.Type {
	case packet.PUBLISH:
		if !d.inbound[p.ID] {
			d.inbound[p.ID], d.received = true, append(d.received, string(p.Payload))
		}
		d.client.Send(mc.Ack(packet.PUBREC, p.ID))
	case packet.PUBREL:
		delete(d.inbound, p.ID)
		d.client.Send(mc.Ack(packet.PUBCOMP, p.ID))
	case packet.PUBREC:
		d.outbound[i].released = true
		d.send(d.outbound[i], false)
	case packet.PUBCOMP:
		d.outbound = slices.Delete(d.outbound, i, i+1)
	}
}

// publish publishes n at QoS 2. The device has only a few packet IDs, so publish may wait for a free ID.
func (d *mqttDevice) publish(topic string, n int) {
	const ids = 8
	d.c.Await(2*time.Minute, d.id+" has a free packet ID", func() (free bool) {
		d.locked(func() {
			id := d.lastID%ids + 1
			if free = !slices.ContainsFunc(d.outbound, func(e *mqttExchange) bool { return e.publish.ID == id }); free {
				e := &mqttExchange{publish: mc.Publish(id, topic, fmt.Sprint(n), 2)}
				d.lastID, d.outbound = id, append(d.outbound, e)
				d.send(e, false)
			}
		})
		return free
	})
}

// state returns the payloads received by the device. idle is true if all QoS flows are complete.
func (d *mqttDevice) state() (received []string, idle bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.received), len(d.inbound)+len(d.outbound) == 0
}
