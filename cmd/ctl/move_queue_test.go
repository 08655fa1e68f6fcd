package ctl

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

func TestMoveQueueReportsHowTheMoveEnded(t *testing.T) {
	for _, c := range []struct {
		move, flag string
		code       int
		want       string
	}{
		{`{"number":2,"state":"completed"}`, "--timeout=60", 0, "has moved to queue group 5"},
		{`{"number":3,"state":"active","from_group":5}`, "--timeout=60", 0, "has moved to queue group 5"},
		{`{"number":3,"state":"active","from_group":1}`, "--timeout=60", exitUnavailable, "another move"},
		{`{"number":2,"state":"failed","from_group":1,"failure":"no progress"}`, "--timeout=60", exitUnavailable, "group 1: no progress"},
		{`{"number":2,"state":"canceled","from_group":1}`, "--timeout=60", exitUnavailable, "was canceled"},
		{`{"number":2,"state":"active"}`, "--no-wait", 0, "is moving to queue group 5"},
	} {
		dir := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPut {
				fmt.Fprint(w, `{"number":2,"from_group":1,"to_group":5,"node":"n2","members":["n2"],"warnings":["one replica"]}`)
			} else {
				fmt.Fprintf(w, `{"name":"n1","ready":true,"move":%s}`, c.move)
			}
		}))
		got := run(t, dir, "move_queue", "q", "n2", c.flag)
		if text := fmt.Sprintf("%+v", got); got.code != c.code || !strings.Contains(text, c.want) || !strings.Contains(text, "Warning: one replica") {
			t.Errorf("%s: %s, want exit code %d and %q", c.move, text, c.code, c.want)
		}
	}
}

func TestMoveQueueTellsAnOlderNodeFromAMissingQueue(t *testing.T) {
	for want, newerRoutes := range map[string]map[string]string{
		"Upgrade the cluster":     {},
		"queue 'q' was not found": {"GET /api/warren/queue-settings": "[]"},
	} {
		for _, method := range []string{"PUT", "DELETE"} {
			newerRoutes[method+" /api/warren/queues/%2F/q/move"] = `404 {"error":"Object Not Found","reason":"Not Found"}`
		}
		dir := (&fake{answers: newerRoutes}).serve(t)
		for _, last := range []string{"n2", "--cancel"} {
			if r := run(t, dir, "move_queue", "q", last); r.code == 0 || !strings.Contains(r.err, want) {
				t.Errorf("move_queue q %s: %+v, want %q", last, r, want)
			}
		}
	}
}

func TestMoveColumnShowsProgressOrFailure(t *testing.T) {
	for want, move := range map[string]any{
		"":                    nil,
		"to group 5: 25%":     map[string]any{"state": "active", "to_group": 5.0, "copied_bytes": 1.0, "total_bytes": 4.0},
		"canceled":            map[string]any{"state": "canceled"},
		"failed: no progress": map[string]any{"state": "failed", "failure": "no progress"},
	} {
		if got := moveSummary(move); got != want {
			t.Errorf("moveSummary(%v) = %q, want %q", move, got, want)
		}
	}
}
