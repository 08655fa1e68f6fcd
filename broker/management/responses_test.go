package management

import (
	"bytes"
	"encoding/json"
	"flag"
	"net/http"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/auth/oauth2"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/sse"
	"github.com/warrenmq/warren/broker/management/internal/transfer"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/queue"
)

var rewrite = flag.Bool("update", false, "write the answers of today into testdata")

// recordedAnswers holds a sample response for every GET route. Clients may rely on the field names and types only.
const recordedAnswers = "testdata/answers.json"

// unrecorded lists the routes that stream their response or have their own test.
var unrecorded = []string{
	"/api/warren/vhosts/{vhost}/amqp", sse.Path, backupPath, transfer.RestoreMessagesPath, "/api/warren/openapi.json", "/api/config/effective",
	"/api/warren/queues/{vhost}/{queue}/messages/edit", "/api/warren/orphans/{vhost}/{name}",
}

// refusing lists the routes whose example request is expected to fail.
var refusing = []string{
	"GET /api/connections/{name}/sessions",     // the example connection uses AMQP 0-9-1
	"POST /api/queues/{vhost}/{queue}/actions", // actions apply only to mirrored queues
}

type recordedAnswer struct {
	Path string          `json:"path"`
	Code int             `json:"code"`
	Body json.RawMessage `json:"body"`
}

// populatedWorld returns a fixture with one object of every kind.
func populatedWorld(t *testing.T) *world {
	w := newWorld(t)
	w.clients = []Connection{{Name: "c1", VHost: "/", User: "u", Node: "n1", ClientProperties: map[string]any{}}}
	w.channels = []Channel{{Name: "c1 (1)", Number: 1, ConnectionDetails: ConnectionDetails{Name: "c1"}, VHost: "/", User: "u", Node: "n1", MessageStats: statsMap{}}}
	w.consumers = []Consumer{{Queue: QueueName{"q1", "/"}, Tag: "t", Arguments: map[string]any{}}}
	w.groups = []GroupPlan{{ID: 1, Replicas: []string{"n1"}, Preferred: "n1"}}
	w.sight = LocalView{Node: "n1", Zone: "z", Sees: []string{"n1"}, Groups: []GroupMember{{Group: 1, Leading: true, Followers: []Follower{}}}}
	w.node.Listeners = []Listener{{Node: "n1", Protocol: "amqp", IPAddress: "::", Port: 5672, Options: map[string]any{"nodelay": true}}}
	w.node.Contexts = []Context{{Node: "n1", Description: "RabbitMQ Management", Path: "/", IP: "::", Port: "15672", TLS: []any{}, Options: "[{sendfile,false}]"}}
	w.health = Health{InService: true, MetadataReady: true, MostConnections: 9, Listeners: []Listener{{Node: "n1", Protocol: "amqp", Port: 5672}}}
	w.browse = func(queue.ID, leader.Browse, string) (leader.BrowsePage, error) { return leader.BrowsePage{}, nil }
	w.server.cfg.Login = Login{Page: "https://warren/", At: []*oauth2.SignIn{oauth2.NewSignIn(oauth2.SignInConfig{
		Server: "warren", ClientID: "page", Provider: "https://idp", Client: provider(func(*http.Request) {}),
	})}}
	w.server.cfg.Workers = w.idleSupervisor()
	w.rewire()
	w.enableBackups()
	declare(t, w, "led")
	w.retain("status", "online")
	w.openSession("device")
	w.steps([]step{
		{`PUT /api/users/u {"password":"p","tags":"administrator"}`, 201, ""},
		{`PUT /api/users/v {"password_hash":"","tags":""}`, 201, ""},
		{`PUT /api/permissions/%2F/u {"configure":"","write":".*","read":".*"}`, 201, ""},
		{`PUT /api/topic-permissions/%2F/u {"exchange":"x","write":"^a","read":"^b"}`, 201, ""},
		{`PUT /api/exchanges/%2F/x {"type":"topic","durable":true}`, 201, ""},
		{`PUT /api/exchanges/%2F/delayed {"type":"x-delayed-message","durable":true,"arguments":{"x-delayed-type":"direct"}}`, 201, ""},
		{`PUT /api/queues/%2F/q1 {"durable":true,"arguments":{"x-max-length":7}}`, 201, ""},
		{`POST /api/bindings/%2F/e/x/q/q1 {"routing_key":"k"}`, 201, ""},
		{`POST /api/bindings/%2F/e/x/e/x {"routing_key":"k"}`, 201, ""},
		{`PUT /api/policies/%2F/p {"pattern":"^q","definition":{"max-length":5},"apply-to":"queues"}`, 201, ""},
		{`PUT /api/operator-policies/%2F/p {"pattern":"^q","definition":{"max-length":5},"apply-to":"queues"}`, 201, ""},
		{`PUT /api/parameters/shovel/%2F/p {"value":{"src-uri":"amqp://","src-queue":"a","dest-uri":"amqp://","dest-queue":"b"}}`, 201, ""},
		{`PUT /api/global-parameters/p {"value":{"a":1}}`, 201, ""},
		{`PUT /api/vhost-limits/%2F/max-queues {"value":9}`, 204, ""},
		{`PUT /api/user-limits/u/max-channels {"value":9}`, 204, ""},
	})
	w.addStream("/", "s", "u", "c2", "p")
	w.addSuperStream("/", "zones", "s")
	return w
}

// variable matches a parameter in a path pattern.
var variable = regexp.MustCompile(`{(\w+)}`)

// examplePath returns an example URL path for the endpoint. The path refers to an object in populatedWorld.
func examplePath(r api.Endpoint) string {
	values := map[string]string{
		"vhost": "%2F", "user": "u", "queue": "q1", "exchange": "x", "source": "x", "destination": "q1", "props": "k", "node": "n1", "group": "1",
		"component": "shovel", "within": "1", "unit": "weeks", "port": "5672", "protocols": "amqp", "password": "x", "pattern": ".*", "name": "p", "filter": "rabbit",
		"topic": "status", "client_id": "device", "message_id": "m", "number": "3", "kind": "shovel", "id": exampleLinkID,
	}
	switch {
	case r.Pattern == "/api/warren/audit":
		return r.Pattern + "?text=exchange.created" // select one event type, because each type has different fields
	case r.Pattern == "/api/warren/messages/{vhost}":
		return "/api/warren/messages/%2F?message_id=m&queue=deleted"
	case strings.HasPrefix(r.Pattern, "/api/stream/connections/"):
		values["name"] = "c2"
	case strings.HasPrefix(r.Pattern, "/api/warren/super-streams/"):
		values["name"] = "zones"
		if r.Method == http.MethodDelete {
			values["name"] = "x"
		}
	case strings.HasSuffix(r.Pattern, "/seek"):
		values["queue"], r.Pattern = "s", r.Pattern+"?time=0"
	case strings.HasPrefix(r.Pattern, "/api/stream/"), strings.HasPrefix(r.Pattern, "/api/warren/streams/"):
		values["queue"] = "s"
	case strings.HasPrefix(r.Pattern, "/api/connections/"):
		values["name"] = "c1"
	case strings.HasPrefix(r.Pattern, "/api/channels/"):
		values["name"] = "c1%20(1)"
	case r.Method == http.MethodDelete && r.Pattern == "/api/warren/nodes/{node}":
		return "/api/warren/nodes/n2?force=true" // n2 is down
	case strings.HasPrefix(r.Pattern, "/api/queues/quorum/"):
		values["queue"] = "led"
	case strings.HasSuffix(r.Pattern, "/{exchange}/publish"):
		values["exchange"] = "amq.default"
	case strings.HasPrefix(r.Pattern, "/api/vhost-limits/"):
		values["name"] = "max-queues"
	case strings.HasPrefix(r.Pattern, "/api/user-limits/"):
		values["name"] = "max-channels"
	case strings.HasPrefix(r.Pattern, "/api/feature-flags/"):
		values["name"] = "stream_queue"
	case strings.HasPrefix(r.Pattern, "/api/warren/exchanges/"), strings.Contains(r.Pattern, "/{exchange}/scheduled"):
		values["exchange"] = "delayed"
	case strings.Contains(r.Pattern, "/e/{source}/e/"):
		values["destination"] = "x"
	}
	return variable.ReplaceAllStringFunc(r.Pattern, func(name string) string { return values[strings.Trim(name, "{}")] })
}

func TestGetResponsesMatchGoldenShapes(t *testing.T) {
	w := populatedWorld(t)
	recorded := make(map[string]recordedAnswer)
	if err := json.Unmarshal(read(t, strings.TrimPrefix(recordedAnswers, "testdata/")), &recorded); err != nil && !*rewrite {
		t.Fatal(err)
	}
	now := make(map[string]recordedAnswer)
	for _, r := range w.server.gate.Endpoints() {
		if r.Method != http.MethodGet || slices.Contains(unrecorded, r.Pattern) {
			continue
		}
		a := recordedAnswer{Path: examplePath(r)}
		var body string
		a.Code, body = w.do("GET " + a.Path)
		a.Body = shortened(t, body)
		now[r.Pattern] = a
		if (a.Code != http.StatusOK && !slices.Contains(refusing, "GET "+r.Pattern)) || a.Body == nil {
			t.Errorf("%s: %d %s: the example request failed", a.Path, a.Code, body)
			continue
		}
		was, there := recorded[r.Pattern]
		switch {
		case *rewrite:
		case !there:
			t.Errorf("%s: %s has no recorded response: go test -update", r.Pattern, recordedAnswers)
		case was.Code != a.Code || !reflect.DeepEqual(shapeOf(t, was.Body), shapeOf(t, a.Body)):
			t.Errorf("%s: %d %s\nwas %d %s", a.Path, a.Code, body, was.Code, was.Body)
		}
	}
	for pattern := range recorded {
		if _, there := now[pattern]; !there && !*rewrite {
			t.Errorf("%s is not served any more", pattern)
		}
	}
	if *rewrite && !t.Failed() {
		keep(t, recordedAnswers, now)
	}
}

// keep writes responses to a golden file as indented JSON.
func keep(t *testing.T, file string, answers any) {
	t.Helper()
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	e.SetIndent("", " ")
	if err := e.Encode(answers); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, b.Bytes(), 0o644); err != nil {
		t.Fatal(err)
	}
}

// shortened leaves one element in each list.
func shortened(t *testing.T, body string) json.RawMessage {
	v, err := spec.ParseJSON([]byte(body))
	if err != nil {
		t.Errorf("%v: %s", err, body)
		return nil
	}
	b, err := json.Marshal(firsts(v))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func firsts(v any) any {
	switch v := v.(type) {
	case map[string]any:
		for name := range v {
			v[name] = firsts(v[name])
		}
	case []any:
		if len(v) > 0 {
			return []any{firsts(v[0])}
		}
	}
	return v
}

// shapeOf reduces JSON to its field names and types. A list is represented by its first element.
func shapeOf(t *testing.T, raw []byte) any {
	v, err := spec.ParseJSON(raw)
	if err != nil {
		t.Fatal(err)
	}
	return shape(v)
}

func shape(v any) any {
	switch v := v.(type) {
	case map[string]any:
		for name := range v {
			v[name] = shape(v[name])
		}
		return v
	case []any:
		if len(v) == 0 {
			return "empty list"
		}
		return []any{shape(v[0])}
	case int64, float64:
		return "number"
	case nil:
		return "null"
	}
	return reflect.TypeOf(v).String()
}
