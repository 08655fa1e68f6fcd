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

// A 404 means that the connection has closed by itself, unless its warning names the connection's node.
func TestCloseAllConnectionsCountsOnlyThoseThatItClosed(t *testing.T) {
	for _, tc := range []struct {
		limit, silent string
		code          int
		want          string
	}{
		{"0", "n3", 0, "Closed 2 connections"},
		{"0", "n22, n3", 0, "Closed 2 connections"},
		{"2", "n3", 0, "Closed 1 connections"},
		{"0", "n2, n3", exitUnavailable, "closed 2 connection(s), but 1 may still be open"},
	} {
		dir := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.Method == http.MethodGet:
				w.Header().Add("Warning", `299 - "left out: n3"`)
				_, _ = io.WriteString(w, `[{"name":"missing","node":"n2"},{"name":"a","node":"n1"},{"name":"b","node":"n1"}]`) // the result shows a failure
			case strings.HasSuffix(r.URL.Path, "/missing"):
				w.Header().Add("Warning", `299 - "left out: `+tc.silent+`"`)
				w.WriteHeader(http.StatusNotFound)
			default:
				w.WriteHeader(http.StatusNoContent)
			}
		}))
		r := run(t, dir, "close_all_connections", "--limit", tc.limit, "why")
		if r.code != tc.code || !strings.Contains(r.out+r.err, tc.want) || !strings.Contains(r.err, "Warning: left out: "+tc.silent) {
			t.Errorf("%+v: got %+v", tc, r)
		}
	}
}

func TestCloseAllConnectionsRefusesNegativeOptions(t *testing.T) {
	dir := serve(t, http.NotFoundHandler())
	for _, flag := range []string{"--limit", "--per-connection-delay"} {
		expectExit(t, run(t, dir, "close_all_connections", flag+"=-1", "why"), exitUsage, flag+" must not be negative")
	}
}
