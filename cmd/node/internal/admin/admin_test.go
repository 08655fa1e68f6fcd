package admin

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
)

// A caller that gets no response might retry its stop command on another node.
func TestStopCommandRespondsBeforeShutdown(t *testing.T) {
	response, responded := httptest.NewRecorder(), false
	s := New(Config{
		Plugins: http.NotFoundHandler(), Logger: slog.New(slog.DiscardHandler),
		Halt: func() { responded = response.Flushed && response.Code == http.StatusNoContent },
	})
	s.handler().ServeHTTP(response, httptest.NewRequest(http.MethodPost, "/stop", nil))
	if !responded {
		t.Errorf("the node stops before it has sent response %d", response.Code)
	}
}
