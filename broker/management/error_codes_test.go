package management

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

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
