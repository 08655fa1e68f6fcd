package management

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/internal/errcode"
)

func errorCode(r *httptest.ResponseRecorder) errcode.Code {
	return errcode.Code(r.Result().Header.Get(errcode.Header))
}

func TestErrorsOfEveryRouteHaveADocumentedCode(t *testing.T) {
	w := newWorld(t)
	w.addUser("plain", "management")
	w.addUser("admin", "administrator")
	documented := errorCodes()
	for _, e := range w.server.gate.Endpoints() {
		path := strings.NewReplacer("{", "no-", "}", "").Replace(e.Pattern)
		request := e.Method + " " + path
		responses := []*httptest.ResponseRecorder{w.as("", request), w.as("admin", "PATCH "+path), w.as("plain", request+"?a=%zz")}
		if path != e.Pattern {
			responses = append(responses, w.as("admin", request+" not JSON"))
		}
		for _, r := range responses {
			code := errorCode(r)
			if strings.Contains(documented, "| `"+string(code)+"` |") != (r.Code >= 400) || code == errcode.UnknownRoute {
				t.Errorf("%s: got %d with the code %q", request, r.Code, code)
			}
		}
	}
}

func TestErrorCodesSeparateResponsesWithTheSameStatus(t *testing.T) {
	w := newWorld(t)
	w.steps([]step{{"PUT /api/vhosts/v {}", 201, ""}, {`PUT /api/vhost-limits/v/max-queues {"value":0}`, 204, ""}})
	w.health.MetadataReady = true
	w.addUser("maker", "policymaker")
	w.addUser("admin", "administrator", "v")
	for _, c := range [][3]string{
		{"admin", "GET /api/nothing", "unknown_route"},
		{"admin", "GET /api/queues/v/q", "object_not_found"},
		{"admin", "GET /api/warren/exchanges/v/x/route", "object_not_found"},
		{"admin", "POST /api/bindings/v/e/amq.direct/q/q {}", "object_not_found"},
		{"admin", `PUT /api/permissions/v/missing {"configure":"","write":"","read":""}`, "object_not_found"},
		{"admin", `PUT /api/user-limits/missing/max-channels {"value":1}`, "object_not_found"},
		{"admin", "GET /api/queues//q", "object_not_found"},
		{"admin", "PUT /api/queues/none/q {}", "vhost_not_found"},
		{"admin", "PUT /api/queues/v/q {", "bad_request"},
		{"admin", `PUT /api/queues/v/q {"durable":true}`, "queue_limit"},
		{"admin", "POST /api/overview", "method_not_allowed"},
		{"", "GET /api/overview", "no_credentials"},
		{"nobody", "GET /api/overview", "login_failed"},
		{"maker", "GET /api/users", "missing_tag"},
		{"maker", "PUT /api/policies/v/p {}", "access_refused"},
	} {
		if r := w.as(c[0], c[1]); string(errorCode(r)) != c[2] {
			t.Errorf("%q: got %d %s with the code %q", c, r.Code, r.Body, errorCode(r))
		}
	}
}

func TestBadRequestsHaveSpecificCodes(t *testing.T) {
	w := newWorld(t)
	w.server.cfg.MaxBodyBytes = 500
	w.rewire()
	w.addUser("admin", "administrator", "/")
	w.addUser("p", "protected")
	w.steps([]step{
		{"PUT /api/vhosts/v {}", 201, ""}, {`PUT /api/vhost-limits/v/max-queues {"value":0}`, 204, ""},
		{`PUT /api/queues/%2F/q {"durable":true}`, 201, ""}, {`PUT /api/exchanges/%2F/x {"type":"topic"}`, 201, ""},
		{`PUT /api/stream/super-streams/%2F/s {"partitions":1}`, 204, ""},
	})
	const load, overLimit, noVHost = "POST /api/definitions ", `{"vhost":"v","name":"q"}`, `{"vhost":"none","name":"q"}`
	const binding = `{"vhost":"v","source":"amq.topic","destination":"q","destination_type":"queue","routing_key":""}`
	for _, c := range [][2]string{
		{`PUT /api/queues/%2F/q {"durable":true,"auto_delete":true}`, "inequivalent"},
		{`PUT /api/queues/%2F/q {"durable":true,"arguments":{"x-queue-type":"quorum"}}`, "inequivalent"},
		{`PUT /api/exchanges/%2F/x {"type":"direct"}`, "inequivalent"},
		{`PUT /api/queues/%2F/new {"durable":true,"arguments":{"x-max-length":"many"}}`, "bad_request"},
		{`PUT /api/stream/super-streams/%2F/s {"partitions":1}`, "precondition_failed"},
		{`PUT /api/users/p {"password":"x","tags":""}`, "precondition_failed"},
		{"DELETE /api/users/p", "precondition_failed"},
		{"PUT /api/vhosts/v " + strings.Repeat(" ", 501), "too_large"},
		{"POST /api/exchanges/%2F/x/publish " + strings.Repeat(" ", 501), "too_large"},
		{load + strings.Repeat(" ", 501), "too_large"},
		{load + "{", "bad_request"},
		{load + `{"queues":[1]}`, "import_failed"},
		{load + `{"queues":[` + overLimit + `],"bindings":[` + binding + `]}`, "queue_limit"},
		{load + `{"queues":[` + noVHost + `]}`, "vhost_not_found"},
		{load + `{"users":[{"name":"n","password":"p","tags":"","permissions":{"none":{}}}]}`, "vhost_not_found"},
		{load + `{"queues":[` + overLimit + "," + noVHost + `]}`, "import_failed"},
	} {
		if r := w.as("admin", c[0]); r.Code != http.StatusBadRequest || string(errorCode(r)) != c[1] {
			t.Errorf("%.120s: got %d with the code %q, want %q: %s", c[0], r.Code, errorCode(r), c[1], r.Body)
		}
	}
}

func TestRefusedGetsAndPublishesHaveSpecificCodes(t *testing.T) {
	w, b := withBroker(t)
	w.steps([]step{
		{`PUT /api/queues/%2F/s {"durable":true,"arguments":{"x-queue-type":"stream"}}`, 201, ""},
		{`PUT /api/queues/%2F/one {"durable":true,"arguments":{"x-queue-type":"quorum","x-single-active-consumer":true}}`, 201, ""},
	})
	b.Refuse(errors.New("full"))
	const get = `{"count":1,"ackmode":"ack_requeue_true","encoding":"auto"}`
	for _, c := range [][3]string{
		{"/api/queues/%2F/s/get", get, "not_implemented"},
		{"/api/queues/%2F/one/get", get, "not_implemented"},
		{"/api/exchanges/%2F/amq.default/publish", `{"routing_key":"full","payload":"","payload_encoding":"string","properties":{}}`, "publish_rejected"},
	} {
		if got := w.ask(http.MethodPost, c[0], c[1]); got.Code != http.StatusBadRequest || got.Header[errcode.Header] != c[2] {
			t.Errorf("got %+v, want the code %q", got, c[2])
		}
	}
	for path, body := range map[string]string{
		"/api/queues/%2F/none/get":        get,
		"/api/exchanges/%2F/none/publish": `{"routing_key":"","payload":"","payload_encoding":"string","properties":{}}`,
	} {
		if got := w.ask(http.MethodPost, path, body); got.Header[errcode.Header] != "object_not_found" {
			t.Errorf("got %+v, want the code for a missing object in the path", got)
		}
	}
}

// vhostRequests calls f for each endpoint that has a virtual host in its path. The function request returns a valid request for it.
func vhostRequests(w *world, f func(e api.Endpoint, request func(vhost string) string)) {
	for _, e := range w.server.gate.Endpoints() {
		if !strings.Contains(e.Pattern, "{vhost}") || e.Method+" "+e.Pattern == "PUT /api/vhosts/{vhost}" { // that route creates it
			continue
		}
		f(e, func(vhost string) string {
			return e.Method + " " + strings.Replace(examplePath(e), "%2F", vhost, 1) + " " + exampleBody(e)
		})
	}
}

func TestEveryRouteReportsAMissingVHost(t *testing.T) {
	w := populatedWorld(t)
	w.addUser("admin", "administrator")
	vhostRequests(w, func(_ api.Endpoint, request func(string) string) {
		if r := w.as("admin", request("none")); r.Code >= 400 && errorCode(r) != errcode.VHostNotFound {
			t.Errorf("%s: got %d %s with the code %q", request("none"), r.Code, r.Body, errorCode(r))
		}
	})
}

func TestCodeRevealsAMissingVHostOnlyIfTheResponseDoes(t *testing.T) {
	w := populatedWorld(t)
	w.steps([]step{{"PUT /api/vhosts/secret {}", 201, ""}})
	for _, tag := range []string{"management", "policymaker", "monitoring"} {
		w.addUser(tag, tag)
		vhostRequests(w, func(e api.Endpoint, request func(string) string) {
			missing, hidden := w.as(tag, request("none")), w.as(tag, request("secret"))
			same := missing.Code == hidden.Code && missing.Body.String() == strings.ReplaceAll(hidden.Body.String(), "secret", "none")
			want := errcode.VHostNotFound
			if same && (tag != "monitoring" || errorCode(hidden) == errcode.MissingTag) { // that tag may list all virtual hosts
				want = errorCode(hidden)
			} else if tag != "monitoring" && strings.HasPrefix(e.Pattern, "/api/stream/connections/{vhost}/{name}/") {
				want = errcode.ObjectNotFound // a missing connection gets the same 404
			}
			if got := errorCode(missing); (missing.Code >= 400 && got != want) || errorCode(hidden) == errcode.VHostNotFound {
				t.Errorf("%s %s as %s: got %d %q, want %q; an existing virtual host gets %d %q",
					e.Method, e.Pattern, tag, missing.Code, got, want, hidden.Code, errorCode(hidden))
			}
			// If the other objects in the path are missing too, both requests may get the same 404.
			without := func(vhost string) *httptest.ResponseRecorder {
				path := variable.ReplaceAllString(strings.Replace(e.Pattern, "{vhost}", vhost, 1), "nowhere")
				return w.as(tag, e.Method+" "+path+" "+exampleBody(e))
			}
			missing, hidden = without("none"), without("secret")
			same = missing.Code == hidden.Code && missing.Body.String() == hidden.Body.String()
			if same && tag != "monitoring" && errorCode(missing) != errorCode(hidden) {
				t.Errorf("%s %s as %s: only the code %q reveals that the virtual host is missing", e.Method, e.Pattern, tag, errorCode(missing))
			}
		})
	}
}

func TestVHostOutsideThePathIsReportedAsMissing(t *testing.T) {
	w := populatedWorld(t)
	w.addUser("admin", "administrator")
	w.addUser("maker", "policymaker", "/")
	const shovel = `PUT /api/parameters/shovel/%2F/s {"value":{"src-uri":"amqp:///none","src-queue":"a","dest-uri":"amqp://","dest-queue":"b"}}`
	if r := w.as("maker", shovel); errorCode(r) != errcode.BadRequest { // the response is the same as for a virtual host without access
		t.Errorf("policymaker: got %d %s with the code %q", r.Code, r.Body, errorCode(r))
	}
	for _, request := range []string{
		`PUT /api/users/new {"password":"p","tags":"","permissions":{"none":{"configure":"","write":"","read":""}}}`,
		shovel,
	} {
		if r := w.as("admin", request); errorCode(r) != errcode.VHostNotFound {
			t.Errorf("%s: got %d %s with the code %q", request, r.Code, r.Body, errorCode(r))
		}
	}
	if err := (backupScope{vhost: "none"}).check(backupContents{}); errcode.Of(err).Code != errcode.VHostNotFound {
		t.Errorf("backup: got %v with %+v", err, errcode.Of(err))
	}
}

func TestListenerSendsErrorCodesAndExposesThem(t *testing.T) {
	h := newWorld(t).server.Handler(Front{Prefix: "/p", Origins: []string{"*"}, Page: http.NotFoundHandler()})
	for path, exposed := range map[string]string{"/api/overview": "", "/p/nothing": "", "/p/api/nothing": errcode.Header} {
		request, r := httptest.NewRequest(http.MethodGet, path, nil), httptest.NewRecorder()
		request.Header.Set("Origin", "https://app.example")
		h.ServeHTTP(r, request)
		if errorCode(r) != errcode.UnknownRoute || r.Header().Get("Access-Control-Expose-Headers") != exposed {
			t.Errorf("%s: got %d with %v", path, r.Code, r.Header())
		}
	}
}
