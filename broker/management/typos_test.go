package management

import (
	"net/http/httptest"
	"strings"
	"testing"
)

func TestMistypedFieldsCauseWarnings(t *testing.T) {
	const policy = `"pattern":"","definition":{"max-length-bytes":1}`
	for request, want := range map[string]string{
		`PUT /api/policies/%2F/p {` + policy + `,"apply_to":"queues"}`:                     `did you mean \"apply-to\"?`,
		`PUT /api/policies/%2F/p {` + policy + `,"priorty":5}`:                             `did you mean \"priority\"?`,
		`PUT /api/parameters/operator_policy/%2F/p {"value":{` + policy + `,"priorty":5}}`: `did you mean \"priority\"?`,
		`PUT /api/queues/%2F/new {"durable":true,"auto-delete":true}`:                      `did you mean \"auto_delete\"?`,
		`PUT /api/queues/%2F/new {"durable":true,"argument":{"x-max-length":1}}`:           `did you mean \"arguments\"?`,
		`PUT /api/queues/%2F/new {"durable":true,"x-max-length":1}`:                        `put it in`,
		`PUT /api/queues/%2F/new {"durable":true,"type":"quorum"}`:                         `type is classic`,
		`POST /api/bindings/%2F/e/amq.topic/q/q1 {"routingKey":"a"}`:                       `did you mean \"routing_key\"?`,

		`PUT /api/policies/%2F/p {` + policy + `,"apply_to":"all","apply-to":"all"}`:                     "",
		`PUT /api/queues/%2F/new {"durable":true,"type":"quorum","arguments":{"x-queue-type":"quorum"}}`: "",
		`PUT /api/queues/%2F/new {"durable":true,"type":"","node":"","vhost":"/","name":"new"}`:          "",
		`PUT /api/vhosts/new {"name":"new","defaultqueuetype":"quorum","tags":""}`:                       "",
	} {
		if got := populatedWorld(t).warnings(request); !strings.Contains(got, want) || (want == "") != (got == "") {
			t.Errorf("%s: warnings %q, want %q", request, got, want)
		}
	}
}

func TestResponsesSentBackHaveNoTypos(t *testing.T) {
	w := populatedWorld(t)
	for path, body := range map[string]string{
		"/api/queues/%2F/new": `{"durable":true,"arguments":{"x-queue-type":"quorum"}}`, "/api/exchanges/%2F/new": `{"type":"topic"}`,
		"/api/policies/%2F/new": `{"pattern":"a","definition":{"max-length":1}}`, "/api/users/new": `{"password":"a","tags":"management"}`,
		"/api/vhosts/new": `{}`,
	} {
		created := w.warnings("PUT " + path + " " + body)
		got := httptest.NewRecorder()
		w.server.Operator().ServeHTTP(got, httptest.NewRequest("GET", path, nil))
		if warnings := created + w.warnings("PUT "+path+" "+got.Body.String()); strings.Contains(warnings, "is ignored") {
			t.Errorf("%s: %s", path, warnings)
		}
	}
}
