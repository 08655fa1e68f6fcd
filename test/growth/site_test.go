//go:build system

package growth

import (
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/cmd/plugins"
	"github.com/warrenmq/warren/test/live"
	"github.com/warrenmq/warren/test/mqttclient"
	"github.com/warrenmq/warren/test/ports"
	"github.com/warrenmq/warren/test/rawstream"
)

// site is one node with two sets of objects. The background grows with the site's size. The probes, on which the operations work, do not.
// Both share the virtual host "/" and the exchange amq.topic.
type site struct {
	*testing.T
	live.Node
	mqtt, stomp, stream, metrics string
	client                       *http.Client
	xmpp                         *xmppServer // nil unless the gateway is enabled

	names   map[string]string // the values of path parameters
	channel *amqp.Channel     // of the probe connection
}

func dataDirectory(t *testing.T) string {
	dir, err := os.MkdirTemp("", "growth") // short enough for a socket path
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

func newSite(t *testing.T) *site {
	s := &site{T: t, client: &http.Client{Transport: &http.Transport{DisableCompression: true}}}
	t.Cleanup(s.client.CloseIdleConnections)
	return s
}

func start(t *testing.T, dir string, options ...func(*site, *node.Config)) *site {
	s := newSite(t)
	free, err := ports.Addresses(4)
	s.must(err)
	s.mqtt, s.stomp, s.stream, s.metrics = free[0], free[1], free[2], free[3]
	cfg := node.Config{
		DataDir: dir, Metrics: s.metrics, Logger: slog.New(slog.DiscardHandler),
		Protocols: node.Protocols{
			Plugins: []string{plugins.WebAMQP},
			MQTT:    node.Listeners{Listen: s.mqtt}, STOMP: node.Listeners{Listen: s.stomp},
			Stream: node.StreamProtocol{Listeners: node.Listeners{Listen: s.stream}},
		},
	}
	for _, option := range options {
		option(s, &cfg)
	}
	s.Node = live.Start(t, cfg, "n1")[0]
	return s
}

func (s *site) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// newRequest parses a request of the form "METHOD PATH BODY".
func (s *site) newRequest(request string) *http.Request {
	s.Helper()
	method, rest, _ := strings.Cut(request, " ")
	path, body, _ := strings.Cut(rest, " ")
	address := s.HTTP
	if strings.HasPrefix(path, "/metrics") {
		address = s.metrics
	}
	r, err := http.NewRequestWithContext(s.Context(), method, "http://"+address+path, strings.NewReader(body))
	s.must(err)
	r.SetBasicAuth("guest", "guest")
	r.Header.Set("Content-Type", "application/json")
	if path == "/api/login" {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	return r
}

// send sends a request of the form "METHOD PATH BODY", and writes the response's body to out.
func (s *site) send(request string, out io.Writer) (status int) {
	s.Helper()
	return s.roundTrip(s.newRequest(request), out)
}

func (s *site) roundTrip(r *http.Request, out io.Writer) (status int) {
	s.Helper()
	response, err := s.client.Do(r)
	s.must(err)
	defer response.Body.Close()
	if response.Header.Get("Content-Type") == "text/event-stream" {
		_, err = io.CopyN(out, response.Body, 1)
	} else {
		_, err = io.Copy(out, response.Body)
	}
	s.must(err)
	return response.StatusCode
}

// do sends a request that must succeed, and decodes the response into result unless that is nil.
func (s *site) do(request string, result any) {
	s.Helper()
	var body strings.Builder
	if status := s.send(request, &body); status >= 300 {
		s.Fatalf("%.200s: status %d: %.500s", request, status, &body)
	}
	if result != nil {
		s.must(json.Unmarshal([]byte(body.String()), result))
	}
}

// background has the definitions of which the site has one for each unit of its size. # stands for a number.
var background = map[string][]string{
	"vhosts": {`{"name":"v#"}`},
	"users":  {`{"name":"u#","password":"secret","tags":""}`},
	"permissions": {
		`{"user":"u#","vhost":"v#","configure":".*","write":".*","read":".*"}`,
		`{"user":"u#","vhost":"/","configure":".*","write":".*","read":".*"}`,
	},
	"topic_permissions": {`{"user":"u#","vhost":"/","exchange":"amq.topic","write":".*","read":".*"}`},
	"global_parameters": {`{"name":"g#","value":1}`},
	"parameters": {
		`{"vhost":"v#","component":"vhost-limits","name":"limits","value":{"max-queues":100}}`,
		`{"vhost":"v#","component":"federation-upstream","name":"unused","value":{"uri":"amqp://127.0.0.1:1"}}`,
	},
	"policies": {`{"vhost":"/","name":"p#","pattern":"^q#$","apply-to":"queues","definition":{"max-length":1000000}}`},
	"queues": {
		`{"vhost":"/","name":"q#","durable":true}`, `{"vhost":"v#","name":"q","durable":true}`,
		`{"vhost":"v#","name":"transient","durable":false}`,
		`{"vhost":"/","name":"s#","durable":true,"arguments":{"x-queue-type":"stream"}}`,
	},
	"exchanges": {`{"vhost":"/","name":"x#","type":"direct","durable":true}`},
	"bindings": {
		`{"vhost":"/","source":"x#","destination":"q#","destination_type":"queue","routing_key":"k"}`,
		`{"vhost":"/","source":"amq.topic","destination":"q#","destination_type":"queue","routing_key":"k#.*"}`,
	},
}

// define imports the background's definitions.
func (s *site) define(size int) {
	file := make(map[string][]json.RawMessage)
	for kind, templates := range background {
		for i := range size {
			for _, template := range templates {
				file[kind] = append(file[kind], json.RawMessage(strings.ReplaceAll(template, "#", fmt.Sprint(i))))
			}
		}
	}
	body, err := json.Marshal(file)
	s.must(err)
	s.do("POST /api/definitions "+string(body), nil)
}

func (s *site) dial(user, password, vhost string) *amqp.Connection {
	s.Helper()
	c, err := amqp.DialConfig(fmt.Sprintf("amqp://%s:%s@%s/?heartbeat=0", user, password, s.AMQP), amqp.Config{Vhost: vhost, Dial: amqp.DefaultDial(live.Patience)})
	s.must(err)
	return c
}

func (s *site) confirming(c *amqp.Connection) *amqp.Channel {
	s.Helper()
	ch, err := c.Channel()
	s.must(err)
	s.must(ch.Confirm(false))
	return ch
}

// publish publishes a message several times, and waits for the confirms.
func (s *site) publish(ch *amqp.Channel, exchange, key string, m amqp.Publishing, times int) {
	s.Helper()
	var confirms []*amqp.DeferredConfirmation
	for range times {
		confirm, err := ch.PublishWithDeferredConfirm(exchange, key, false, false, m)
		s.must(err)
		confirms = append(confirms, confirm)
	}
	for _, confirm := range confirms {
		if !confirm.Wait() {
			s.Fatalf("a message to %q with the key %q was refused", exchange, key)
		}
	}
}

func (s *site) dialTCP(address string) net.Conn {
	s.Helper()
	conn, err := net.Dial("tcp", address)
	s.must(err)
	s.must(conn.SetDeadline(time.Now().Add(10 * live.Patience)))
	return conn
}

func (s *site) dialMQTT(connect packet.Connect) *mqttclient.Client {
	s.Helper()
	return s.connectMQTT(s.dialTCP(s.mqtt), connect)
}

func (s *site) connectMQTT(conn net.Conn, connect packet.Connect) *mqttclient.Client {
	s.Helper()
	c := mqttclient.New(conn, packet.V5)
	connect.KeepAlive = 0
	_, err := c.Connect(connect)
	s.must(err)
	return c
}

// exchangeMQTT sends a packet, and reads the responses.
func (s *site) exchangeMQTT(c *mqttclient.Client, p mqttclient.Encodable, responses int) (last mqttclient.Packet) {
	s.Helper()
	s.must(c.Send(p))
	for range responses {
		var err error
		last, err = c.Next()
		s.must(err)
	}
	return last
}

func retained(topic string) *packet.Publish {
	p := mqttclient.Publish(1, topic, "value", 1)
	p.Retain = true
	return p
}

// connect adds the background's connections, channels, consumers, MQTT sessions and messages.
func (s *site) connect(size int) {
	for i := range size {
		user, queue := fmt.Sprint("u", i), fmt.Sprint("q", i)
		c := s.dial(user, "secret", "/")
		s.Cleanup(func() { c.Close() })
		s.publish(s.confirming(c), fmt.Sprint("x", i), "k", amqp.Publishing{}, 5)
		ch := s.confirming(c)
		s.must(ch.Qos(1, 0, false))
		_, err := ch.Consume(queue, "", false, false, false, false, nil)
		s.must(err)

		tenant := s.dial(user, "secret", fmt.Sprint("v", i))
		s.publish(s.confirming(tenant), "", "q", amqp.Publishing{}, 1)
		s.must(tenant.Close())

		device := s.dialMQTT(mqttclient.Persistent(fmt.Sprint("device", i)))
		s.Cleanup(func() { device.Close() })
		s.exchangeMQTT(device, mqttclient.Subscribe(fmt.Sprintf("commands/%d", i), 1), 1)
		s.exchangeMQTT(device, retained(fmt.Sprintf("state/%d", i)), 1)

		reader := rawstream.Dial(s.T, s.stream, "background")
		reader.DeclarePublisher(fmt.Sprint("s", i), "")
		reader.Subscribe(0, fmt.Sprint("s", i), 0)
	}
	s.addBacklog(size)
}

func (s *site) addBacklog(size int) {
	s.do(`PUT /api/queues/%2F/backlog {"durable":true}`, nil)
	c := s.dial("guest", "guest", "/")
	s.publish(s.confirming(c), "", "backlog", amqp.Publishing{}, 20*size)
	s.must(c.Close())
}

// addLinks adds a federation link and a shovel for every tenth unit of the site's size, and the federation link of the probes.
func (s *site) addLinks(size int) {
	s.do(`PUT /api/vhosts/upstream {}`, nil)
	s.do(`PUT /api/parameters/federation-upstream/%2F/local {"value":{"uri":"amqp:///upstream"}}`, nil)
	s.do(`PUT /api/policies/%2F/federated {"pattern":"^federated","apply-to":"exchanges","definition":{"federation-upstream":"local"}}`, nil)
	federate := func(exchange string) {
		s.do(`PUT /api/exchanges/upstream/`+exchange+` {"type":"direct","durable":true}`, nil)
		s.do(`PUT /api/exchanges/%2F/`+exchange+` {"type":"direct","durable":true}`, nil)
	}
	federate("federated")
	for i := range size / 10 {
		federate(fmt.Sprint("federated", i))
		s.do(fmt.Sprintf(`PUT /api/parameters/shovel/upstream/s%d {"value":{"src-uri":"amqp:///upstream","src-queue":"in%[1]d",`+
			`"dest-uri":"amqp:///upstream","dest-queue":"out%[1]d"}}`, i), nil)
	}
	s.await("the links run", func() bool {
		var links []struct{ State string }
		s.do("GET /api/warren/links?columns=state", &links)
		return len(slices.DeleteFunc(links, func(l struct{ State string }) bool { return l.State != "running" })) == size/10*2+1
	})
}

// probes are the definitions that the operations work on.
const probes = `{
	"users": [{"name":"probe","password":"secret","tags":"management"}],
	"permissions": [{"user":"probe","vhost":"/","configure":".*","write":".*","read":".*"}],
	"topic_permissions": [{"user":"probe","vhost":"/","exchange":"probe","write":".*","read":".*"}],
	"global_parameters": [{"name":"probe","value":1}],
	"parameters": [{"vhost":"/","component":"federation-upstream","name":"probe","value":{"uri":"amqp://127.0.0.1:1"}}],
	"policies": [{"vhost":"/","name":"probe","pattern":"^probe$","apply-to":"queues","definition":{"max-length":1000}}],
	"queues": [
		{"vhost":"/","name":"probe","durable":true}, {"vhost":"/","name":"tasks","durable":true},
		{"vhost":"/","name":"probe-stream","durable":true,"arguments":{"x-queue-type":"stream"}}
	],
	"exchanges": [
		{"vhost":"/","name":"probe","type":"direct","durable":true},
		{"vhost":"/","name":"delays","type":"x-delayed-message","durable":true,"arguments":{"x-delayed-type":"direct"}}
	],
	"bindings": [
		{"vhost":"/","source":"probe","destination":"probe","destination_type":"queue","routing_key":"k"},
		{"vhost":"/","source":"delays","destination":"tasks","destination_type":"queue","routing_key":"k"},
		{"vhost":"/","source":"probe","destination":"amq.fanout","destination_type":"exchange","routing_key":"k"}
	]
}`

// addProbes creates the probes, and names them in s.names.
func (s *site) addProbes() {
	s.do("POST /api/definitions "+probes, nil)
	s.do(`PUT /api/operator-policies/%2F/probe {"pattern":"^probe$","apply-to":"queues","definition":{"max-length":1000}}`, nil)
	s.do(`PUT /api/stream/super-streams/%2F/probe-super {"partitions":2}`, nil)
	c := s.dial("probe", "secret", "/")
	s.Cleanup(func() { c.Close() })
	s.channel = s.confirming(c)
	s.must(s.channel.Qos(1, 0, false))
	_, err := s.channel.Consume("probe", "probe", false, false, false, false, nil)
	s.must(err)
	s.publish(s.channel, "probe", "k", amqp.Publishing{}, 3)

	stream := rawstream.Dial(s.T, s.stream, "probe")
	stream.DeclarePublisher("probe-stream", "probe")
	stream.Publish(1)
	stream.StoreOffset("probe-stream", "probe", 0)
	stream.Subscribe(0, "probe-stream", 0, "single-active-consumer", "true", "name", "group")
	stream.AcceptActivation()

	device := s.dialMQTT(mqttclient.Clean("probe"))
	s.exchangeMQTT(device, retained("probe"), 1)
	s.must(device.Close())

	var groups []struct{ ID int }
	s.do("GET /api/warren/groups", &groups)
	_, port, err := net.SplitHostPort(s.AMQP)
	s.must(err)
	s.names = map[string]string{
		"vhost": "%2F", "queue": "probe", "exchange": "probe", "source": "probe", "destination": "probe", "props": "k", "user": "probe",
		"name": "probe", "node": "n1", "component": "federation-upstream", "topic": "probe", "group": fmt.Sprint(groups[len(groups)-1].ID),
		"filter": "x", "password": "x", "within": "1", "unit": "days", "port": port, "protocols": "amqp", "pattern": "probe", "message_id": "m",
		"connection": s.nameOf(c), "stream_connection": url.PathEscape(stream.Name()),
	}
}

// nameOf returns a connection's name in a path.
func (s *site) nameOf(c interface{ LocalAddr() net.Addr }) string {
	return url.PathEscape(fmt.Sprintf("%v -> %v", c.LocalAddr(), s.AMQP))
}

func (s *site) await(what string, done func() bool) {
	s.Helper()
	for deadline := time.Now().Add(live.Patience); !done(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(deadline) {
			s.Fatalf("timed out waiting until %s", what)
		}
	}
}
