package management

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestAPIRestrictionsApplyExceptOnTheControlSocket(t *testing.T) {
	const policy, replica = "/api/operator-policies/%2F/p", "/api/queues/quorum/%2F/none/replicas/add"
	for _, c := range []struct {
		name         string
		restrictions Restrictions
		path         string
		credentials  string // the Authorization header
		code         int
		reason       string
	}{
		{"no restrictions", Restrictions{}, policy, "Basic YWRtOmFkbQ==", 404, objectNotFound},
		{"operator policies", Restrictions{OperatorPolicies: true}, policy, "Basic YWRtOmFkbQ==", 405, "disallow editing of operator policies"},
		{"the list of operator policies stays open", Restrictions{OperatorPolicies: true}, "/api/operator-policies", "Basic YWRtOmFkbQ==", 200, "[]"},
		{"replicas", Restrictions{Replicas: true}, replica, "Basic YWRtOmFkbQ==", 405, "disallow quorum queue replica operations"},
		{"passwords", Restrictions{Passwords: true}, "/api/whoami", "Basic YWRtOmFkbQ==", 401, "basic auth disabled"},
		{"no password", Restrictions{Passwords: true}, "/api/whoami", "", 401, "no credentials"},
		{"a token is checked", Restrictions{Passwords: true}, "/api/whoami", "Bearer x", 401, "Login failed"},
		{"a health check needs neither", Restrictions{Passwords: true}, "/api/health/checks/is-in-service", "", 200, "ok"},
	} {
		w := newWorld(t)
		w.addUser("adm", "administrator", "/")
		w.health.MetadataReady, w.health.InService = true, true
		w.server.cfg.Restrictions = c.restrictions
		w.rewire()
		method := http.MethodGet
		if c.path == replica {
			method = http.MethodPost
		}
		ask := func(h http.Handler) (int, string) {
			r := httptest.NewRequest(method, c.path, strings.NewReader("{}"))
			if c.credentials != "" {
				r.Header.Set("Authorization", c.credentials)
			}
			got := httptest.NewRecorder()
			h.ServeHTTP(got, r)
			return got.Code, got.Body.String()
		}
		if code, body := ask(w.server); code != c.code || !strings.Contains(body, c.reason) {
			t.Errorf("%s: %d %s", c.name, code, body)
		}
		if code, body := ask(w.server.Operator()); code == 405 || code == 401 {
			t.Errorf("%s, at the control socket: %d %s", c.name, code, body)
		}
	}
}

func TestMetricsAuthenticationRequiresTheMonitoringTag(t *testing.T) {
	w := newWorld(t)
	w.addUser("mon", "monitoring")
	w.addUser("man", "management")
	h := w.server.Monitors(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "figures") }))
	for user, code := range map[string]int{"mon": 200, "man": 401, "": 401} {
		r := httptest.NewRequest(http.MethodGet, "/metrics", nil)
		if user != "" {
			r.SetBasicAuth(user, user)
		}
		got := httptest.NewRecorder()
		h.ServeHTTP(got, r)
		if got.Code != code || (code == 200) != (got.Body.String() == "figures") {
			t.Errorf("%q: %d %s", user, got.Code, got.Body)
		}
	}
}
