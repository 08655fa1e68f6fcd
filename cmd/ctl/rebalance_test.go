package ctl

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
)

// expiring is a context whose deadline passes when trigger is canceled.
type expiring struct {
	context.Context
	trigger context.Context
}

func (e expiring) Done() <-chan struct{} { return e.trigger.Done() }

func (e expiring) Err() error {
	if e.trigger.Err() != nil {
		return context.DeadlineExceeded
	}
	return nil
}

func TestRebalanceReportsItsOutcome(t *testing.T) {
	t.Parallel()
	const nodes = `"largest_group":5,"nodes":[{"name":"n1","queues":10,"queues_before":18},{"name":"n2","queues":8},{"name":"n3","ineligible":"drained"}]`
	for _, tc := range []struct {
		args, report string
		code         int
		want         []string
	}{
		{"all", `"complete":true`, 0, []string{"│ n1        │ 10 ", "Before: n1 18, n2 0, n3 0.", "Node n3 is not eligible to lead: drained.", "The largest group has 5",
			"standby", "below level 6", "unavailable node"}},
		{"all --formatter json", `"complete":true`, 0, []string{`"Node name":"n1","Number of quorum queues":10,"queues_before":18`}},
		{"stream --vhost-pattern ^v --queue-pattern q$", `"complete":true`, 0, []string{`{"queue_pattern":"q$","type":"stream","vhost_pattern":"^v"}`}},
		{"all --queue-pattern (", `"complete":true`, exitUsage, []string{"--queue-pattern: "}},
		{"all", `"pending":[{"group":3,"queues":4,"reason":"no leader"}]`, exitUnavailable, []string{"│ n2 ", "incomplete", "Group 3 (selected queues: 4): no leader"}},
		{"all", `"pending":[{"group":3,"target":"n2","reason":"copying"}]`, exitTempFail, []string{"│ n2 ", "did not finish in time", ": copying"}},
	} {
		requests := make(chan string, 1)
		ctx, expire := context.WithCancel(t.Context())
		defer expire()
		dir := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			if r.URL.Path == "/api/warren/rebalance" && len(requests) == 0 {
				requests <- string(body)
			} else if r.URL.Path == "/api/warren/rebalance" && tc.code == exitTempFail { // the command has its first report
				expire()
			}
			fmt.Fprintf(w, "{%s,%s}", tc.report, nodes)
		}))
		var out strings.Builder
		tool := Tool{Program: "warrenctl", Out: &out, Err: &out}
		code := tool.Run(expiring{context.Background(), ctx}, append([]string{"--data", dir, "rebalance"}, strings.Fields(tc.args)...))
		if len(requests) > 0 {
			out.WriteString(<-requests)
		}
		for _, want := range tc.want {
			if code != tc.code || !strings.Contains(out.String(), want) {
				t.Errorf("%s: exit code %d, want %d and %q in\n%s", tc.args, code, tc.code, want, &out)
			}
		}
	}
}

func TestRebalanceWorksAgainstTheFirstRelease(t *testing.T) {
	dir := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/api/warren/rebalance":
			http.Error(w, `{"error":"Object Not Found","reason":"Not Found"}`, http.StatusNotFound)
		case "/api/rebalance/queues":
			w.WriteHeader(http.StatusNoContent)
		case "/api/nodes":
			fmt.Fprint(w, `[{"name":"n1"}]`)
		default:
			fmt.Fprint(w, `[{"name":"q","vhost":"/","type":"quorum","leader":"n1","members":["n1"]}]`)
		}
	}))
	var out, warnings strings.Builder
	tool := Tool{Program: "warrenctl", Out: &out, Err: &warnings}
	code := tool.Run(t.Context(), []string{"--data", dir, "rebalance", "all"})
	if code != 0 || !strings.Contains(out.String(), "│ n1        │ 1 ") || !strings.Contains(warnings.String(), "older version") {
		t.Errorf("exit code %d, output:\n%s\nwarnings:\n%s", code, &out, &warnings)
	}
}

func TestRebalanceSendsItsOptionsOnlyToANodeThatKnowsThem(t *testing.T) {
	t.Parallel()
	for args, code := range map[string]int{"--dry-run": 0, "--pack": exitUnavailable, "--pack --dry-run": exitUnavailable} {
		older := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/api/warren/queue-settings" {
				http.NotFound(w, r)
			} else {
				readOnlyNode(t)(w, r)
			}
		})
		if got := run(t, serve(t, older), strings.Fields("rebalance all "+args)...); got.code != code {
			t.Errorf("%s: %+v, want exit code %d", args, got, code)
		}
	}
}
