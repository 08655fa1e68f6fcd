package ctl

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/internal/dryrun"
	"github.com/warrenmq/warren/internal/errcode"
)

func isDryRun(r *http.Request) bool {
	return strings.HasPrefix(r.URL.Path, "/api/warren/dry-run/") || strings.HasPrefix(r.URL.Path, "/dry-run/")
}

// dry_runs_node_test.go and testdata/script/dry_runs.txt compare dry runs with their commands on real nodes.
// This test has the states that need a fake one.
func TestDryRunsPromiseOnlyWhatTheCommandWouldDo(t *testing.T) {
	const queue, dry, refusal = "GET /api/queues/%2F/q", "DELETE /api/warren/dry-run/", `409 {"reason":"this cluster is a standby"}`
	closed := map[string]string{
		queue: `{"messages":1,"messages_ready":1}`, dry + "queues/%2F/q/contents": refusal, dry + "queues/%2F/q": refusal, dry + "vhosts/v": refusal,
		dry + "warren/super-streams/%2F/s": refusal, dry + "queues/%2F/q/scheduled/number/1": refusal,
	}
	older := map[string]string{ // has no dry_run in its API
		queue:                                   `{"messages":2,"messages_ready":2,"consumers":1}`,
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
		{"purge_queue q", older, false, "not checked: whether the node accepts the request, because it runs an older release"},
		{"delete_queue q --if-empty", older, true, "The queue is not empty"},
		{"delete_queue q --if-unused", older, true, "The queue is in use"},
		{"trace_on --formatter json", older, false, `"result":"ok"`},
		{"add_user u secret --formatter json", older, false, `"status":"ok"`},
		{"publish q a --count 2", older, false, "because it runs an older release"},
		{"publish q a", older, false, "because it runs an older release"},
		{"add_vhost v", older, false, "because it runs an older release"},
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
		changed := slices.ContainsFunc(f.asked, func(line string) bool { return !strings.HasPrefix(line, "GET ") && !strings.HasPrefix(line, dry) })
		if (r.code != 0) != c.fails || changed || !strings.Contains(r.out+r.err, c.output) {
			t.Errorf("%s: %+v after %q, want %q", c.args, r, f.asked, c.output)
		}
	}
}

// A node responds like this if the path in --url is wrong. Only an older release omits the error code.
func TestDryRunOfAnUnknownRouteFails(t *testing.T) {
	dir := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !isDryRun(r) {
			new(fake).ServeHTTP(w, r)
			return
		}
		w.Header().Set(errcode.Header, string(errcode.UnknownRoute))
		http.NotFound(w, r)
	}))
	if r := run(t, dir, "add_vhost", "v", "--dry-run"); r.code != exitUnavailable || !strings.Contains(r.err, noRoute) {
		t.Errorf("got %+v, want %q", r, noRoute)
	}
}

// Release 0.5.0 responds with 204 below the prefix, and earlier releases with 404. Only the former may get the field on the real path.
func TestPreviewsUseTheFieldOnlyWithRelease050(t *testing.T) {
	for _, c := range []struct{ args, method, path, response, output string }{
		{"move_queue q n1", "PUT", "/api/warren/queues/%2F/q/move", `{"from_group":1,"to_group":2}`, "Would move the queue to queue group 2"},
		{"delete_messages q", "POST", "/api/warren/queues/%2F/q/messages/delete", `{"done":2}`, "Would delete 2 messages"},
		{"rebalance all --pack", "POST", "/api/warren/rebalance", `{"queues_to_move":3}`, "would move 3 of the queues"},
		{"failback", "POST", "/api/standby/failback", `{"messages":3,"queues":1}`, "Would bring 3 message(s)"},
		{"switchover", "POST", "/api/standby/switchover", `{"checks":[{"text":"all is well"}]}`, "all is well"},
	} {
		for _, prefixed := range []string{c.response, "204 ", `404 {"reason":"Not Found"}`} {
			f := &fake{answers: map[string]string{
				"GET /api/warren/queue-settings": "[]", "GET /api/queues/%2F/q": `{"messages":2}`, getStandby: followingJSON,
				c.method + " " + c.path: c.response, c.method + " " + dryrun.Path(c.path): prefixed,
			}}
			r := run(t, f.serve(t), strings.Fields(c.args+" --dry-run")...)
			i := slices.IndexFunc(f.asked, func(line string) bool { return strings.HasPrefix(line, c.method+" "+c.path) })
			if (i >= 0) != (prefixed == "204 ") || (i >= 0 && !strings.Contains(f.asked[i], `"dry_run":true`)) {
				t.Errorf("%s after the response %s: sent %q", c.args, prefixed, f.asked)
			}
			if !strings.HasPrefix(prefixed, "404") && (r.code != 0 || !strings.Contains(r.out+r.err, c.output)) {
				t.Errorf("%s after the response %s: %+v, want %q", c.args, prefixed, r, c.output)
			}
		}
	}
}
