package node_test

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/websocket"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/broker/tlsfiles/tlstest"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/cmd/plugins"
	"github.com/warrenmq/warren/test/live"
	"github.com/warrenmq/warren/test/ports"
)

// greetings maps each protocol to a client's first bytes and the expected prefix of the response.
var greetings = map[string]struct{ send, want, subprotocol string }{
	"stomp": {"CONNECT\naccept-version:1.2\n\n\x00", "CONNECTED\n", "v12.stomp"},
	"mqtt":  {"\x10\x0c\x00\x04MQTT\x04\x02\x00\x00\x00\x00", "\x20\x02\x00\x00", "mqtt"},
	"amqp":  {"AMQP\x00\x00\x09\x01", "\x01\x00\x00", "amqp"},
}

// route is a way to reach a protocol.
type route struct {
	protocol, address string
	proxy             bool
	tls               *tls.Config
	path              string // WebSocket path, or "" if the route does not use WebSocket
}

// connect opens a connection and logs in. For AMQP, it only waits for the server's first frame.
func (r route) connect(t *testing.T) (net.Conn, error) {
	c, err := net.Dial("tcp", r.address)
	if err != nil {
		return nil, err
	}
	socket, greeting := c, greetings[r.protocol]
	t.Cleanup(func() { socket.Close() })
	if err = c.SetDeadline(time.Now().Add(live.Patience)); err == nil && r.proxy {
		_, err = fmt.Fprintf(c, "PROXY TCP4 127.0.0.2 127.0.0.1 %d %d\r\n", c.LocalAddr().(*net.TCPAddr).Port, c.RemoteAddr().(*net.TCPAddr).Port)
	}
	tickets := tls.NewLRUClientSessionCache(1)
	if r.tls != nil {
		config := r.tls.Clone()
		config.ClientSessionCache = tickets
		c = tls.Client(c, config)
	}
	if err == nil && r.path != "" {
		c, err = upgrade(c, "ws://"+r.address+r.path, greeting.subprotocol)
	}
	if err == nil {
		_, err = io.WriteString(c, greeting.send)
	}
	got := make([]byte, len(greeting.want))
	if err == nil {
		_, err = io.ReadFull(c, got)
	}
	if err == nil && string(got) != greeting.want {
		t.Errorf("%+v responds with %q, want %q", r, got, greeting.want)
	}
	if err == nil && r.tls != nil {
		_, received := tickets.Get(r.tls.ServerName)
		if want := r.protocol != "stomp" || r.path != ""; received != want {
			t.Errorf("%+v sent a session ticket: %t, want %t", r, received, want)
		}
	}
	return c, err
}

func upgrade(c net.Conn, url, subprotocol string) (net.Conn, error) {
	cfg, err := websocket.NewConfig(url, "http://localhost")
	if err != nil {
		return nil, err
	}
	cfg.Protocol = []string{subprotocol}
	ws, err := websocket.NewClient(cfg, c)
	if err != nil {
		return nil, err
	}
	ws.PayloadType = websocket.BinaryFrame
	return ws, nil
}

// protocolNode is a node that serves every protocol on every transport.
type protocolNode struct {
	live.Node // the node's HTTP address includes the path prefix
	routes    map[string]route
}

// startProtocolNode starts a protocolNode and checks the listeners that the node reports.
func startProtocolNode(t *testing.T) protocolNode {
	dir, ca := t.TempDir(), tlstest.NewCA(t)
	files := tlsfiles.Files{Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem"), CA: filepath.Join(dir, "ca.pem")}
	ca.Write(t, files, "n1", time.Now())
	secure := &tls.Config{RootCAs: ca.Roots(), ServerName: "localhost"}
	a, err := ports.Addresses(8) // use fixed ports: draining the node closes its listeners, and another process could then take an ephemeral port
	if err != nil {
		t.Fatal(err)
	}
	cfg := node.Config{TLS: files, Protocols: node.Protocols{
		Plugins:  []string{plugins.WebAMQP},
		STOMP:    node.Listeners{Listen: a[0], TLSListen: a[1]},
		MQTT:     node.Listeners{Listen: a[2], TLSListen: a[3], Proxy: true},
		WebSTOMP: node.WebListeners{Listeners: node.Listeners{Listen: a[4], TLSListen: a[5], Proxy: true}, Path: "/other"},
		WebMQTT:  node.WebListeners{Listeners: node.Listeners{Listen: a[6], TLSListen: a[7]}},
	}}
	cfg.Management.Front.Prefix, cfg.LoopbackUsers = "/mq", []string{}
	n := live.Start(t, cfg, "n1")[0]
	routes := map[string]route{
		"stomp": {"stomp", a[0], false, nil, ""}, "stomp/ssl": {"stomp", a[1], false, secure, ""},
		"mqtt": {"mqtt", a[2], true, nil, ""}, "mqtt/ssl": {"mqtt", a[3], true, secure, ""},
		"http/web-stomp": {"stomp", a[4], true, nil, "/other"}, "https/web-stomp": {"stomp", a[5], true, secure, "/other"},
		"http/web-mqtt": {"mqtt", a[6], false, nil, "/ws"}, "https/web-mqtt": {"mqtt", a[7], false, secure, "/ws"},
	}
	api := n
	api.HTTP += "/mq"
	listed := listeners(t, api)
	for name, r := range routes {
		if listed[name] != r.address {
			t.Errorf("listener %s is reported at %q, want %s", name, listed[name], r.address)
		}
	}
	for protocol := range greetings {
		routes["/ws/"+protocol] = route{protocol: protocol, address: n.HTTP, path: "/mq/ws/" + protocol}
	}
	return protocolNode{api, routes}
}

func (n protocolNode) connectAll(t *testing.T) map[string]net.Conn {
	t.Helper()
	conns := make(map[string]net.Conn)
	for name, r := range n.routes {
		var err error
		if conns[name], err = r.connect(t); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
	}
	return conns
}

func (n protocolNode) wantClosed(t *testing.T, conns map[string]net.Conn, protocols ...string) {
	t.Helper()
	for name, r := range n.routes {
		if !slices.Contains(protocols, r.protocol) {
			continue
		}
		if _, err := io.Copy(io.Discard, conns[name]); err != nil {
			t.Errorf("the connection to %s was not closed: %v", name, err)
		}
		conns[name].Close()
		if _, err := r.connect(t); err == nil {
			t.Errorf("%s still accepts clients", name)
		}
	}
}

func (n protocolNode) get(t *testing.T, path string, status int) string {
	t.Helper()
	r, err := http.Get("http://guest:guest@" + n.HTTP + path)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	if err != nil || r.StatusCode != status {
		t.Errorf("%s: %s %s, %v; want status %d", path, r.Status, body, err, status)
	}
	return string(body)
}

func TestProtocolsAreServedOnEveryTransport(t *testing.T) {
	n := startProtocolNode(t)
	socket := control.NewClient(n.Dir)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	conns := n.connectAll(t)
	n.get(t, "/api/health/checks/protocol-listener/mqtt311,stomps,web-mqtt,web_stomp+tls", http.StatusOK)
	if expiring := n.get(t, "/api/health/checks/certificate-expiration/200/years", http.StatusServiceUnavailable); strings.Count(expiring, `"protocol"`) != 4 {
		t.Errorf("want the 4 TLS listeners in %s", expiring)
	}
	maintenance := control.Path("warren", "nodes", n.Name, "maintenance")
	must(socket.Send(t.Context(), http.MethodPut, maintenance, nil))
	n.wantClosed(t, conns, "stomp", "mqtt")
	n.get(t, "/ws/amqp", http.StatusServiceUnavailable)
	must(socket.Delete(t.Context(), maintenance, ""))

	conns = n.connectAll(t)
	must(socket.Post(t.Context(), "/plugins", plugins.Change{Disable: []string{plugins.MQTT, plugins.WebAMQP}}, nil))
	n.wantClosed(t, conns, "mqtt", "amqp")
	if why := n.get(t, "/ws/mqtt", http.StatusNotFound); !strings.Contains(why, "rabbitmq-plugins enable rabbitmq_mqtt") {
		t.Errorf("the 404 does not say how to enable MQTT: %s", why)
	}
	var described struct {
		Plugins []string `json:"enabled_plugins"`
	}
	must(json.Unmarshal([]byte(n.get(t, "/api/nodes/n1", http.StatusOK)), &described))
	if got := plugins.WithDependencies(described.Plugins); !slices.Equal(got, []string{plugins.STOMP, plugins.WebSTOMP}) {
		t.Errorf("enabled plugins %q", got)
	}
	must(socket.Post(t.Context(), "/plugins", plugins.Change{Enable: []string{plugins.WebMQTT, plugins.WebAMQP}}, nil))
	n.connectAll(t)
}
