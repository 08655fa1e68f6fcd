package ctl

import (
	"net/http"
	"regexp"
	"strings"
	"testing"
)

var policyPreviewPath = regexp.MustCompile(`^/api/(operator-)?policies/[^/]+/[^/]+/(delete-)?preview$`)

func isPolicyPreview(r *http.Request) bool {
	return r.Method == http.MethodPost && policyPreviewPath.MatchString(r.URL.EscapedPath())
}

func TestPolicyDryRunOnAnOlderNodeChangesNothing(t *testing.T) {
	dir := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet && !isPolicyPreview(r) && !isDryRun(r) {
			t.Errorf("a dry run sent %s %s", r.Method, r.URL)
		}
		http.Error(w, `{"error":"Object Not Found","reason":"Not Found"}`, http.StatusNotFound)
	}))
	for _, line := range []string{`set_policy p ^q {"max-length":1}`, "clear_operator_policy p"} {
		r := run(t, dir, append(strings.Fields(line), "--dry-run")...)
		expectExit(t, r, 0, "its effect is unknown")
		expectExit(t, r, 0, "Dry run: would send")
	}
}

// A node of another release may refuse a policy for a reason that this tool does not know.
func TestUnknownRefusalOfAPolicyIsShownAsItIs(t *testing.T) {
	f := fake{answers: map[string]string{"PUT /api/policies/%2F/p": `400 {"error":"bad_request","reason":"new-key must be even"}`}}
	if r := run(t, f.serve(t), "set_policy", "p", "^q", `{"new-key":1}`); r.err != "Error:\nnew-key must be even\n" {
		t.Errorf("got %+v", r)
	}
}
