package workload

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/test/chaos/history"
	"github.com/warrenmq/warren/test/mqttclient"
)

const (
	// mqttWindow limits a publisher's messages in flight. Only 2*mqttWindow packet IDs are used, so IDs repeat often.
	mqttWindow = 8
	// A publisher sends up to maxBurst messages at once, after a pause of up to maxBurstPause.
	maxBurst      = 6
	maxBurstPause = 1400 * time.Millisecond
	// Unless mqttRole.steady is set, a client keeps a connection for up to maxLifetime. It then sends or receives up to maxLastSteps more
	// packets and drops the connection. Counting packets makes the client disconnect in the middle of QoS handshakes.
	maxLifetime  = 6 * time.Second
	maxLastSteps = 12
	pingPeriod   = time.Second
	// silenceLimit is the time after which a client gives up on an unresponsive node and reconnects. It is shorter than some node pauses,
	// so a resuming node can find stale packets on a connection that the client has already replaced.
	silenceLimit = 4 * time.Second
)

var errDropped = errors.New("dropped by the client")

// mqttClient runs an mqttRole over a series of connections, switching nodes on every reconnect.
type mqttClient struct {
	*Clients
	mqttRole
	rng     *rand.Rand
	session mqttclient.Session
	seq     int
	readers sync.WaitGroup

	// The current connection.
	conn      *mqttclient.Client
	node      int
	dropAfter time.Time
	lastSteps int
}

func (c *Clients) runMQTT(ctx context.Context, r mqttRole) {
	m := &mqttClient{Clients: c, mqttRole: r, rng: c.random(r.name), node: r.home}
	defer m.readers.Wait()
	for ctx.Err() == nil {
		conn, present, err := c.dialMQTT(ctx, m.node, r.version, mqttclient.Persistent(r.name))
		if err == nil {
			c.rec.Record(history.Event{Type: history.Resume, Client: r.name, Node: m.node, Present: present})
			err = m.serve(ctx, conn)
		}
		c.rec.Record(history.Event{Type: history.Note, Client: r.name, Node: m.node, Detail: err.Error()})
		if !errors.Is(err, errDropped) {
			sleep(ctx, retryDelay)
		}
		m.node = c.after(m.node, 1+m.rng.IntN(len(c.hosts)-1))
	}
}

// serve runs the client on conn until the connection fails or is dropped. It never sends DISCONNECT.
func (m *mqttClient) serve(ctx context.Context, conn *mqttclient.Client) error {
	m.conn, m.dropAfter, m.lastSteps = conn, time.Now().Add(m.upTo(maxLifetime)), m.rng.IntN(maxLastSteps)
	reading, stop := context.WithCancel(ctx)
	defer stop()
	linger := time.Duration(0)
	if m.rng.IntN(3) == 0 {
		linger = m.upTo(silenceLimit) // keep the old socket open, so that the next connection must take over the session
	}
	defer m.readers.Go(func() {
		sleep(ctx, linger)
		conn.Close()
	})
	packets, failed := make(chan mqttclient.Packet), make(chan error, 1)
	m.readers.Go(func() { failed <- readPackets(reading, conn, packets) })

	ping, burst := time.NewTicker(pingPeriod), time.NewTimer(m.upTo(maxBurstPause))
	defer ping.Stop()
	defer burst.Stop()
	err := m.send(m.session.Resend()...)
	for err == nil {
		select {
		case err = <-failed:
		case p := <-packets:
			err = m.handle(p)
		case <-ping.C:
			err = m.send(pingreq{})
		case <-burst.C:
			burst.Reset(m.upTo(maxBurstPause))
			err = m.publish()
		}
	}
	return err
}

func (m *mqttClient) upTo(d time.Duration) time.Duration {
	return time.Duration(m.rng.Int64N(int64(d)))
}

func readPackets(ctx context.Context, conn *mqttclient.Client, packets chan<- mqttclient.Packet) error {
	for {
		if err := conn.SetReadDeadline(time.Now().Add(silenceLimit)); err != nil {
			return err
		}
		p, err := conn.Next()
		if err != nil {
			return err
		}
		select {
		case packets <- p:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

type pingreq struct{}

func (pingreq) Append(dst []byte, _ packet.Version) []byte {
	return packet.AppendPing(dst, packet.PINGREQ)
}

// step counts one sent or received packet. It returns errDropped once the client should drop its connection.
// Clients stay connected during the drain, because resuming a QoS 2 session writes to a queue group, and the groups must become idle.
func (m *mqttClient) step() error {
	if !m.steady && !m.isDraining() && time.Now().After(m.dropAfter) {
		if m.lastSteps--; m.lastSteps < 0 {
			return errDropped
		}
	}
	return nil
}

func (m *mqttClient) send(packets ...mqttclient.Encodable) error {
	if len(packets) == 0 {
		return nil
	}
	if err := errors.Join(m.step(), m.conn.SetWriteDeadline(time.Now().Add(silenceLimit))); err != nil {
		return err
	}
	if err := m.conn.Send(packets...); err != nil {
		return err
	}
	return m.step()
}

// publish sends a burst of new messages.
func (m *mqttClient) publish() error {
	if m.topic == "" || m.isDraining() {
		return nil
	}
	var packets []mqttclient.Encodable
	for n := 1 + m.rng.IntN(maxBurst); n > 0 && m.session.InFlight() < mqttWindow; n-- {
		m.seq++
		p := &packet.Publish{QoS: m.qos, Retain: m.retain, Topic: []byte(m.topic), Payload: body(m.name, m.seq)}
		for p.ID == 0 || m.session.Uses(p.ID) {
			p.ID = uint16(1 + m.rng.IntN(2*mqttWindow))
		}
		m.rec.Record(history.Event{Type: history.Publish, Client: m.name, Seq: m.seq, Node: m.node, Queues: m.destinations()})
		m.session.Store(p)
		packets = append(packets, p)
	}
	return m.send(packets...)
}

func (m *mqttClient) handle(p mqttclient.Packet) error {
	switch p.Type {
	case packet.PINGRESP:
		return nil
	case packet.DISCONNECT:
		return fmt.Errorf("received %v", p)
	}
	o, err := m.session.Handle(p)
	if err == nil && p.Type == packet.PUBLISH && p.QoS != m.qos {
		err = fmt.Errorf("%v does not have QoS %d", p, m.qos)
	}
	if err != nil {
		m.rec.Record(history.Event{Type: history.BadPacket, Client: m.name, Node: m.node, Detail: err.Error()})
		return err
	}
	e := history.Event{Node: m.node}
	switch o.Step {
	case mqttclient.Accepted:
		e.Type, e.Open = history.Confirm, m.qos == 2
	case mqttclient.Refused:
		e.Type, e.Detail = history.Unconfirmed, p.String()
	case mqttclient.Completed:
		e.Type = history.Complete
	case mqttclient.Received:
		e.Type, e.Queue, e.Name, e.Open, e.Redelivered = history.Deliver, m.queue(), m.name, m.qos == 2, p.Dup
	case mqttclient.Released:
		e.Type, e.Queue = history.Complete, m.queue()
	}
	if o.Step != mqttclient.Nothing {
		m.recordMessage(e, o.Payload)
	}
	if o.Reply == nil {
		return m.step()
	}
	return m.send(o.Reply)
}
