package ctl

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/warrenmq/warren/internal/errcode"
)

func TestPolicyHints(t *testing.T) {
	for _, c := range [][3]string{
		{".*", `{"max-age":"7d"}`, `"7D"`}, // the general advice to write milliseconds would fail again
		{".*", `{"max-age":"3600"}`, `"7D"`},
		{".*", `{"max-age":3600000}`, `"7D"`},
		{".*", `{"consumer-timeout-action":"kill"}`, ""},
		{".*", `{"overflow":"kill"}`, ""},
		{".*", `{"overflow":"should be regular expression"}`, ""},
		{".*", `{"consumer-timeout":"kill"}`, "numbers"},
		{".*", `{"max-length":"5","a":1}`, "a number without quotes"},
		{".*", `{"expires":"60000","max-lenght":5}`, "Did you mean"},
		{".*", `{"x-max-length":5}`, "Did you mean"},
		{"*", `{"max-length":5}`, "not a wildcard"},
	} {
		definition, err := parseObject(c[1])
		if hint := policyHint(c[0], definition, false); err != nil || !strings.Contains(hint, c[2]) || (c[2] == "" && hint != "") {
			t.Errorf("%q: got the hint %q (%v)", c, hint, err)
		}
	}
}

// The responses without a code are those of 0.4.0.
func TestErrorCodeDecidesTheMessage(t *testing.T) {
	for _, c := range []struct {
		command string
		status  int
		code    errcode.Code
		reason  string
		exit    int
		want    string
	}{
		{"delete_queue q", 404, errcode.UnknownRoute, "Not Found", exitUnavailable, noRoute},
		{"delete_queue q", 404, errcode.ObjectNotFound, "reworded", exitUsage, "No such queue"},
		{"delete_queue q", 404, "", "Not Found", exitUsage, "No such queue"},
		{"delete_queue q", 400, errcode.InUse, "reworded", exitUsage, "The queue is in use"},
		{"delete_queue q", 400, "", "queue 'q' in vhost '/' not empty", exitUsage, "The queue is not empty"},
		{"delete_queue q", 400, errcode.BadRequest, "queue 'q' in vhost '/' in use", exitUsage, "queue 'q' in vhost '/' in use"},
		{"list_stream_tracking s", 404, errcode.UnknownRoute, "Not Found", exitUnavailable, noRoute},
		{"list_stream_tracking s", 404, errcode.ObjectNotFound, "reworded", exitUnavailable, "The stream does not exist"},
		{"add_vhost v", 400, errcode.VHostLimit, "reworded", exitUsage, "reworded"},
		{"list_users", 401, errcode.MissingTag, "reworded", exitNoPerm, "set_user_tags"},
		{"list_users", 401, "", "read access to queue 'topic' in vhost '/' refused for user 'u'", exitNoPerm, "set_permissions"},
	} {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if c.code != "" {
				w.Header().Set(errcode.Header, string(c.code))
			}
			http.Error(w, fmt.Sprintf(`{"error":"e","reason":%q}`, c.reason), c.status)
		}))
		r := runAs(t, "warrenctl", strings.Fields("--url "+node.URL+" "+c.command)...)
		node.Close()
		if r.code != c.exit || !strings.Contains(r.err, c.want) {
			t.Errorf("%+v: got exit code %d with %q", c, r.code, r.err)
		}
	}
}
