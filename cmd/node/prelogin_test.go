package node_test

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/auth/oauth2"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/cmd/plugins"
	"github.com/warrenmq/warren/test/live"
	"github.com/warrenmq/warren/test/ports"
)

// secret stands for a password that a faulty client sends in the wrong place.
const secret = "hunter2-swordfish"

// quotesSecret reports whether text has the beginning of the secret in any notation that errors use.
func quotesSecret(text string) bool {
	part := []byte(secret[:6])
	octets := strings.ReplaceAll(strings.Trim(fmt.Sprint(part), "[]"), " ", ",")
	for _, notation := range []string{string(part), fmt.Sprintf("%x", part), fmt.Sprintf("% x", part), octets, base64.StdEncoding.EncodeToString(part)} {
		if strings.Contains(text, notation) {
			return true
		}
	}
	return false
}

// probe is the complete input of a client that does not get to log in.
type probe struct {
	listener, send string
	want           string // text in the response or the client's log lines; it shows that the input reached the intended check
}

func amqp091Probes() []probe {
	frame := func(kind uint8, channel uint16, payload string) string {
		return wire.ProtocolHeader + string(wire.AppendFrame(nil, kind, channel, []byte(payload)))
	}
	startOk := func(mechanism, response string) string {
		m := &wire.ConnectionStartOk{Mechanism: mechanism, Response: []byte(response)}
		return wire.ProtocolHeader + string(wire.AppendMethodFrame(nil, 0, m))
	}
	const ids = "\x00\x0a\x00\x0b"
	return []probe{
		{"amqp", secret, "protocol header"},
		{"amqp", wire.ProtocolHeader + secret, "frame_too_large"},
		{"amqp", frame(wire.FrameBody, 0, secret), "UNEXPECTED_FRAME"},
		{"amqp", frame(wire.FrameMethod, 1, ids+secret), "UNEXPECTED_FRAME"},
		{"amqp", frame(9, 0, secret), "unknown_frame"},
		{"amqp", strings.TrimSuffix(frame(wire.FrameMethod, 0, ids+secret), "\xce") + "?", "invalid_frame_end_marker"},
		{"amqp", frame(wire.FrameMethod, 0, ids+"\x00\x00\x00\x00\x05PLAIN\x00\x00\x00\xff\x00shop\x00"+secret), "cannot decode"},
		{"amqp", frame(wire.FrameMethod, 0, secret), "unknown method"},
		{"amqp", startOk(secret, ""), "unknown authentication mechanism"},
		{"amqp", startOk("PLAIN\x00shop\x00"+secret, ""), "unknown authentication mechanism"},
		{"amqp", startOk("CRAM-MD5", secret), "unknown authentication mechanism 'CRAM-MD5'"},
		{"amqp", startOk("PLAIN", "shop:"+secret), "response invalid"},
		{"amqp", startOk("AMQPLAIN", "\x08PASSWORDS\x00\x00\x00\xff"+secret), "AMQPLAIN"},
		{"amqp", startOk("PLAIN", "\x00shop\x00"+secret), "user 'shop'"},
	}
}

func amqp10Probes() []probe {
	init := func(mechanism, response string) string {
		return wire10.HeaderSASL + string(wire10.AppendFrame(nil, 0, &wire10.SASLInit{Mechanism: wire10.Symbol(mechanism), InitialResponse: []byte(response)}))
	}
	frame := func(body string) string {
		return wire10.HeaderSASL + string(binary.BigEndian.AppendUint32(nil, uint32(8+len(body)))) + "\x02\x01\x00\x00" + body
	}
	return []probe{
		{"amqp", wire10.HeaderAMQP + secret, "requires SASL"},
		{"amqp", wire10.HeaderSASL + secret, "frame size"},
		{"amqp", frame(secret), "decode-error"},
		{"amqp", frame("\x00\xa3\x11" + secret + "\x45"), "unknown type"},
		{"amqp", frame("\x00\x80" + secret[:8] + "\x45"), "unknown type"},
		{"amqp", frame("\x00\x53\x41\xc0\x14\x01\xa0\x11" + secret), "sasl-init"},
		{"amqp", init(secret, ""), "unknown authentication mechanism"},
		{"amqp", init("PLAIN", secret), "response invalid"},
		{"amqp", init("PLAIN", "\x00shop\x00"+secret), "user 'shop'"},
		{"amqp", init("PLAIN", "\x00guest\x00guest") + secret, "protocol header"},
	}
}

func stompProbes() []probe {
	return []probe{
		{"stomp", "CONNECT\nlogin:shop\npasscode=" + secret + "\n\n\x00", "header 2 has no colon"},
		{"stomp", "CONNECT\nlogin:shop\rpasscode:" + secret + "\n\n\x00", "carriage return"},
		{"stomp", "CONNECT\rpasscode:" + secret + "\n\n\x00", "carriage return"},
		{"stomp", "connect\npasscode " + secret + "\n\n\x00", "no colon"},
		{"stomp", "CONNECT\npasscode:" + secret + "\x00", "the frame ends"},
		{"stomp", "CONNECT\nheart-beat:0,0 passcode:" + secret + "\n\n\x00", "heart-beat"},
		{"stomp", "CONNECT\naccept-version:" + secret + "\n\n\x00", "Version mismatch"},
		{"stomp", "SEND\ncontent-length:" + secret + "\n\n\x00", "content-length"},
		{"stomp", secret + "\n\n\x00", "Illegal command"},
		{"stomp", "CONNECT\nlogin:shop\npasscode:" + secret + "\n\n\x00", "user 'shop'"},
	}
}

func mqttProbes() []probe {
	field := func(s string) string { return "\x00" + string(rune(len(s))) + s }
	connect := func(body string) string { return "\x10" + string(rune(len(body))) + body }
	v5 := func(flags, properties, rest string) string {
		return connect(field("MQTT") + "\x05" + flags + "\x00\x00" + string(rune(len(properties))) + properties + rest)
	}
	return []probe{
		{"mqtt", secret, "MQTT"},
		{"mqtt", connect(field(secret) + "\x04\x02\x00\x00"), "protocol name"},
		{"mqtt", v5("\xc2", "", field(secret)), "bytes that remain"}, // without its client ID and user name, the password is read as the client ID
		{"mqtt", v5("\x06", "", field("device")+"\x00"+field(secret+"#")+field("")), "wildcard"},
		{"mqtt", v5("\x06", "", field("device")+"\x15\x08"+field(secret+"#")+field("t")+field("")), "Response Topic"},
		{"mqtt", v5("\x02", "\x15"+field(secret), field("device")), "method"},
		{"mqtt", v5("\xc2", "", field("device")+field("shop\x00"+secret)+field(secret)), "not valid UTF-8"},
		{"mqtt", v5("\xc2", "", field("device")+field("shop")+field(secret)), "user 'shop'"},
	}
}

func httpProbes() []probe {
	request := func(line string, headers ...string) string {
		return line + " HTTP/1.1\r\nHost: broker\r\n" + strings.Join(append(headers, "\r\n"), "\r\n")
	}
	upgrade := func(path string, headers ...string) string {
		return request("GET "+path, append(headers, "Connection: upgrade", "Upgrade: websocket", "Sec-WebSocket-Version: 13",
			"Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==")...)
	}
	login := func(form string) string {
		return request("POST /api/login", "Content-Type: application/x-www-form-urlencoded", fmt.Sprint("Content-Length: ", len(form))) + form
	}
	const whoami, open = "GET /api/whoami", "GET /api/health/checks/is-in-service"
	basic, segment := base64.StdEncoding.EncodeToString, func(s string) string { return base64.RawURLEncoding.EncodeToString([]byte(s)) }
	return []probe{
		{"http", secret + "\r\n\r\n", "400"},
		{"http", request(whoami, "Authorization "+secret), "400"},
		{"http", request(whoami, "Authorization: "+secret), "401"},
		{"http", request(whoami, "Authorization: Basic "+secret), "401"},
		{"http", request(whoami, "Authorization: Basic "+basic([]byte(secret))), "401"},
		{"http", request(whoami, "Authorization: Basic "+basic([]byte("shop:"+secret))), "user 'shop'"},
		{"http", request(whoami, "Authorization: Bearer "+secret), "token is malformed"},
		{"http", request(whoami, "Authorization: Bearer "+segment(secret)+".e30.e30"), "token is malformed"},
		{"http", request(whoami, "Authorization: Bearer "+segment(`{"alg":"`+secret+`"}`)+".e30.e30"), "signing method"},
		{"http", request(whoami, "Authorization: Bearer "+segment(`{"alg":"HS256","kid":"`+secret+`"}`)+"."+segment(`{"aud":"warren"}`)+".e30"), "signing key"},
		{"http", request("GET /api/queues/%ff" + secret), "401"},
		{"http", request("GET /" + secret), "404"},
		{"http", request(open + "?" + secret + "=1&" + secret + "=2"), "400"},
		{"http", request("POST /api/login?" + secret + "=1&" + secret + "=2"), "400"},
		{"http", login("username=shop;password=" + secret), "400"},
		{"http", login("username=shop&password=" + secret), "user 'shop'"},
		{"http", upgrade("/ws/stomp", "Origin: https://shop:"+secret+"@other.example"), "403"},
		{"http", upgrade("/ws/stomp", "Origin: "+secret), "403"},
		{"http", upgrade("/ws/stomp", "Origin: https://other.example"), "https://other.example"},
		{"http", upgrade("/ws/mqtt", "Sec-WebSocket-Protocol: "+secret), "400"},
		{"web", "GET /ws HTTP/1.1\r\nAuthorization " + secret + "\r\n\r\n", "malformed HTTP request"},
		{"web", upgrade("/" + secret), "404"},
		{"web", upgrade("/ws") + secret, "WebSocket"},
		{"web", upgrade("/ws") + "\x81\x9c\x00\x00\x00\x00CONNECT\n" + secret + "\n\n\x00", "no colon"},
	}
}

func proxyProbes() []probe {
	return []probe{
		{"proxy", secret, "the header is missing"},
		{"proxy", "PROXY " + secret + "\r\n", "invalid"},
		{"proxy", "PROXY TCP4 192.0.2.1 192.0.2.2 1 2CONNECT\npasscode:" + secret + "\r\n", "invalid"},
		{"proxy", "\r\n\r\n\x00\r\nQUIT\n" + secret, "invalid"},
	}
}

// exchange sends input, and returns the client's address and everything that the node sends until it closes the connection.
func exchange(address, input string) (client, response string, err error) {
	c, err := net.Dial("tcp", address)
	if err != nil {
		return "", "", err
	}
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(live.Patience)); err != nil {
		return "", "", err
	}
	if _, err := io.WriteString(c, input); err != nil {
		return "", "", err
	}
	if err := c.(*net.TCPConn).CloseWrite(); err != nil {
		return "", "", err
	}
	received, _ := io.ReadAll(c) // the node may reset a connection with unread input; probe.want catches a missing response
	return c.LocalAddr().String(), string(received), nil
}

// lockedLog collects log lines.
type lockedLog struct {
	mu    sync.Mutex
	lines []string
}

func (l *lockedLog) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, string(line))
	return len(line), nil
}

// with returns the lines that contain text.
func (l *lockedLog) with(text string) (found string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, line := range l.lines {
		if strings.Contains(line, text) {
			found += line
		}
	}
	return found
}

// The XMPP gateway has no listener. Its handshake is covered by xmpp.TestHandshakeErrorsQuoteNoInput.
func TestNoErrorQuotesInputFromBeforeTheLogin(t *testing.T) {
	t.Parallel()
	a, err := ports.Addresses(4)
	if err != nil {
		t.Fatal(err)
	}
	var log lockedLog
	n := live.Start(t, node.Config{
		Logger: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug})),
		Protocols: node.Protocols{
			STOMP: node.Listeners{Listen: a[0]}, MQTT: node.Listeners{Listen: a[1]}, Plugins: []string{plugins.WebAMQP},
			WebSTOMP: node.WebListeners{Listeners: node.Listeners{Listen: a[2]}},
			WebMQTT:  node.WebListeners{Listeners: node.Listeners{Listen: a[3], Proxy: true}},
		},
		Auth: node.Auth{
			Backends: []node.Step{{Authenticates: node.Internal, Authorizes: node.Internal}, {Authenticates: node.OAuth2, Authorizes: node.OAuth2}},
			OAuth2: oauth2.Config{
				Servers: []oauth2.Server{{ID: "warren"}}, Providers: map[string]oauth2.Provider{"": {Keys: map[string]any{"key": []byte("key")}}},
			},
		},
	}, "n1")[0]
	addresses := map[string]string{"amqp": n.AMQP, "http": n.HTTP, "stomp": a[0], "mqtt": a[1], "web": a[2], "proxy": a[3]}
	var running sync.WaitGroup // the probes run concurrently, because the node delays each failed login
	for _, probes := range [][]probe{amqp091Probes(), amqp10Probes(), stompProbes(), mqttProbes(), httpProbes(), proxyProbes()} {
		for _, p := range probes {
			running.Go(func() {
				client, response, err := exchange(addresses[p.listener], p.send)
				output := response + "\n" + log.with(client+" ")
				switch {
				case err != nil:
					t.Errorf("%s %q: %v", p.listener, p.send, err)
				case quotesSecret(output):
					t.Errorf("%s %q is quoted: %q", p.listener, p.send, output)
				case !strings.Contains(output, p.want):
					t.Errorf("%s %q did not cause %q: %q", p.listener, p.send, p.want, output)
				}
			})
		}
	}
	running.Wait()
	if all := log.with(""); !t.Failed() && quotesSecret(all) {
		t.Errorf("the log quotes the secret:\n%s", all)
	}
}
