//go:build system

package sim

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/protocol/amqp10/amqp10test"
	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
	streamclient "github.com/warrenmq/warren/internal/broker/stream/client"
	"github.com/warrenmq/warren/test/chaos/workload"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

func withEveryProtocol(c *Cluster) {
	c.protocols, c.serveHTTP = []string{workload.STOMP, workload.MQTT, workload.Streams}, true
}

// waitingClients are connections to one node that only wait to be closed.
type waitingClients struct {
	t    *testing.T
	m    *Machine
	ends map[string]chan string // receives the server's last output when the named connection has ended
}

func waitingOn(t *testing.T, m *Machine) *waitingClients {
	return &waitingClients{t: t, m: m, ends: make(map[string]chan string)}
}

func (w *waitingClients) check(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *waitingClients) DialContext(ctx context.Context, _, address string) (net.Conn, error) {
	return w.m.c.network.Dialer("waiting")(ctx, address)
}

func (w *waitingClients) dial(port string) net.Conn {
	nc, err := w.DialContext(w.t.Context(), "tcp", w.m.host+port)
	w.check(err)
	w.t.Cleanup(func() { nc.Close() })
	return nc
}

func (w *waitingClients) watch(name string, awaitEnd func() string) {
	end := make(chan string, 1)
	w.ends[name] = end
	go func() { end <- awaitEnd() }()
}

func (w *waitingClients) watchSocket(name string, nc net.Conn) {
	w.check(nc.SetDeadline(time.Time{}))
	w.watch(name, func() string {
		rest, err := io.ReadAll(nc)
		return fmt.Sprintf("%q, %v", rest, err)
	})
}

// amqp091 returns a channel that reports basic.cancel.
func (w *waitingClients) amqp091(name string, methods ...wire.Method) (cancelled chan struct{}) {
	nc := w.dial(amqpPort)
	cancelled = make(chan struct{}, len(methods))
	cl := &Client{writing: make(chan struct{}, 1), nc: nc, replies: make(chan wire.Method, 1), ended: make(chan struct{})}
	cl.events.deliver = func(*Client, *wire.BasicDeliver, string) {}
	cl.events.cancelled = func() { cancelled <- struct{}{} }
	w.check(cl.open())
	go cl.beat()
	w.check(cl.CallAll(methods...))
	w.watch(name, func() string {
		<-cl.ended
		return cl.err.Error()
	})
	return cancelled
}

// amqp10 creates a dynamic node, without consuming from it.
func (w *waitingClients) amqp10() {
	nc := w.dial(amqpPort)
	k := amqp10test.New(w.t, nc).Connect()
	attach := amqp10test.SenderAttach(0, "")
	attach.Target = &wire10.Target{Dynamic: true, Capabilities: []wire10.Symbol{"temporary-queue"}}
	k.Send(0, attach)
	amqp10test.Expect[*wire10.Attach](k)
	w.watchSocket("AMQP 1.0", nc)
}

const stompSubscriber = "CONNECT\nlogin:guest\npasscode:guest\n\n\x00SUBSCRIBE\nid:1\ndestination:/topic/t\nreceipt:!\n\n\x00"

func (w *waitingClients) stomp(name string, nc net.Conn, frames string) {
	_, err := io.WriteString(nc, frames)
	w.check(err)
	for r, line := bufio.NewReader(nc), ""; line != "receipt-id:!\n"; {
		line, err = r.ReadString('\n')
		w.check(err)
	}
	w.watchSocket(name, nc)
}

// upgrade requests a WebSocket for STOMP on the management port.
func (w *waitingClients) upgrade() (nc net.Conn, status int) {
	nc = w.dial(":" + workload.HTTPPort)
	_, err := io.WriteString(nc, "GET /ws/stomp HTTP/1.1\r\nHost: node\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"+
		"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n")
	w.check(err)
	response, err := http.ReadResponse(bufio.NewReader(nc), nil)
	w.check(err)
	defer response.Body.Close()
	return nc, response.StatusCode
}

func (w *waitingClients) mqtt(name string, v packet.Version, qos packet.Options) {
	nc := w.dial(mqttPort)
	k := mc.New(nc, v)
	_, err := k.Connect(mc.Clean(name + w.m.Name))
	w.check(err)
	w.check(k.Send(mc.Subscribe("t", qos)))
	_, err = k.Next()
	w.check(err)
	w.watchSocket(name, nc)
}

func (w *waitingClients) stream() {
	uri, err := streamclient.ParseURI("rabbitmq-stream://guest:guest@" + w.m.host + ":" + workload.StreamPort)
	w.check(err)
	k, err := streamclient.Dial(w.t.Context(), streamclient.Config{URI: uri, Dialer: w})
	w.check(err)
	w.t.Cleanup(k.Abort)
	w.watch("stream", func() string { return fmt.Sprint(k.Receive()) })
}

// withTransientQueues connects a client of each protocol that can have a transient queue.
func (w *waitingClients) withTransientQueues() *waitingClients {
	w.amqp091("AMQP 0-9-1", &wire.QueueDeclare{Exclusive: true})
	w.amqp10()
	w.stomp("STOMP", w.dial(":"+workload.STOMPPort), stompSubscriber)
	ws, _ := w.upgrade()
	w.stomp("Web STOMP", ws, string([]byte{0x81, 0x80 | byte(len(stompSubscriber)), 0, 0, 0, 0})+stompSubscriber)
	w.mqtt("MQTT 5", packet.V5, 1)
	w.mqtt("MQTT 3, QoS 0", packet.V311, 0)
	w.mqtt("MQTT 3, QoS 1", packet.V311, 1)
	return w
}

func (w *waitingClients) wantOpen() {
	w.t.Helper()
	for name, end := range w.ends {
		if len(end) > 0 {
			w.t.Errorf("%s on %s was closed: %s", name, w.m.Name, <-end)
		}
	}
}

// wantClosed checks that each connection has ended with one of the reasons. MQTT 3 and stream clients see only a closed socket.
func (w *waitingClients) wantClosed(reasons ...string) {
	w.t.Helper()
	for name, end := range w.ends {
		if len(end) == 0 {
			w.t.Errorf("%s on %s is still open", name, w.m.Name)
			continue
		}
		got, silent := <-end, name == "stream" || strings.HasPrefix(name, "MQTT 3")
		if !silent && !slices.ContainsFunc(reasons, func(r string) bool { return strings.Contains(got, r) }) {
			w.t.Errorf("%s on %s ended with %s, want one of %q", name, w.m.Name, got, reasons)
		}
	}
}
