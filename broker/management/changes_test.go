package management

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/topology"
)

// recordedChanges holds each mutating route's responses to three requests: one valid, one repeated and one invalid.
const recordedChanges = "testdata/changes.json"

// change is a request and its response.
type change struct {
	Request string            `json:"request"`
	Code    int               `json:"code"`
	Header  map[string]string `json:"header,omitempty"`
	Body    any               `json:"body,omitempty"`
}

// exampleBodies holds valid request bodies by route prefix.
var exampleBodies = map[string]string{
	"PUT /api/standby":                                            `{"urls":["https://east:15671"],"user":"u","password":"p"}`,
	"POST /api/standby/promote":                                   `{"force":true}`,
	"PUT /api/cluster-name":                                       `{"name":"c"}`,
	"PUT /api/vhosts/{vhost}":                                     `{"description":"d","tags":"x"}`,
	"PUT /api/users/{user}":                                       `{"password_hash":"","tags":"monitoring"}`,
	"POST /api/users/bulk-delete":                                 `{"users":["v"]}`,
	"POST /api/login":                                             "username=u&password=p",
	"POST /api/warren/authenticate":                               `{"username":"u","password":"p"}`,
	"POST /api/warren/warnings":                                   `{"command":"c","text":"t"}`,
	"POST /api/warren/restore/":                                   `{"backup":"1","level":3,"queues":[{"vhost":"/","name":"led"}]}`,
	"POST /api/warren/restore/begin-copy":                         `{"backup":"1","queues":[{"vhost":"/","name":"s"}]}`,
	"POST /api/warren/restore/finish-copy":                        `{"queues":[{"vhost":"/","name":"s"}]}`,
	"PUT /api/global-parameters/":                                 `{"value":1}`,
	"PUT /api/parameters/":                                        `{"value":{"src-uri":"amqp://","src-queue":"a","dest-uri":"amqp://","dest-queue":"b"}}`,
	"PUT /api/policies/":                                          `{"pattern":"^q","definition":{"max-length":5}}`,
	"PUT /api/operator-policies/":                                 `{"pattern":"^q","definition":{"max-length":5}}`,
	"POST /api/policies/{vhost}/{name}/preview":                   `{"pattern":"^q","definition":{"max-length":1}}`,
	"POST /api/operator-policies/{vhost}/{name}/preview":          `{"pattern":"^q","definition":{"max-length":1}}`,
	"PUT /api/permissions/":                                       `{"configure":"","write":".*","read":".*"}`,
	"PUT /api/topic-permissions/":                                 `{"exchange":"x","write":"^a","read":"^b"}`,
	"PUT /api/vhost-limits/":                                      `{"value":9}`,
	"PUT /api/user-limits/":                                       `{"value":9}`,
	"PUT /api/stream/super-streams/":                              `{"partitions":2}`,
	"PUT /api/warren/streams/":                                    `{"offset":0}`,
	"PUT /api/exchanges/":                                         `{"type":"topic","durable":true}`,
	"PUT /api/queues/{vhost}/{queue}":                             `{"durable":true,"arguments":{"x-max-length":7}}`,
	"PUT /api/queues/{vhost}/{queue}/scheduled":                   `{"deliver_at":1700000000000}`,
	"PUT /api/exchanges/{vhost}/{exchange}/scheduled":             `{"deliver_at":1700000000000}`,
	"POST /api/bindings/":                                         `{"routing_key":"new"}`,
	"POST /api/exchanges/":                                        `{"routing_key":"q1","properties":{},"payload":"hello","payload_encoding":"string"}`,
	"POST /api/definitions":                                       `{"queues":[{"name":"imported","vhost":"/","durable":true,"auto_delete":false,"arguments":{}}]}`,
	"POST /api/all-configuration":                                 `{"vhosts":[{"name":"imported"}]}`,
	"POST /api/queues/{vhost}/{queue}/get":                        `{"count":1,"ackmode":"ack_requeue_false","encoding":"auto"}`,
	"POST /api/queues/{vhost}/{queue}/actions":                    `{"action":"sync"}`,
	"POST /api/queues/quorum/{vhost}/{queue}/replicas/add":        `{"node":"n2"}`,
	"DELETE /api/queues/quorum/{vhost}/{queue}/replicas/delete":   `{"node":"n1"}`,
	"PUT /api/queues/quorum/{vhost}/{queue}/leader":               `{"node":"n2"}`,
	"POST /api/queues/quorum/replicas/on/{node}/grow":             `{"vhost_pattern":".*","queue_pattern":".*","strategy":"all"}`,
	"PUT /api/warren/queues/{vhost}/{queue}/move":                 `{"node":"n2"}`,
	"POST /api/warren/orphans/":                                   `{"id":"7"}`,
	"POST /api/warren/rebalance":                                  `{"type":"quorum"}`,
	"POST /api/warren/replicas/grow":                              `{"count":2,"vhost_pattern":".*","queue_pattern":".*","strategy":"all"}`,
	"PUT /api/warren/groups/{group}/leader":                       `{"node":"n1"}`,
	"PUT /api/warren/nodes/{node}/log/level":                      `{"value":"debug"}`,
	"PUT /api/warren/nodes/{node}/limits/memory":                  `{"value":"0.4"}`,
	"PUT /api/warren/nodes/{node}/limits/disk":                    `{"value":"1000"}`,
	"POST /api/warren/queues/{vhost}/{queue}/messages/":           `{"numbers":[3]}`,
	"POST /api/warren/queues/{vhost}/{queue}/messages/move":       `{"numbers":[3],"to":{"queue":"q1"}}`,
	"POST /api/warren/exchanges/{vhost}/{exchange}/messages/":     `{"numbers":[3]}`,
	"POST /api/warren/exchanges/{vhost}/{exchange}/messages/move": `{"numbers":[3],"to":{"queue":"q1"}}`,
}

// silent lists the routes that are not audited. Apart from publishing or getting messages, they change nothing.
var silent = []string{
	"POST /api/policies/{vhost}/{name}/preview", "POST /api/policies/{vhost}/{name}/delete-preview",
	"POST /api/operator-policies/{vhost}/{name}/preview", "POST /api/operator-policies/{vhost}/{name}/delete-preview",
	"POST /api/login", "DELETE /api/login", "POST /api/warren/authenticate", "POST /api/warren/restore/check", "POST /api/warren/warnings",
	"POST /api/exchanges/{vhost}//publish", "POST /api/exchanges/{vhost}/{exchange}/publish", "POST /api/queues/{vhost}/{queue}/get",
	"POST /api/queues/{vhost}/{queue}/actions", "POST /api/vhosts/{vhost}/start/{node}", "PUT /api/feature-flags/{name}/enable",
}

// exampleBody returns the entry of exampleBodies with the longest matching prefix.
func exampleBody(r api.Endpoint) (body string) {
	longest := 0
	for beginning, order := range exampleBodies {
		if strings.HasPrefix(r.Method+" "+r.Pattern, beginning) && len(beginning) > longest {
			longest, body = len(beginning), order
		}
	}
	return body
}

// ask sends a request through the control socket's handler.
func (w *world) ask(method, path, body string) change {
	r := httptest.NewRequest(method, path, strings.NewReader(body))
	if path == "/api/login" {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	rec := httptest.NewRecorder()
	w.server.Operator().ServeHTTP(rec, r)
	c := change{Request: strings.TrimSpace(method + " " + path + " " + body), Code: rec.Code}
	if rec.Body.Len() > 0 {
		if err := json.Unmarshal(rec.Body.Bytes(), &c.Body); err != nil {
			w.t.Errorf("%s: %v: %s", c.Request, err, rec.Body)
		}
	}
	for name := range rec.Header() {
		if c.Header == nil {
			c.Header = make(map[string]string)
		}
		c.Header[name] = rec.Header().Get(name)
	}
	return c
}

// changesOf sends an endpoint's example requests to a fresh test fixture.
func changesOf(t *testing.T, r api.Endpoint) (all []change) {
	w := populatedWorld(t)
	if strings.HasSuffix(r.Pattern, "/publish") || strings.HasSuffix(r.Pattern, "/get") {
		messages, b := withBroker(t)
		w.server.cfg.Dialer = messages.server.cfg.Dialer
		w.rewire()
		if _, err := b.Apply(t.Context(), topology.DeclareQueue{Queue: topology.Queue{VHost: "/", Name: "q1", Durable: true}}); err != nil {
			t.Fatal(err)
		}
		w.ask(http.MethodPost, "/api/exchanges/%2F/amq.default/publish", exampleBodies["POST /api/exchanges/"])
	}
	if strings.HasPrefix(r.Pattern, "/api/federation-") {
		w.federate()
	}
	path, body := examplePath(r), exampleBody(r)
	if r.Method == http.MethodPut && !strings.Contains(path, "/offsets/") { // delete the existing object, so that the PUT creates it
		w.ask(http.MethodDelete, path, "")
	}
	if strings.HasPrefix(path, "/api/warren/super-streams/") {
		w.ask(http.MethodDelete, "/api/exchanges/%2F/x", "")
		w.ask(http.MethodPut, "/api/exchanges/%2F/x", `{"type":"direct","durable":true,"arguments":{"x-super-stream":true}}`)
	}
	if queue, ok := strings.CutSuffix(path, "/resume"); ok {
		w.ask(http.MethodPut, queue+"/pause", "")
	}
	bodies := []string{body, body}
	if body != "" {
		bodies = append(bodies, "{", "{}")
	}
	before := len(w.server.audit.Lines())
	for i, body := range bodies {
		all = append(all, w.ask(r.Method, path, body))
		if audited := len(w.server.audit.Lines()) > before; i == 0 && audited == slices.Contains(silent, r.Method+" "+r.Pattern) {
			t.Errorf("%s: a line in the audit: %v", all[0].Request, audited)
		}
	}
	if strings.Contains(r.Pattern, "{") {
		all = append(all, w.ask(r.Method, variable.ReplaceAllString(r.Pattern, "nowhere"), body))
	}
	return all
}

// lines formats changes for a failure message.
func lines(changes []change) string {
	var b strings.Builder
	for _, c := range changes {
		fmt.Fprintln(&b, c.Request, "->", c.Code, c.Header, c.Body)
	}
	return b.String()
}

func TestMutatingRoutesMatchGoldenResponses(t *testing.T) {
	recorded := make(map[string][]change)
	if err := json.Unmarshal(read(t, strings.TrimPrefix(recordedChanges, "testdata/")), &recorded); err != nil && !*rewrite {
		t.Fatal(err)
	}
	now := make(map[string][]change)
	for _, r := range newWorld(t).server.gate.Endpoints() {
		if r.Method == http.MethodGet || r.Tag == api.Standby || slices.Contains(unrecorded, r.Pattern) {
			continue
		}
		name := r.Method + " " + r.Pattern
		now[name] = changesOf(t, r)
		if done := now[name][0]; done.Code >= 300 && !slices.Contains(refusing, name) {
			t.Errorf("%s: %d %v: the example request failed", done.Request, done.Code, done.Body)
		}
		if !*rewrite && !reflect.DeepEqual(recorded[name], now[name]) {
			t.Errorf("%s changed; if that is intended, run go test -update\n%s\nwant\n%s", name, lines(now[name]), lines(recorded[name]))
		}
	}
	for name := range recorded {
		if _, there := now[name]; !there && !*rewrite {
			t.Errorf("%s is not served any more", name)
		}
	}
	if *rewrite && !t.Failed() {
		keep(t, recordedChanges, now)
	}
}
