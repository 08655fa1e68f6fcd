package management

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/auth"
)

func TestQueuesAndExchangesAreDeclared(t *testing.T) {
	w := newWorld(t)
	w.steps([]step{
		{`PUT /api/queues/%2F/a {"durable":"true","arguments":[],"node":"n1"}`, 201, ""},
		{`PUT /api/queues/%2F/a {"durable":true}`, 204, ""},
		{`PUT /api/queues/%2F/a {}`, 400, `inequivalent arg 'durable' for queue 'a' in vhost '/': received 'false' but current is 'true'`},
		{`PUT /api/queues/%2F/b {"durable":"yes"}`, 400, "not_boolean"},
		{`PUT /api/queues/%2F/b {"arguments":{"x":[{"y":null}]}}`, 400, "null_not_allowed"},
		{`PUT /api/queues/%2F/b {"arguments":"x"}`, 400, "arguments should be an object"},
		{`PUT /api/queues/v/b {}`, 404, "vhost_not_found"},
		{`PUT /api/exchanges/%2F/x {"type":"topic","durable":true}`, 201, ""},
		{`PUT /api/exchanges/%2F/x {"type":"topic","durable":true}`, 204, ""},
		{`PUT /api/exchanges/%2F/x {"type":"fanout","durable":true}`, 400, `inequivalent arg 'type' for exchange 'x' in vhost '/'`},
		{`PUT /api/exchanges/%2F/y {"type":"none"}`, 400, `unknown exchange type 'none'`},
		{`PUT /api/exchanges/%2F/amq.default {"durable":true}`, 401, `{"error":"not_authorised","reason":"Access refused."}`},
		{`DELETE /api/exchanges/%2F/amq.direct`, 401, "Access refused."},
		{`DELETE /api/exchanges/%2F/x?if-unused=true`, 204, ""},
		{`DELETE /api/exchanges/%2F/x`, 404, objectNotFound},
	})
}

func TestBindingLookupByPropertiesKey(t *testing.T) {
	w := newWorld(t)
	w.do(`PUT /api/queues/%2F/q {}`)
	w.do(`PUT /api/exchanges/%2F/x {}`)
	post := func(path, body, location string) {
		t.Helper()
		got := httptest.NewRecorder()
		w.server.Operator().ServeHTTP(got, httptest.NewRequest(http.MethodPost, path, strings.NewReader(body)))
		if got.Code != http.StatusCreated || got.Header().Get("Location") != location {
			t.Errorf("%s %s: %d %s, location %q, want %q", path, body, got.Code, got.Body, got.Header().Get("Location"), location)
		}
	}
	const ends = "/api/bindings/%2F/e/amq.topic/q/q"
	post(ends, "", "q/~")
	post(ends, `{"routing_key":"a.b c"}`, "q/a.b%2Bc")
	post(ends, `{"routing_key":"~"}`, "q/%257E")
	post(ends, `{"routing_key":"k","arguments":{"x":1}}`, "q/k~UEG_H3E9")
	post("/api/bindings/%2F/e/amq.topic/e/x", `{"routing_key":"k"}`, "x/k")
	w.steps([]step{
		{"GET " + ends + "?columns=routing_key", 200, `[{"routing_key":""},{"routing_key":"a.b c"},{"routing_key":"k"},{"routing_key":"~"}]`},
		{"GET " + ends + "/a.b%2Bc", 200, `"routing_key":"a.b c"`},
		{"GET " + ends + "/a.b%20c", 200, `"routing_key":"a.b c"`},
		{"GET " + ends + "/a.b+c", 200, `"routing_key":"a.b c"`},
		{"GET " + ends + "/%257E", 200, `"routing_key":"~"`},
		{"GET " + ends + "/~", 200, `"routing_key":""`},
		{"GET " + ends + "/none", 404, objectNotFound},
		{"DELETE " + ends + "/none", 404, objectNotFound},
		{"DELETE " + ends + "/~", 204, ""},
		{"GET " + ends + "/~", 404, objectNotFound},
		{"GET /api/bindings/%2F/e/amq.default/q/q", 200, `"routing_key":"q"`},
		{"GET /api/bindings/%2F/e/nowhere/q/nothing", 200, `[]`},
		{`POST /api/bindings/%2F/e/amq.topic/q/none {}`, 404, `{"error":"not_found","reason":"no queue 'none' in vhost '/'"}`},
		{`POST /api/bindings/%2F/e/amq.default/q/q {}`, 401, `Access refused.`},
		{"GET /api/exchanges/%2F/x/bindings/destination?columns=source", 200, `[{"source":"amq.topic"}]`},
		{"GET /api/exchanges/%2F/amq.topic/bindings/source?columns=destination", 200, `[{"destination":"q"},{"destination":"q"},{"destination":"q"},{"destination":"x"}]`},
		{"GET /api/exchanges/%2F/amq.default/bindings/source?columns=destination", 200, `[{"destination":"q"}]`},
	})
}

func TestAMQPPermissionsApplyOverHTTP(t *testing.T) {
	w := newWorld(t)
	w.addUser("m", "management")
	w.addUser("adm", "administrator") // has no permissions in the vhost
	w.permissions = append(w.permissions, auth.Permission{User: "m", VHost: "/", Configure: "^a", Write: "^a", Read: "^a"})
	declare(t, w, "a1", "b1")
	for _, c := range []struct {
		user, request string
		code          int
	}{
		{"m", "PUT /api/queues/%2F/a2", 201}, {"m", "PUT /api/queues/%2F/b2", 401},
		{"m", "PUT /api/exchanges/%2F/a2", 201}, {"m", "PUT /api/exchanges/%2F/b2", 401},
		{"m", "POST /api/bindings/%2F/e/a2/q/a2", 201}, {"m", "POST /api/bindings/%2F/e/a2/q/b1", 401}, {"m", "POST /api/bindings/%2F/e/b2/q/a2", 401},
		{"m", "DELETE /api/bindings/%2F/e/a2/q/a2/~", 204},
		{"m", "DELETE /api/queues/%2F/b1/contents", 401}, {"m", "DELETE /api/queues/%2F/b1", 401}, {"adm", "DELETE /api/queues/%2F/b1", 401},
		{"m", "DELETE /api/queues/%2F/a1/contents", 204}, {"m", "DELETE /api/queues/%2F/a1", 204},
		{"adm", "PUT /api/vhosts/own", 201}, {"adm", "PUT /api/queues/own/q", 201}, // the creator of a vhost gets permissions in it
	} {
		if got := w.as(c.user, c.request); got.Code != c.code {
			t.Errorf("%s: %s is %d %s, want %d", c.user, c.request, got.Code, got.Body, c.code)
		}
	}
}

func TestTopicPermissionsApplyToBindings(t *testing.T) {
	w := newWorld(t)
	w.addUser("m", "management", "/")
	w.topics = []auth.TopicPermission{{User: "m", VHost: "/", Exchange: "amq.topic", Write: ".*", Read: "^a"}}
	declare(t, w, "q")
	w.do(`POST /api/bindings/%2F/e/amq.topic/q/q {"routing_key":"b"}`)
	for _, c := range []struct {
		request string
		code    int
	}{
		{`POST /api/bindings/%2F/e/amq.topic/q/q {"routing_key":"#"}`, 401},
		{`POST /api/bindings/%2F/e/amq.topic/e/amq.fanout {"routing_key":"#"}`, 401},
		{`DELETE /api/bindings/%2F/e/amq.topic/q/q/b`, 401},
		{`POST /api/bindings/%2F/e/amq.topic/q/q {"routing_key":"a.#"}`, 201},
		{`POST /api/bindings/%2F/e/amq.topic/e/amq.fanout {"routing_key":"a.#"}`, 201},
		{`DELETE /api/bindings/%2F/e/amq.topic/q/q/a.%23`, 204},
		{`POST /api/bindings/%2F/e/amq.direct/q/q {"routing_key":"b"}`, 201},
		{`POST /api/bindings/%2F/e/amq.default/q/q {"routing_key":"b"}`, 401},
	} {
		if got := w.as("m", c.request); got.Code != c.code {
			t.Errorf("%s is %d %s, want %d", c.request, got.Code, got.Body, c.code)
		}
	}
}

// A new dead-letter routing key redirects messages, so it requires write permission on the dead-letter exchange.
func TestE20ChangingDeadLetterKeyRequiresWritePermission(t *testing.T) {
	w := newWorld(t)
	w.server.cfg.ReviseQueues = true
	w.rewire()
	w.addUser("m", "management")
	w.permissions = append(w.permissions, auth.Permission{User: "m", VHost: "v", Configure: "^own$", Write: "^own$", Read: "^own$"})
	w.do(`PUT /api/vhosts/v {"default_queue_type":"quorum"}`)
	w.do(`PUT /api/queues/v/own {"durable":true,"arguments":{"x-dead-letter-exchange":"theirs"}}`)
	for body, want := range map[string]int{
		`{"durable":true,"arguments":{"x-dead-letter-routing-key":"k"}}`: http.StatusUnauthorized,
		`{"durable":true,"arguments":{"x-max-length":5}}`:                http.StatusUnauthorized,
	} {
		if got := w.as("m", "PUT /api/queues/v/own "+body); got.Code != want {
			t.Errorf("%s: %d %s, want %d", body, got.Code, got.Body, want)
		}
	}
}
