package ctl

import (
	"slices"
	"strings"
	"testing"
)

// testdata/script/dry_runs.txt compares dry runs with their commands on a real node. This test has the states that need a fake one.
func TestDryRunsPromiseOnlyWhatTheCommandWouldDo(t *testing.T) {
	const overview, queue = "GET /api/overview", "GET /api/queues/%2F/q"
	closed := map[string]string{overview: `{"closed_reason":"this cluster is a standby"}`, queue: `{"messages":1,"messages_ready":1}`}
	older := map[string]string{ // has no dry_run in its API
		queue:                                   `{"messages":2}`,
		"GET /api/warren/queues/%2F/q/messages": `{"messages":[{"number":1,"properties":[]},{"number":2,"properties":{"headers":{"x-death":[{}]}}}]}`,
	}
	for _, c := range []struct {
		args    string
		answers map[string]string
		fails   bool
		output  string
	}{
		{"purge_queue q", closed, true, "is a standby"},
		{"delete_queue q", closed, true, "is a standby"},
		{"delete_vhost v", closed, true, "is a standby"},
		{"delete_super_stream s", closed, true, "is a standby"},
		{"cancel_scheduled q --number 1", closed, true, "is a standby"},
		{"delete_queue q --if-empty", map[string]string{overview: "{}", queue: `{"messages":0,"messages_ready":0,"messages_dlx":1}`}, true, "not empty"},
		{"delete_queue q --if-empty", map[string]string{overview: "{}", queue: `{"messages":0,"messages_ready":0,"messages_scheduled":1}`}, true, "not empty"},
		{"delete_queue q --if-unused", map[string]string{overview: "{}", queue: "{}"}, true, "cannot be checked"},
		{"requeue_messages q", older, true, "Would requeue 1 message, but fail to requeue 1"},
		{"delete_messages q", older, false, "Would delete 2 messages"},
		{"delete_messages q --through 1", older, true, "older release"},
		{"promote --force", map[string]string{getStandby: followingJSON}, false, "Recovery point: 2030-01-02T03:04:05.000Z\n * Lag: 2.5s"},
		{"promote --force", map[string]string{getStandby: followingJSON}, false, "Use switchover"},
		{"promote --force", map[string]string{getStandby: fencedJSON}, false, "The other cluster would be fenced"},
		{"promote --force", map[string]string{getStandby: copyingJSON}, true, "no recovery point"},
	} {
		f := &fake{answers: c.answers}
		r := run(t, f.serve(t), strings.Fields(c.args+" --dry-run")...)
		changed := slices.ContainsFunc(f.asked, func(line string) bool { return !strings.HasPrefix(line, "GET ") })
		if (r.code != 0) != c.fails || changed || !strings.Contains(r.out+r.err, c.output) {
			t.Errorf("%s: %+v after %q, want %q", c.args, r, f.asked, c.output)
		}
	}
}
