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

// A node that stops responding after the listing causes a 404 with a warning.
func TestCloseAllConnectionsCountsOnlyThoseThatItClosed(t *testing.T) {
	dir := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == http.MethodGet:
			_, _ = io.WriteString(w, `[{"name":"paused","node":"n2"},{"name":"a","node":"n1"},{"name":"b","node":"n1"}]`) // the result shows a failure
		case strings.HasSuffix(r.URL.Path, "/paused"):
			w.Header().Add("Warning", `299 - "n2 is left out"`)
			w.WriteHeader(http.StatusNotFound)
		default:
			w.WriteHeader(http.StatusNoContent)
		}
	}))
	for limit, want := range map[string]string{"0": "Closed 2 connections\n", "2": "Closed 1 connections\n"} {
		r := run(t, dir, "close_all_connections", "--limit", limit, "why")
		if !strings.HasSuffix(r.out, want) || !strings.Contains(r.err, "Warning: n2 is left out") {
			t.Errorf("--limit %s: got %q and %q, want %q and the warning", limit, r.out, r.err, want)
		}
	}
}
