package node

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
)

// Without the response, the caller might send its stop command to another node.
func TestANodeAnswersBeforeItEnds(t *testing.T) {
	answer, said := httptest.NewRecorder(), false
	n := &Node{logger: slog.New(slog.DiscardHandler), halt: func() { said = answer.Flushed && answer.Code == http.StatusNoContent }}
	mux := http.NewServeMux()
	n.adminCommands(mux)
	mux.ServeHTTP(answer, httptest.NewRequest(http.MethodPost, "/stop", nil))
	if !said {
		t.Errorf("it ends before its answer %d is out", answer.Code)
	}
}
