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

func TestSetPermissionsNamesTheMissingVHost(t *testing.T) {
	for _, code := range []errcode.Code{errcode.VHostNotFound, ""} {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if code != "" {
				w.Header().Set(errcode.Header, string(code))
			}
			switch {
			case r.Method == http.MethodPut:
				http.Error(w, `{"error":"bad_request","reason":"vhost_or_user_not_found"}`, http.StatusBadRequest)
			case r.URL.Path == "/api/vhosts/v":
				http.Error(w, `{"error":"Object Not Found","reason":"Not Found"}`, http.StatusNotFound)
			default:
				fmt.Fprint(w, "{}")
			}
		}))
		r := runAs(t, "warrenctl", strings.Fields("--url "+node.URL+" set_permissions -p v u a b c")...)
		node.Close()
		if r.code != exitUnavailable || !strings.Contains(r.err, "Virtual host v does not exist") {
			t.Errorf("code %q: got exit code %d with %q", code, r.code, r.err)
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
		{"delete_queue q", 404, errcode.ObjectNotFound, "reworded", exitUsage, "Queue 'q' does not exist"},
		{"delete_queue q", 404, "", "Not Found", exitUsage, "Queue 'q' does not exist"},
		{"delete_queue q", 400, errcode.InUse, "reworded", exitUsage, "The queue is in use"},
		{"delete_queue q", 400, "", "queue 'q' in vhost '/' not empty", exitUsage, "The queue is not empty"},
		{"delete_queue q", 400, errcode.BadRequest, "queue 'q' in vhost '/' in use", exitUsage, "queue 'q' in vhost '/' in use"},
		{"list_stream_tracking s", 404, errcode.UnknownRoute, "Not Found", exitUnavailable, noRoute},
		{"list_stream_tracking s", 404, errcode.ObjectNotFound, "reworded", exitUnavailable, "Stream 's' does not exist"},
		{"list_stream_tracking s", 404, errcode.VHostNotFound, "Not Found", exitUnavailable, "Virtual host '/' does not exist"},
		{"list_stream_tracking s", 404, "", "Not Found", exitUnavailable, "Stream 's' does not exist"},
		{"delete_stream_offset --stream s --reference r", 401, errcode.VHostNotFound, "Access refused.", exitNoPerm, "list_vhosts"},
		{"cancel_scheduled --number 1 q", 404, errcode.VHostNotFound, "Not Found", exitData, "no queue 'q' in vhost '/'"},
		{"cancel_scheduled --number 1 q", 404, "", "Not Found", exitData, "no queue 'q' in vhost '/'"},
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
