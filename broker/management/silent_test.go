package management

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
)

// The node n2 does not respond.
func TestRequestsAboutClientsNameTheNodesThatDidNotRespond(t *testing.T) {
	const want = `299 - "connections were not listed or closed on nodes that are stopped or did not respond in time: n2"`
	for request, code := range map[string]int{
		"GET /api/connections":               200,
		"GET /api/connections/other":         404,
		"GET /api/channels":                  200,
		"GET /api/consumers":                 200,
		"DELETE /api/connections/other":      404,
		"DELETE /api/connections/username/u": 204,
		"DELETE /api/users/u":                204,
		"DELETE /api/vhosts/v":               204,
	} {
		w := newWorld(t)
		w.steps([]step{{`PUT /api/users/u {"password":"p","tags":""}`, 201, ""}, {"PUT /api/vhosts/v", 201, ""}})
		got := w.record(request)
		if warnings := got.Header().Values("Warning"); got.Code != code || !slices.Equal(warnings, []string{want}) {
			t.Errorf("%s: %d with the warnings %q, want %d and %s", request, got.Code, warnings, code, want)
		}
	}
}

func TestAClientThatWasFoundNeedsNoWarning(t *testing.T) {
	w := newWorld(t)
	w.clients = []Connection{{Name: "c", VHost: "/"}}
	w.channels = []Channel{{Name: "c (1)", Number: 1, ConnectionDetails: ConnectionDetails{Name: "c"}, VHost: "/", Node: "n1"}}
	for _, request := range []string{"GET /api/connections/c", "GET /api/connections/c/channels", "GET /api/channels/c%20(1)", "DELETE /api/connections/c"} {
		if got := w.record(request); got.Code >= 300 || got.Header().Get("Warning") != "" {
			t.Errorf("%s: %d %v", request, got.Code, got.Header())
		}
	}
}

func TestAConnectionThatStaysOpenIsNotReportedAsMissingOrClosed(t *testing.T) {
	w := newWorld(t)
	w.steps([]step{{`PUT /api/users/u {"password":"p","tags":""}`, 201, ""}})
	w.clients = []Connection{{Name: "c", VHost: "/", User: "u", Node: "n1"}}
	w.server.cfg.Clients = slowToClose{w}
	w.rewire()
	if got := w.record("DELETE /api/connections/c"); got.Code != http.StatusServiceUnavailable {
		t.Errorf("closing the connection: %d %s", got.Code, got.Body)
	}
	got := w.record("DELETE /api/connections/username/u")
	if warnings := strings.Join(got.Header().Values("Warning"), "\n"); !strings.Contains(warnings, "1 connection(s) may still be open") {
		t.Errorf("closing the user's connections: %d with the warnings %q", got.Code, warnings)
	}
}

// slowToClose is a cluster whose nodes list their connections, but miss the time limit for closing one.
type slowToClose struct{ *world }

func (slowToClose) CloseConnection(context.Context, string, string) bool { return false }

// record is like do, but returns the whole response.
func (w *world) record(request string) *httptest.ResponseRecorder {
	method, rest, _ := strings.Cut(request, " ")
	path, body, _ := strings.Cut(rest, " ")
	got := httptest.NewRecorder()
	w.server.Operator().ServeHTTP(got, httptest.NewRequest(method, path, strings.NewReader(body)))
	return got
}

func TestAVHostDoesNotRunOnANodeThatDoesNotRespond(t *testing.T) {
	w := newWorld(t)
	for _, path := range []string{"/api/vhosts", "/api/vhosts?disable_stats=true", "/api/vhosts?page=1", "/api/vhosts/%2F"} {
		w.steps([]step{{"GET " + path, 200, `"cluster_state":{"n1":"running","n2":"nodedown"}`}})
	}
}
