package admin

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/warrenmq/warren/cmd/node/internal/health"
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
