package nodetest_test

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/cmd/node/nodetest"
)

const patience = 3 * time.Minute

var orders = nodetest.WithDefinitions([]byte(`{"queues": [{"vhost": "/", "name": "orders", "durable": true}]}`))

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func open(t *testing.T, n *nodetest.Node) (*amqp.Connection, *amqp.Channel) {
	t.Helper()
	conn, err := amqp.Dial(n.URL())
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	channel, err := conn.Channel()
	must(t, err)
	return conn, channel
}

func publish(t *testing.T, n *nodetest.Node, body string) {
	t.Helper()
	_, channel := open(t, n)
	must(t, channel.Confirm(false))
	confirm, err := channel.PublishWithDeferredConfirm("", "orders", false, false, amqp.Publishing{Body: []byte(body)})
	must(t, err)
	if !confirm.Wait() {
		t.Fatalf("%s did not confirm %q", n.Name, body)
	}
}

func expect(t *testing.T, n *nodetest.Node, bodies ...string) {
	t.Helper()
	_, channel := open(t, n)
	deliveries, err := channel.Consume("orders", "", true, false, false, false, nil)
	must(t, err)
	for _, want := range bodies {
		select {
		case d := <-deliveries:
			if string(d.Body) != want {
				t.Fatalf("%s delivered %q, want %q", n.Name, d.Body, want)
			}
		case <-time.After(patience):
			t.Fatalf("%s did not deliver %q", n.Name, want)
		}
	}
}

func TestKillEndsConnectionsWithoutAHandshakeAndStopDoesNot(t *testing.T) {
	t.Parallel()
	n := nodetest.Start(t, orders).Nodes[0]
	publish(t, n, "kept")
	for _, c := range []struct {
		end      func() error
		byServer bool
	}{{func() error { n.Kill(); return nil }, false}, {n.Stop, true}} {
		conn, _ := open(t, n)
		closed := conn.NotifyClose(make(chan *amqp.Error, 1))
		must(t, c.end())
		if reason := <-closed; reason == nil || reason.Server != c.byServer {
			t.Errorf("the connection ended with %v, want connection.close from the server: %v", reason, c.byServer)
		}
		if _, err := net.Dial("tcp", n.AMQPAddr); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("connecting to a node that is down: %v, want a refusal", err)
		}
		must(t, n.Restart())
	}
	expect(t, n, "kept")
}

func TestClusterSurvivesOneKillAndRestartsAfterLosingAllNodes(t *testing.T) {
	t.Parallel()
	c := nodetest.Start(t, nodetest.WithNodes(3), orders)
	publish(t, c.Nodes[0], "1")
	c.Nodes[0].Kill()
	publish(t, c.Nodes[1], "2")
	must(t, c.Nodes[0].Restart())
	publish(t, c.Nodes[0], "3")
	for _, n := range c.Nodes {
		n.Kill()
	}
	must(t, c.Restart())
	expect(t, c.Nodes[2], "1", "2", "3")
	if urls := c.URLs(); len(urls) != 3 || urls[0] != c.URL() || urls[2] != c.Nodes[2].URL() {
		t.Errorf("URLs() = %v", urls)
	}
}

func TestOptionalProtocolsAndSettings(t *testing.T) {
	t.Parallel()
	named := nodetest.WithConfig(func(c *node.Config) { c.ClusterName = "shop" })
	n := nodetest.Start(t, nodetest.WithMQTT(), nodetest.WithSTOMP(), named).Nodes[0]
	for _, c := range []struct{ address, request, response string }{
		{n.MQTTAddr, "\x10\x1b\x00\x04MQTT\x04\xc2\x00\x3c\x00\x01c\x00\x05guest\x00\x05guest", "\x20\x02\x00\x00"},
		{n.STOMPAddr, "CONNECT\naccept-version:1.2\nlogin:guest\npasscode:guest\n\n\x00", "CONNECTED"},
	} {
		conn, err := net.Dial("tcp", c.address)
		must(t, err)
		defer conn.Close()
		must(t, conn.SetDeadline(time.Now().Add(patience)))
		_, err = io.WriteString(conn, c.request)
		must(t, err)
		got, err := bufio.NewReader(conn).Peek(len(c.response))
		if string(got) != c.response {
			t.Errorf("response to %q: %q, %v, want %q", c.request, got, err, c.response)
		}
	}

	request, err := http.NewRequest(http.MethodGet, n.ManagementURL()+"/api/cluster-name", nil)
	must(t, err)
	request.SetBasicAuth("guest", "guest")
	response, err := http.DefaultClient.Do(request)
	must(t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || !strings.Contains(string(body), `"shop"`) {
		t.Errorf("GET /api/cluster-name: %s, %v", body, err)
	}
}

func TestBadOptionsAreReported(t *testing.T) {
	t.Parallel()
	for want, option := range map[string]nodetest.Option{
		"use 1 to 9 nodes":      nodetest.WithNodes(0),
		"definitions 1 of 1":    nodetest.WithDefinitions([]byte(`{"queues": [{"vhost": "missing", "name": "q"}]}`)),
		"not a valid node name": nodetest.WithConfig(func(c *node.Config) { c.Name = "a b" }),
	} {
		if c, err := nodetest.New(option); c != nil || err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("New: %v, want an error with %q", err, want)
		}
	}
}

// The test is not parallel, because it counts the goroutines of the whole process.
func TestCloseLeavesNothingBehind(t *testing.T) {
	before := runtime.NumGoroutine()
	c, err := nodetest.New()
	must(t, err)
	n := c.Nodes[0]
	if err := n.Restart(); err == nil {
		t.Error("Restart of a running node succeeded")
	}
	must(t, c.Close())
	must(t, c.Close())
	if err := n.Restart(); err == nil {
		t.Error("Restart after Close succeeded")
	}
	if _, err := os.Stat(n.DataDir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the data directory after Close: %v", err)
	}
	for deadline := time.Now().Add(patience); runtime.NumGoroutine() > before; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			stacks := make([]byte, 1<<20)
			t.Fatalf("%d goroutines, want %d:\n%s", runtime.NumGoroutine(), before, stacks[:runtime.Stack(stacks, true)])
		}
	}
}

// BenchmarkStart measures the time until a cluster is ready, and reports the time for Close separately.
func BenchmarkStart(b *testing.B) {
	for name, nodes := range map[string]int{"one": 1, "three": 3} {
		b.Run(name, func(b *testing.B) {
			var closing time.Duration
			for b.Loop() {
				c, err := nodetest.New(nodetest.WithNodes(nodes))
				must(b, err)
				b.StopTimer()
				started := time.Now()
				must(b, c.Close())
				closing += time.Since(started)
				b.StartTimer()
			}
			b.ReportMetric(float64(closing.Milliseconds())/float64(b.N), "ms/close")
		})
	}
}
