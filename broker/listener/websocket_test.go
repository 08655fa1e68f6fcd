package listener

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gobwas/ws"

	"github.com/warrenmq/warren/broker/listener/httpserver"
	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/broker/tlsfiles/tlstest"
)

// wsRig serves one WebSocket endpoint on every kind of port. Its shared ports allow one HTTP connection.
type wsRig struct {
	t     *testing.T
	addrs map[string]net.Addr
	tls   *tls.Config // for clients
	stop  context.CancelFunc
}

var portKinds = []string{"dedicated", "dedicated PROXY TLS", "shared", "shared TLS"}

func newWSRig(t *testing.T, cfg Config, opts WebSocketOptions, handle Handler) *wsRig {
	t.Helper()
	must := func(err error) {
		if err != nil {
			t.Helper()
			t.Fatal(err)
		}
	}
	ca, dir := tlstest.NewCA(t), t.TempDir()
	files := tlsfiles.Files{Cert: filepath.Join(dir, "cert"), Key: filepath.Join(dir, "key"), CA: filepath.Join(dir, "ca")}
	ca.Write(t, files, "server", time.Now())
	serverTLS, err := files.Config()
	must(err)
	shared, err := httpserver.Listen(func(string) (net.Listener, error) { return listenLoopback(t), nil }, "plain", "secure", files)
	must(err)
	cfg.HandshakeTimeout, cfg.TLSTimeout = time.Hour, time.Hour
	w, err := newTestServer(t, cfg).NewWebSocket(handle, opts)
	must(err)

	plain, secure := listenLoopback(t), listenLoopback(t)
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		if err := w.Serve(ctx, Endpoint{Listener: plain}, Endpoint{secure, serverTLS, ProxyProtocol{On: true}}); err != nil {
			t.Error(err)
		}
	})
	running.Go(func() { shared.Serve(t.Context(), &http.Server{Handler: w}, 1, 0) })
	return &wsRig{t: t, stop: stop, tls: &tls.Config{RootCAs: ca.Roots(), ServerName: "localhost"}, addrs: map[string]net.Addr{
		"dedicated": plain.Addr(), "dedicated PROXY TLS": secure.Addr(), "shared": shared.Plain.Addr(), "shared TLS": shared.Secure.Addr(),
	}}
}

// upgradeRequest returns a request that uses the example key from RFC 6455, section 1.3.
func upgradeRequest(headers ...string) string {
	return "GET /ws?x=1 HTTP/1.1\r\nHost: mq\r\nConnection: keep-alive, Upgrade\r\nUpgrade: WebSocket\r\nSec-WebSocket-Version: 13\r\n" +
		"Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n" + strings.Join(append(headers, "\r\n"), "\r\n")
}

type wsClient struct {
	*bufio.Reader
	net.Conn
	t *testing.T
}

func (c *wsClient) Read(p []byte) (int, error) { return c.Reader.Read(p) }

func (r *wsRig) send(port, request string) *wsClient {
	r.t.Helper()
	nc := dial(r.t, r.addrs[port])
	if strings.Contains(port, "PROXY") {
		io.WriteString(nc, "PROXY TCP4 192.0.2.1 198.51.100.1 56324 15674\r\n")
	}
	if strings.Contains(port, "TLS") {
		nc = tls.Client(nc, r.tls)
	}
	if _, err := io.WriteString(nc, request); err != nil {
		r.t.Fatal(err)
	}
	return &wsClient{bufio.NewReader(nc), nc, r.t}
}

func (c *wsClient) expectResponse(status int, text string) http.Header {
	c.t.Helper()
	r, err := http.ReadResponse(c.Reader, nil)
	if err != nil {
		c.t.Fatal(err)
	}
	if body, err := io.ReadAll(r.Body); err != nil || r.StatusCode != status || !strings.Contains(string(body), text) {
		c.t.Fatalf("got %s %q, %v; want %d with %q", r.Status, body, err, status, text)
	}
	return r.Header
}

func (c *wsClient) expectClose(payload string) {
	c.t.Helper()
	expectFrame(c.t, c, ws.OpClose, payload)
	if rest, err := io.ReadAll(c); len(rest) > 0 || err != nil {
		c.t.Fatalf("after the close frame: %q, %v", rest, err)
	}
	c.Close()
}

// echo logs the client in, echoes its input, and writes a final message when the input ends or ctx is done.
func echo(ctx context.Context, c *Conn) {
	c.LoggedIn()
	defer context.AfterFunc(ctx, func() { c.SetReadDeadline(time.Unix(1, 0)) })()
	io.Copy(c, c)
	io.WriteString(c, "goodbye")
}

func TestWebSocketOnEveryKindOfPort(t *testing.T) {
	opts := WebSocketOptions{
		Subprotocols: []string{"v12.stomp", "v11.stomp", "v10.stomp"}, TextFrames: true, HTTPAuth: true,
		Header: http.Header{"Strict-Transport-Security": {"max-age=1"}},
	}
	rig := newWSRig(t, Config{}, opts, func(ctx context.Context, c *Conn) {
		fmt.Fprint(c, c.WebSocket, c.TLS != nil, " ", c.Credentials.User, ":", c.Credentials.Password, "@", c.Credentials.Address())
		echo(ctx, c)
	})
	for _, port := range portKinds {
		c := rig.send(port, upgradeRequest("Sec-WebSocket-Protocol: v10.stomp", "Sec-WebSocket-Protocol: other, v11.stomp",
			"Sec-WebSocket-Extensions: permessage-deflate", "Authorization: Basic dTpw")+frame(ws.OpBinary, true, "early"))
		h := c.expectResponse(http.StatusSwitchingProtocols, "")
		for name, want := range map[string]string{
			"Sec-WebSocket-Accept": "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=", "Sec-WebSocket-Protocol": "v11.stomp", "Sec-WebSocket-Extensions": "", "Strict-Transport-Security": "max-age=1",
		} {
			if got := h.Get(name); got != want {
				t.Errorf("%s: %s is %q, want %q", port, name, got, want)
			}
		}
		address := map[bool]string{true: "192.0.2.1", false: "127.0.0.1"}[strings.Contains(port, "PROXY")]
		expectFrame(t, c, ws.OpText, fmt.Sprint("true ", strings.Contains(port, "TLS"), " u:p@", address))
		expectFrame(t, c, ws.OpText, "early")
		io.WriteString(c, frame(ws.OpPing, true, "ping"))
		expectFrame(t, c, ws.OpPong, "ping")
		io.WriteString(c, frame(ws.OpClose, true, "\x03\xe9"))
		expectFrame(t, c, ws.OpText, "goodbye")
		c.expectClose("\x03\xe9")
	}
}

// The rig's shared ports have a limit of one HTTP connection. Later clients can connect only if upgraded connections are exempt from that
// limit.
func TestWebSocketsCloseWhenServeStops(t *testing.T) {
	rig := newWSRig(t, Config{}, WebSocketOptions{}, echo)
	var clients []*wsClient
	for _, port := range append(portKinds, "shared") {
		c := rig.send(port, upgradeRequest())
		c.expectResponse(http.StatusSwitchingProtocols, "")
		io.WriteString(c, frame(ws.OpBinary, true, "x"))
		expectFrame(t, c, ws.OpBinary, "x") // the handler is running; before that, a stop only closes the socket
		clients = append(clients, c)
	}
	rig.send("dedicated", "GET /ws HTTP/1.1\r\n") // this incomplete request must not delay Serve's return
	rig.stop()
	for _, c := range clients {
		expectFrame(t, c, ws.OpBinary, "goodbye")
		c.expectClose(normalClosure)
	}
}

func TestUpgradeIsRefusedAfterServeStops(t *testing.T) {
	w, err := newTestServer(t, Config{}).NewWebSocket(echo, WebSocketOptions{})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := w.Serve(ctx); err != nil {
		t.Fatal(err)
	}
	ln := listenLoopback(t)
	go http.Serve(ln, w)
	rig := &wsRig{t: t, addrs: map[string]net.Addr{"shared": ln.Addr()}}
	rig.send("shared", upgradeRequest()).expectResponse(http.StatusServiceUnavailable, "not running")
}

func TestWebSocketProtocolErrorFlushesOutputBeforeTheCloseFrame(t *testing.T) {
	rig := newWSRig(t, Config{}, WebSocketOptions{RejectText: true}, echo)
	c := rig.send("shared", upgradeRequest())
	c.expectResponse(http.StatusSwitchingProtocols, "")
	io.WriteString(c, frame(ws.OpText, true, strings.Repeat("unread", 20_000)))
	expectFrame(t, c, ws.OpBinary, "goodbye")
	c.expectClose("\x03\xeb")
}

func TestUpgradeRefusals(t *testing.T) {
	rig := newWSRig(t, Config{}, WebSocketOptions{
		Subprotocols: []string{"mqtt", "mqttv3.1"}, RequireSubprotocol: true, HTTPAuth: true,
		Origins: []string{"https://app.example"}, OriginsSetting: "allow_origins",
		Available: func() error { return errors.New("drained") },
	}, echo)
	const mqtt = "Sec-WebSocket-Protocol: mqtt"
	both, dedicated := []string{"dedicated", "shared"}, []string{"dedicated"}
	for _, tt := range []struct {
		ports   []string
		request string
		status  int
		text    string
	}{
		{both, "GET /ws HTTP/1.1\r\nHost: mq\r\n\r\n", 426, "upgrade to WebSocket"},
		{both, strings.Replace(upgradeRequest(mqtt), "Version: 13", "Version: 8", 1), 426, "version 13"},
		{both, strings.Replace(upgradeRequest(mqtt), "ZQ==", "", 1), 400, "Sec-WebSocket-Key"},
		{both, upgradeRequest("Sec-WebSocket-Protocol: amqp"), 400, "mqtt or mqttv3.1"},
		{both, upgradeRequest(mqtt, "Origin: https://other.example"), 403, `origin "https://other.example" is not allowed; add it to allow_origins`},
		{both, upgradeRequest(mqtt, "Authorization: Bearer x"), 400, "Basic"},
		{both, upgradeRequest(mqtt, "Origin: https://app.example"), 503, "drained"},
		{dedicated, strings.Replace(upgradeRequest(mqtt), "/ws", "/mqtt", 1), 404, "/ws"},
		{dedicated, "CONNECT\naccept-version:1.2\n\n\x00", 400, "only WebSocket"},
		{dedicated, upgradeRequest("Cookie: " + strings.Repeat("x", maxRequestBytes)), 431, "larger"},
	} {
		for _, port := range tt.ports {
			c := rig.send(port, tt.request)
			c.expectResponse(tt.status, tt.text)
			c.Close()
		}
	}
}

func TestClientWithANonLocalhostOriginIsNotTreatedAsLoopback(t *testing.T) {
	rig := newWSRig(t, Config{}, WebSocketOptions{}, func(_ context.Context, c *Conn) { fmt.Fprint(c, isLoopback(c.RemoteAddr())) })
	for origin, want := range map[string]string{"http://mq": "false", "http://localhost:3000": "true"} {
		c := rig.send("shared", upgradeRequest("Origin: "+origin))
		c.expectResponse(http.StatusSwitchingProtocols, "")
		expectFrame(t, c, ws.OpBinary, want)
	}
}

func TestUpgradedConnectionsCountAgainstTheHandshakeLimits(t *testing.T) {
	loginOnInput := func(_ context.Context, c *Conn) {
		c.Read(make([]byte, 1))
		c.LoggedIn()
	}
	rig := newWSRig(t, Config{MaxHandshakesPerAddress: 1}, WebSocketOptions{}, loginOnInput)
	rig.send("dedicated", upgradeRequest()).expectResponse(http.StatusSwitchingProtocols, "")
	rig.send("shared", upgradeRequest()).expectResponse(http.StatusServiceUnavailable, "too many pending logins")

	rig = newWSRig(t, Config{MaxHandshakes: 1}, WebSocketOptions{}, loginOnInput)
	first := rig.send("shared", upgradeRequest())
	first.expectResponse(http.StatusSwitchingProtocols, "")
	second := rig.send("shared", upgradeRequest())
	second.SetReadDeadline(time.Now().Add(20 * time.Millisecond))
	if _, err := second.Conn.Read(make([]byte, 1)); err == nil {
		t.Fatal("a second client got a response while the only slot was taken")
	}
	second.SetReadDeadline(time.Time{})
	io.WriteString(first, frame(ws.OpBinary, true, "x"))
	second.expectResponse(http.StatusSwitchingProtocols, "")
}

func TestWebSocketUpgradeReturns503WhenTooManyUpgradesArePending(t *testing.T) {
	s := newTestServer(t, Config{})
	s.waitingUpgrades = nil // a nil channel acts as a full semaphore
	w, err := s.NewWebSocket(echo, WebSocketOptions{})
	if err != nil {
		t.Fatal(err)
	}
	ln := listenLoopback(t)
	go http.Serve(ln, w)
	rig := &wsRig{t: t, addrs: map[string]net.Addr{"shared": ln.Addr()}}
	rig.send("shared", upgradeRequest()).expectResponse(http.StatusServiceUnavailable, "too many pending logins")
}

func TestWaitingUpgradesFollowTheHandshakeLimit(t *testing.T) {
	for handshakes, want := range map[int]int{0: maxWaitingUpgrades, 128: 64} { // a node with 1,024 file descriptors has 128
		if got := cap(newTestServer(t, Config{MaxHandshakes: handshakes}).waitingUpgrades); got != want {
			t.Errorf("with %d handshakes, %d upgrades may wait, want %d", handshakes, got, want)
		}
	}
}
