package management

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/management/internal/api"
)

func TestEveryRouteRefusesAmbiguousInput(t *testing.T) {
	w := newWorld(t)
	variable := regexp.MustCompile(`\{\w+\}`)
	for _, r := range w.server.gate.Endpoints() {
		if r.Tag == api.Standby { // refuses the control socket
			continue
		}
		request := r.Method + " " + variable.ReplaceAllString(r.Pattern, "x")
		refused := func(suffix, reason string) { w.steps([]step{{request + suffix, 400, reason}}) }
		refused("?name=a&name=b", "more than once")
		refused("?name=100%", "malformed")
		if r.Method != http.MethodGet && r.Tag != api.LoggingIn {
			refused("?dry_run=true", "unknown query parameter")
		}
		for name := range strings.FieldsSeq(r.Query) {
			if name != "columns" && name != "watch" {
				refused("?"+name+"=1&"+name+"=0", "more than once")
			}
			if r.Method != http.MethodGet {
				refused("?"+name+"=", name)
			}
		}
		if r.Method == http.MethodDelete || (r.Selects && r.Body != "") {
			if !strings.Contains(r.Body, "dry_run:") {
				refused(` {"dry_run":true}`, "unknown field")
			}
			refused(` {"dry-run":true}`, "unknown field")
			for field := range strings.FieldsSeq(r.Body) {
				name, kind, _ := strings.Cut(field, ":")
				refused(fmt.Sprintf(` {%q:1,%[1]q:2}`, name), "more than once")
				if strings.HasSuffix(kind, "!") || tagOf(&r) == "warren" {
					refused(fmt.Sprintf(` {%q:null}`, name), "empty or null")
				}
			}
		}
		if r.Method == http.MethodDelete {
			for _, name := range variable.FindAllString(r.Pattern, -1) {
				path := variable.ReplaceAllString(strings.Replace(r.Pattern, name, "", 1), "x")
				if strings.Contains(w.server.gate.AllowedMethods(httptest.NewRequest(http.MethodDelete, path, nil)), http.MethodDelete) {
					w.steps([]step{{"DELETE " + path, 400, "segment of the path is empty"}})
				}
			}
		}
	}
}

func TestInvalidInputNeverWidensASelection(t *testing.T) {
	w := newWorld(t)
	w.keep(5)
	const path = "/api/warren/queues/%2F/q/messages"
	for _, body := range []string{
		`{"filter":{"text":""}}`, `{"filter":{"header":""}}`, `{"filter":{"header":"=x"}}`, `{"filter":{"header":["a","b"]}}`,
		`{"filter":{"routing_key":null}}`, `{"filter":{"routing_key":7}}`, `{"filter":{"routing-key":"k"}}`, `{"filter":{"text":"a","text":"b"}}`,
		`{"filter":{},"text":"a"}`, `{"filter":{},"numbers":3}`, `{"filter":{},"limit":0}`, `{"filter":{},"limit":2.5}`,
		`{"filter":{},"after":"x"}`, `{"filter":{},"to":{"queue":"p"}}`, `{"numbers":[2,3],"limit":1}`,
	} {
		if code, text := w.do("POST " + path + "/delete " + body); code != 400 || w.operated != nil {
			t.Fatalf("%s: %d %s, %v", body, code, text, w.operated)
		}
	}
	w.steps([]step{
		{"POST " + path + `/delete {"filter":{"routing_key":""}}`, 200, `"done":0`},
		{"POST " + path + `/move {"filter":{},"to":{"exchange":"x","routingkey":"k"}}`, 400, "unknown field"},
		{"GET " + path + "?routing_key=", 200, `"messages":[]`},
		{"GET " + path + "?text=", 400, "must not be empty"},
		{"GET " + path + "?routing-key=k", 400, "unknown query parameter"},
		{"DELETE /api/queues/%2F/q?if-empty=yes", 400, "true or false"},
		{"DELETE /api/queues/%2F/q?if-empty=True", 400, "not empty"},
		{`POST /api/warren/rebalance {"queue_pattern":""}`, 400, "must not be empty"},
	})
}

func TestQuirksOfExistingClientsAreAccepted(t *testing.T) {
	w := newWorld(t)
	w.keep(5)
	w.steps([]step{
		{"GET /api/queues/?page=1&page=1&name=&use_regex=false&pagination=true", 200, `"name":"q"`},
		{"GET /api/queues?columns=name&columns=vhost", 200, `[{"name":"q","vhost":"/"}]`},
		{"GET /api/warren/queues/%2F/q/messages?state=", 200, `"number":1`},
		{`POST /api/warren/queues/%2F/q/messages/delete {"filter":{},"state":"","after":0,"limit":5}`, 200, `"done":4`},
		{`DELETE /api/queues/%2F/q/contents/ {"vhost":"/","name":"q","mode":"purge"}`, 204, ""},
	})
}

func FuzzPathsNeverPanic(f *testing.F) {
	for _, path := range []string{"/api/queues/%2F", "//", "/%", "", "/api/queues/%2F/%00"} {
		f.Add(path)
	}
	g := newWorld(f).server.gate
	f.Fuzz(func(_ *testing.T, path string) { g.AllowedMethods(&http.Request{URL: &url.URL{RawPath: path}}) })
}

func TestOnlyRabbitMQsOptionsTakeAnInvalidBooleanForFalse(t *testing.T) {
	w := newWorld(t)
	variable := regexp.MustCompile(`\{\w+\}`)
	for _, r := range w.server.gate.Endpoints() {
		for name := range strings.FieldsSeq(r.Query) {
			if r.Method == http.MethodGet && api.QueryParameters[name].Kind == "boolean" && !slices.Contains(api.LenientBooleans, name) {
				w.steps([]step{{"GET " + variable.ReplaceAllString(r.Pattern, "x") + "?" + name + "=yes", 400, "must be true or false"}})
			}
		}
	}
}

func TestReadsAcceptEverySpellingOfABoolean(t *testing.T) {
	w := newWorld(t)
	declare(t, w, "a")
	declare(t, w, "b")
	w.clients = []Connection{{Name: "a"}, {Name: "b"}}
	w.steps([]step{{"PUT /api/vhosts/a", 201, ""}, {"PUT /api/vhosts/b", 201, ""}})
	for _, list := range []string{"queues", "connections", "vhosts"} {
		request := "GET /api/" + list + "?columns=name&page=1&"
		for _, yes := range []string{"true", "True", "TRUE", "1"} {
			w.steps([]step{{request + "name=a|b&use_regex=" + yes + "&sort_reverse=" + yes, 200, `[{"name":"b"},{"name":"a"}]`}})
		}
		for _, no := range []string{"false", "False", "0", "", "undefined"} {
			w.steps([]step{{request + "name=a|b&use_regex=" + no, 200, `"items":[]`}})
		}
	}
	w.steps([]step{
		{"GET /api/overview?disable_stats=True", 200, `"disable_stats":true`},
		{"GET /api/whoami?sort_reverse=null", 200, `"name"`}, // the route does not read it
	})
}
