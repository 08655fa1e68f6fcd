package management

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/policy"
)

func TestAPolicyThatIsNotInEffectYetIsReportedAndAudited(t *testing.T) {
	w := newWorld(t)
	w.unready = errors.Join(leader.ErrUnavailable, policy.ErrPending)
	for _, c := range []struct{ method, event string }{{http.MethodPut, "policy.set"}, {http.MethodDelete, "policy.cleared"}} {
		got := httptest.NewRecorder()
		w.server.Operator().ServeHTTP(got, httptest.NewRequest(c.method, "/api/policies/%2F/p", strings.NewReader(`{"pattern":"","definition":{"max-length":1}}`)))
		if got.Code != http.StatusServiceUnavailable || !strings.Contains(w.log.String(), c.event) {
			t.Errorf("%s: %d %s, logged %s", c.method, got.Code, got.Body, w.log.String())
		}
	}
	// If a queue group is down, an import succeeds with a warning. A failure would stop a node that imports definitions at startup.
	got := w.warnings(`POST /api/definitions {"policies":[{"vhost":"/","name":"p","pattern":"","definition":{"max-length":1}}]}`)
	if !strings.Contains(got, "not in effect") {
		t.Errorf("the import warns %q", got)
	}
}
