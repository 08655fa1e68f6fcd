package admin

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/warrenmq/warren/cmd/node/internal/health"
	"github.com/warrenmq/warren/internal/errcode"
)

// The node must respond to a stop command before it shuts down. Without a response, the caller might retry and stop another node.
func TestStopCommandRespondsBeforeShutdown(t *testing.T) {
	response, responded := httptest.NewRecorder(), false
	s := New(Config{
		Health: health.New(health.Config{}), Plugins: http.NotFoundHandler(), Logger: slog.New(slog.DiscardHandler),
		Halt: func() { responded = response.Flushed && response.Code == http.StatusNoContent },
	})
	s.handler().ServeHTTP(response, httptest.NewRequest(http.MethodPost, "/stop", nil))
	if !responded {
		t.Errorf("the node stops before it has sent response %d", response.Code)
	}
}

func TestErrorsOfTheControlSocketHaveCodes(t *testing.T) {
	s := New(Config{Health: health.New(health.Config{}), Plugins: http.NotFoundHandler(), Logger: slog.New(slog.DiscardHandler)})
	for _, c := range []struct {
		joined       bool
		method, path string
		want         errcode.Code
	}{
		{false, "GET", "/api/queues", errcode.Unavailable},
		{true, "GET", "/nothing", errcode.UnknownRoute},
		{true, "DELETE", "/stop", errcode.MethodNotAllowed},
		{true, "POST", "/reset", errcode.BadRequest},
	} {
		s.joined.Store(c.joined)
		response := httptest.NewRecorder()
		s.handler().ServeHTTP(response, httptest.NewRequest(c.method, c.path, nil))
		if got := response.Result().Header.Get(errcode.Header); got != string(c.want) {
			t.Errorf("%+v: got %d with %q", c, response.Code, got)
		}
	}
}

func TestDryRunsNeedAClusterOnlyIfTheirCommandsDo(t *testing.T) {
	s := New(Config{Health: health.New(health.Config{}), Plugins: http.NotFoundHandler(), Logger: slog.New(slog.DiscardHandler)})
	for path, want := range map[string]int{"/dry-run/stop": http.StatusNoContent, "/dry-run/reload": http.StatusServiceUnavailable} {
		response := httptest.NewRecorder()
		s.handler().ServeHTTP(response, httptest.NewRequest(http.MethodPost, path, nil))
		if response.Code != want || s.Stopped() {
			t.Errorf("%s: got %d, want %d; stopped: %v", path, response.Code, want, s.Stopped())
		}
	}
}

func TestAForcedBootNeedsForceForEachLoss(t *testing.T) {
	for _, c := range []struct {
		path   string
		losses []string
		status int
		boots  bool
	}{
		{"/standalone", nil, http.StatusOK, true},
		{"/standalone", []string{"q"}, http.StatusPreconditionFailed, false},
		{"/standalone?force=true", []string{"q"}, http.StatusOK, true},
		{"/dry-run/standalone", nil, http.StatusOK, false},
		{"/dry-run/standalone", []string{"q"}, http.StatusPreconditionFailed, false},
		{"/dry-run/standalone?force=true", []string{"q"}, http.StatusOK, false},
	} {
		response, approved, halted := httptest.NewRecorder(), false, false
		s := New(Config{
			Health: health.New(health.Config{}), Plugins: http.NotFoundHandler(), Logger: slog.New(slog.DiscardHandler),
			Halt: func() { halted = response.Flushed },
			StandAlone: func(_ context.Context, approve func([]string) error) error {
				err := approve(c.losses)
				approved = err == nil
				return err
			},
		})
		s.Joined()
		s.handler().ServeHTTP(response, httptest.NewRequest(http.MethodPost, c.path, nil))
		reason := map[int]string{http.StatusPreconditionFailed: needsForce}[c.status]
		commands := map[int]string{http.StatusPreconditionFailed: `{"args":["force_standalone_khepri_boot","--force"],"if":"intended"}`}[c.status]
		want := `{"commands":[` + commands + `],"losses":` + []string{"[]", `["q"]`}[len(c.losses)] + `,"reason":"` + reason + `"}`
		if response.Code != c.status || response.Body.String() != want || approved != c.boots || halted != c.boots {
			t.Errorf("%+v: got %d %s, approved %t, halted %t", c, response.Code, response.Body, approved, halted)
		}
	}
}
