package ctl

import (
	"io"
	"net/http"
	"strings"
	"testing"
)

func TestCloseAllConnectionsContinuesPastASlowNode(t *testing.T) {
	dir := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Add("Warning", `299 - "n3 is left out"`)
		switch {
		case r.Method == http.MethodGet:
			_, _ = io.WriteString(w, `[{"name":"slow","node":"n2"},{"name":"a","node":"n1"},{"name":"b","node":"n1"}]`) // the result shows a failure
		case strings.HasSuffix(r.URL.Path, "/slow"):
			w.WriteHeader(http.StatusServiceUnavailable)
		default:
			w.WriteHeader(http.StatusNoContent)
		}
	}))
	r := run(t, dir, "close_all_connections", "why")
	expectExit(t, r, exitUnavailable, "closed 2 connection(s), but 1 may still be open")
	if strings.Count(r.err, "Warning: n3 is left out") != 1 {
		t.Errorf("want the warning once, got:\n%s", r.err)
	}
}
