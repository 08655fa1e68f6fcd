package management

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/sse"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

// The tests in this file call every registered route, so they cover a new route without a change. All objects of the foreign tenant have
// marker names, which begin with "secret-".

var marker = regexp.MustCompile(`secret-[a-z]+`)

const foreign = "secret-vhost"

// clientMarkers describe a client: its connection, channels and consumers.
const clientMarkers = "secret-vhost secret-user secret-connection secret-consumer secret-queue secret-streaming"

const streamClientMarkers = "secret-vhost secret-user secret-streaming secret-stream secret-reference"

// shownToMonitoring lists, by the beginning of the route's pattern, what the monitoring tag shows of every virtual host.
// docs/operate/security.md has the same list.
var shownToMonitoring = map[string]string{
	// As in RabbitMQ:
	"/api/vhosts":             foreign,
	"/api/vhost-limits":       foreign,
	"/api/user-limits/":       "secret-user",
	"/api/connections":        clientMarkers,
	"/api/channels":           clientMarkers,
	"/api/consumers":          clientMarkers,
	"/api/stream/connections": streamClientMarkers,
	"/api/stream/consumers":   streamClientMarkers,
	"/api/stream/publishers":  streamClientMarkers,
	// A selection of the same clients. The report must not list secret-idle, a queue without clients.
	"/api/warren/stuck": clientMarkers,
}

// lostGroup reports that no replica of group 1 survives.
type lostGroup struct{ *fakeReplicas }

func (lostGroup) Lost(context.Context) ([]Remains, error) { return []Remains{{Group: 1}}, nil }

// tenantWorld returns a fixture with the empty virtual host "own", and a foreign virtual host that has objects of every kind. The foreign
// queues and clients are in trouble, so that health checks and reports list them.
func tenantWorld(t *testing.T) *world {
	w := newWorld(t)
	w.top.SetLevel(level.Third)
	w.health = Health{InService: true, MetadataReady: true, Members: 3}
	w.groups = []GroupPlan{{ID: 1, Replicas: []string{"n1", "n2", "n3"}}}
	w.place = Place{Members: []string{"n1", "n2", "n3"}, Online: []string{"n1"}}
	w.browse = func(queue.ID, leader.Browse, string) (leader.BrowsePage, error) { return leader.BrowsePage{}, nil }
	w.server.cfg.Workers, w.server.cfg.Replicas = w.idleSupervisor(), lostGroup{&w.replicas}
	w.enableBackups()
	w.steps([]step{{"PUT /api/vhosts/own", 201, ""}, {"PUT /api/vhosts/" + foreign, 201, ""}})
	for _, name := range []string{"secret-queue", "secret-idle"} {
		_, err := w.top.Apply(topology.DeclareQueue{Queue: topology.Queue{
			VHost: foreign, Name: name, Durable: true, Group: 1, User: "secret-user", Arguments: topology.Arguments{"x-queue-type": "quorum"},
		}})
		if err != nil {
			t.Fatal(err)
		}
	}
	w.addUser("secret-user", "policymaker monitoring", foreign)
	for _, request := range []string{
		`PUT /api/exchanges/V/secret-exchange {"type":"topic","durable":true}`,
		`PUT /api/exchanges/V/secret-delayed {"type":"x-delayed-message","durable":true,"arguments":{"x-delayed-type":"direct"}}`,
		`POST /api/bindings/V/e/secret-exchange/q/secret-queue {"routing_key":"secret-key"}`,
		`POST /api/bindings/V/e/secret-exchange/e/secret-exchange {"routing_key":"secret-key"}`,
		`PUT /api/parameters/federation-upstream/V/secret-upstream {"value":{"uri":"amqp://secret-host"}}`,
		`PUT /api/parameters/federation-upstream/V/secret-unused {"value":{"uri":"amqp://secret-host"}}`,
		`PUT /api/policies/V/secret-policy {"pattern":"^secret-exchange$","definition":{"federation-upstream":"secret-upstream"}}`,
		`PUT /api/operator-policies/V/secret-operator {"pattern":"^secret-queue$","definition":{"max-length":5}}`,
		`PUT /api/parameters/shovel/V/secret-shovel {"value":{"src-uri":"amqp://secret-host","src-queue":"secret-source",` +
			`"dest-uri":"amqp://secret-host","dest-queue":"secret-destination"}}`,
		`PUT /api/federation-upstreams/V/secret-upstream/pause`,
		`PUT /api/topic-permissions/V/secret-user {"exchange":"secret-exchange","write":"secret-pattern","read":""}`,
		`PUT /api/vhost-limits/V/max-queues {"value":9}`,
		`PUT /api/user-limits/secret-user/max-channels {"value":9}`,
	} {
		if code, body := w.do(strings.Replace(request, "/V/", "/"+foreign+"/", 1)); code >= 300 {
			t.Fatalf("%s: %d %s", request, code, body)
		}
	}
	w.applyMQTT(mqttstate.Retain{VHost: foreign, Message: mqttstate.Message{Topic: "secret-topic", Payload: []byte("secret-payload")}})
	w.applyMQTT(mqttstate.Open{Key: mqttstate.Key{VHost: foreign, ClientID: "secret-device"}, Connection: "c", User: "secret-user", Expiry: 60})
	w.clients = []Connection{{
		Name: "secret-connection", VHost: foreign, User: "secret-user", Protocol: "AMQP 1-0", State: "blocked", ConnectedAt: time.Now().UnixMilli(),
	}}
	w.channels = []Channel{{
		Name: "secret-connection (1)", Number: 1, VHost: foreign, User: "secret-user", Transactional: true, MessageStats: statsMap{},
		ConnectionDetails: ConnectionDetails{Name: "secret-connection"},
	}}
	w.consumers = []Consumer{{
		Queue: QueueName{"secret-queue", foreign}, Tag: "secret-consumer", WaitingForMemory: true,
		ChannelDetails: ChannelDetails{User: "secret-user", ConnectionName: "secret-connection"},
	}}
	w.addStream(foreign, "secret-stream", "secret-user", "secret-streaming", "secret-reference")
	w.addSuperStream(foreign, "secret-super", "secret-stream")
	return w
}

// foreignPath returns a path of the endpoint that names the foreign tenant's objects within vhost.
func (w *world) foreignPath(e api.Endpoint, vhost string) string {
	values := map[string]string{
		"vhost": vhost, "user": "secret-user", "queue": "secret-queue", "exchange": "secret-exchange", "source": "secret-exchange",
		"destination": "secret-queue", "props": "secret-key", "topic": "secret-topic", "client_id": "secret-device", "name": "secret-shovel",
	}
	for part, value := range map[string][2]string{
		"/connections/": {"name", "secret-connection"}, "/channels/": {"name", "secret-connection%20(1)"},
		"/policies/": {"name", "secret-policy"}, "/operator-policies/": {"name", "secret-operator"},
		"/warren/super-streams/": {"name", "secret-super"},
		"/global-parameters/":    {"name", "cluster_name"},
		"/federation-upstreams/": {"name", "secret-upstream"}, "/e/{source}/e/": {"destination", "secret-exchange"},
		"/warren/exchanges/": {"exchange", "secret-delayed"}, "/{exchange}/scheduled": {"exchange", "secret-delayed"},
	} {
		if strings.Contains(e.Pattern, part) {
			values[value[0]] = value[1]
		}
	}
	switch {
	case strings.HasPrefix(e.Pattern, "/api/stream/connections/"):
		values["name"] = "secret-streaming"
	case strings.HasPrefix(e.Pattern, "/api/stream/"), strings.HasPrefix(e.Pattern, "/api/warren/streams/"):
		values["queue"], values["name"] = "secret-stream", "secret-reference"
	}
	if strings.Contains(e.Pattern, "{id}") {
		_, link := w.do("GET /api/federation-links?columns=id")
		values["id"] = strings.Split(link, `"`)[3]
	}
	for name, value := range values {
		e.Pattern = strings.ReplaceAll(e.Pattern, "{"+name+"}", value)
	}
	return examplePath(e)
}

// firstEvent records a response, and ends an event stream after its first event.
type firstEvent struct {
	*httptest.ResponseRecorder
	stop func()
}

func (f firstEvent) Flush() { f.stop() }

// call sends a request as a user whose password is "p".
func (w *world) call(user, method, path, body string) (int, string) {
	ctx, stop := context.WithCancel(w.t.Context())
	defer stop()
	r := httptest.NewRequestWithContext(ctx, method, path, strings.NewReader(body))
	r.SetBasicAuth(user, "p")
	r.Header.Set("X-Vhost", foreign) // RabbitMQ's way to select a virtual host
	response := firstEvent{httptest.NewRecorder(), stop}
	w.server.ServeHTTP(response, r)
	return response.Code, fmt.Sprint(response.Header()) + response.Body.String()
}

func (w *world) addCaller(name, tags, vhost string) {
	w.addUser(name, tags, vhost)
	w.users[name] = auth.User{Name: name, PasswordHash: auth.HashPassword("p", [4]byte{1}), Tags: strings.Fields(tags)}
}

// readings returns the ways to read a path: plain, with the virtual host in the query, paged, sorted, and through an event stream.
func readings(path string) []string {
	path, _, _ = strings.Cut(path, "?")
	return []string{
		path, path + "?vhost=" + foreign, path + "?page=1&name=secret", path + "?sort=messages", path + "?page=1&sort=messages",
		sse.Path + "?watch=" + url.QueryEscape(path),
	}
}

// foreignState describes everything that a request could change for the foreign tenant.
func (w *world) foreignState() string {
	state := fmt.Sprint(w.closed, w.operated, w.replicas.told, w.maintained, w.obeyed, w.rebalanced, w.Users(), w.Permissions(), w.TopicPermissions(),
		w.streams.offsets)
	for _, path := range []string{
		"definitions/V?exact=true", "warren/mqtt/retained/V", "warren/mqtt/sessions/V", "warren/links/V?columns=name,state", "vhosts/V",
		"user-limits", "warren/audit?text=V",
	} {
		code, body := w.do("GET /api/" + strings.Replace(path, "V", foreign, 1))
		if code != http.StatusOK {
			w.t.Fatalf("%s: %d %s", path, code, body)
		}
		state += "\n" + body
	}
	return state
}

// outsiders maps the users without access to the foreign virtual host to their tags. An external backend can admit a user without a name.
var outsiders = map[string]string{"m": "management", "p": "policymaker", "mon": "monitoring", "both": "monitoring policymaker", "": "management"}

func TestNoRouteShowsAnotherTenantsObjects(t *testing.T) {
	w := tenantWorld(t)
	for user, tags := range outsiders {
		w.addCaller(user, tags, "own")
	}
	for _, e := range w.server.gate.Endpoints() {
		if e.Method != http.MethodGet {
			continue
		}
		paths := slices.Compact([]string{w.foreignPath(e, foreign), w.foreignPath(e, "own")})
		for user, tags := range outsiders {
			var allowed []string
			for beginning, markers := range shownToMonitoring {
				if strings.HasPrefix(e.Pattern, beginning) && strings.Contains(tags, "monitoring") {
					allowed = append(allowed, strings.Fields(markers)...)
				}
			}
			for _, path := range paths {
				for _, reading := range readings(path) {
					code, body := w.call(user, e.Method, reading, "")
					body = strings.Replace(body, `"watch":"`+readings(path)[0]+`"`, "", 1)
					leaked := slices.DeleteFunc(marker.FindAllString(body, -1), func(m string) bool { return slices.Contains(allowed, m) })
					if len(leaked) > 0 {
						t.Errorf("GET %s as %q (%s): %d with %v", reading, user, tags, code, leaked)
					}
				}
			}
		}
	}
}

// A response without a marker, such as a status or a count, can still describe a foreign virtual host.
func TestRoutesOfAForeignVHostRefuseOrListNothing(t *testing.T) {
	w := tenantWorld(t)
	const healthCheck = "/api/health/checks/quorum-queues-without-elected-leaders/" // as in RabbitMQ, every user gets its status
	openToMonitoring := regexp.MustCompile(`^GET /api/((consumers|vhost-limits|stream/connections|stream/consumers)/|stream/publishers/{vhost}$)`)
	for user, tags := range outsiders {
		w.addCaller(user, tags, "own")
		for _, e := range w.server.gate.Endpoints() {
			exempt := strings.Contains(tags, "monitoring") && openToMonitoring.MatchString(e.Method+" "+e.Pattern)
			if exempt || strings.HasPrefix(e.Pattern, healthCheck) || !strings.Contains(e.Pattern, "{vhost}") {
				continue
			}
			code, body := w.call(user, e.Method, w.foreignPath(e, foreign), exampleBody(e))
			if code != http.StatusUnauthorized && !strings.HasSuffix(body, "][]") { // the headers, followed by an empty list
				t.Errorf("%s %s as %q (%s): %d %s", e.Method, e.Pattern, user, tags, code, body)
			}
		}
	}
}

func TestNoRouteChangesAnotherTenantsObjects(t *testing.T) {
	w := tenantWorld(t)
	for user, tags := range outsiders {
		w.addCaller(user, tags, "own")
	}
	before := w.foreignState()
	for _, e := range w.server.gate.Endpoints() {
		if e.Method == http.MethodGet {
			continue
		}
		body := strings.ReplaceAll(exampleBody(e), `"vhost":"/"`, `"vhost":"`+foreign+`"`)
		paths := []string{w.foreignPath(e, foreign), w.foreignPath(e, foreign) + "?vhost=" + foreign}
		if e.Method == http.MethodDelete { // the other methods would create objects with marker names
			paths = append(paths, w.foreignPath(e, "own"))
		}
		for user := range outsiders {
			for _, path := range paths {
				w.call(user, e.Method, path, body)
			}
		}
		if after := w.foreignState(); after != before {
			t.Fatalf("%s %s changed\n%s\nto\n%s", e.Method, e.Pattern, before, after)
		}
	}
	w.addCaller("secret-user", "policymaker", foreign)
	before = w.foreignState()
	w.call("secret-user", http.MethodDelete, "/api/policies/"+foreign+"/secret-policy", "")
	if w.foreignState() == before {
		t.Error("a change by the tenant's own user was not detected")
	}
}

// This is the control for the tests above: their paths exist, and their fixture has something to leak.
func TestTenantSeesItsOwnObjects(t *testing.T) {
	w := tenantWorld(t)
	w.addCaller("secret-user", "policymaker monitoring", foreign)
	seen := make(map[string]string)
	for _, e := range w.server.gate.Endpoints() {
		if e.Method != http.MethodGet || e.Tag == api.Administrator {
			continue
		}
		ways := readings(w.foreignPath(e, foreign))
		code, body := w.call("secret-user", e.Method, ways[0], "")
		if code == http.StatusUnauthorized || (code == http.StatusNotFound && strings.Contains(ways[0], "secret-")) {
			t.Errorf("GET %s: %d %s", ways[0], code, body)
		}
		seen[e.Pattern] = body
		_, events := w.call("secret-user", e.Method, ways[len(ways)-1], "")
		seen[sse.Path+" of "+e.Pattern] = events
	}
	for pattern, markers := range map[string]string{
		"/api/queues": "queue idle", "/api/exchanges": "exchange delayed", "/api/bindings": "key", "/api/policies": "policy",
		"/api/operator-policies": "operator", "/api/parameters": "shovel upstream host", "/api/shovels": "shovel source destination",
		"/api/federation-links": "upstream", "/api/federation-links/state/down": "upstream", "/api/warren/links": "shovel unused",
		"/api/warren/mqtt/retained/{vhost}": "topic payload", "/api/warren/mqtt/sessions/{vhost}": "device", "/api/users/{user}/queues": "idle",
		"/api/connections": "connection", "/api/channels": "connection", "/api/consumers": "consumer", "/api/vhost-limits": "vhost",
		"/api/shovels/{vhost}": "shovel", "/api/federation-links/{vhost}": "upstream", "/api/federation-links/{vhost}/state/down": "upstream",
		"/api/warren/links/{vhost}": "shovel", "/api/warren/stuck": "idle connection consumer", "/api/warren/recovery": "idle",
		"/api/stream/connections": "streaming", "/api/stream/consumers": "reference", "/api/stream/publishers/{vhost}/{queue}": "reference",
		"/api/stream/{vhost}/{queue}/tracking": "reference", "/api/warren/streams/{vhost}/groups": "streaming",
		"/api/warren/streams": "super", "/api/warren/super-streams/{vhost}/{name}": "stream", "/api/warren/stream-actions": "vhost",
		"/api/health/checks/node-is-quorum-critical":                          "idle",
		"/api/health/checks/quorum-queues-without-elected-leaders/all-vhosts": "idle", sse.Path + " of /api/queues": "idle",
	} {
		for name := range strings.FieldsSeq(markers) {
			if !strings.Contains(seen[pattern], "secret-"+name) {
				t.Errorf("%s does not show secret-%s: %s", pattern, name, seen[pattern])
			}
		}
	}
}
