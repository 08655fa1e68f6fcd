package amqpclient

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"
)

func mustParse(t testing.TB, s string) URI {
	t.Helper()
	u, err := ParseURI(s)
	if err != nil {
		t.Fatal(err)
	}
	return u
}

func TestParseURI(t *testing.T) {
	for _, c := range []struct{ uri, shown, vhost, user, address string }{
		{"amqp://", "amqp://", "/", "", ""},
		{"amqp:///prod", "amqp:///prod", "prod", "", ""},
		{"amqp://ann:hunter2@/%2f", "amqp:///%2f", "/", "ann", ""},
		{"amqp://host/", "amqp://host", "/", "", "host:5672"},
		{"AMQP://a%40b:hunter2@x@host:1/a%2Fb%40", "amqp://host:1/a%2Fb%40", "a/b@", "a@b", "host:1"},
		{"amqps://[::1]/v?certfile=c&password=hunter2", "amqps://[::1]/v", "v", "", "[::1]:5671"},
	} {
		u := mustParse(t, c.uri)
		if u.String() != c.shown || u.VHost() != c.vhost || u.User() != c.user || u.Local() != (c.address == "") || (!u.Local() && u.address() != c.address) {
			t.Errorf("%s: got %v, vhost %q, user %q, address %q", c.uri, u, u.VHost(), u.User(), u.address())
		}
		var shown strings.Builder
		slog.New(slog.NewTextHandler(&shown, nil)).Info("", "uri", u)
		encoded, err := json.Marshal(u)
		fmt.Fprintf(&shown, "%v %+v %#v %q %+v %s", u, &u, u, u, struct{ hidden URI }{u}, encoded)
		if err != nil || strings.Contains(shown.String(), "hunter2") {
			t.Errorf("%s is shown as %s, error %v", c.uri, &shown, err)
		}
	}
	u := mustParse(t, "amqp://h?heartbeat=5&connection_timeout=250&frame_max=8192&channel_max=3")
	if u.heartbeat != 5*time.Second || u.connectTimeout != 250*time.Millisecond || u.frameMax != 8192 || u.channelMax != 3 {
		t.Errorf("got %v %v %v %v", u.heartbeat, u.connectTimeout, u.frameMax, u.channelMax)
	}
	if got := u.WithDefaultVHost("a").WithDefaultVHost("b").VHost(); got != "a" {
		t.Errorf("vhost %q, want a", got)
	}
}

var invalidURIs = map[string]string{
	"ann:hunter2@host":                        "must start with",
	"http://ann:hunter2@host":                 "must start with",
	"amqp://ann:hunter2":                      "percent-encode",
	"amqp://ann:12/hunter2@host":              "percent-encode",
	"amqp://ann:12?hunter2@host":              "percent-encode",
	"amqp://ann:12#hunter2@host":              "percent-encode",
	"amqp://ann:hunter2%zz@host":              "percent-encode",
	"amqp://host:65536":                       "between 1 and 65535",
	"amqp://:5672":                            "need a host",
	"amqps://":                                "need a host",
	"amqp://:hunter2@":                        "needs a user",
	"amqp://host/a/b":                         "%2F",
	"amqp://host/" + strings.Repeat("v", 256): "255 bytes",
	"amqp://host?heartbeat=hunter2":           "heartbeat must be",
	"amqp://host?frame_max=100":               "frame_max must be",
	"amqp://host?auth_mechanism=hunter2":      "auth_mechanism must be",
	"amqp://host?cacertfile=ca.pem":           "scheme amqps",
	"amqps://host?verify=hunter2":             "verify must be",
	"amqps://host?keyfile=k":                  "need certfile",
	"amqps://host?password=a&hunter2":         "unknown query parameter",
	"amqps://host?password=hunter2%":          "percent-encoding",
}

func TestInvalidURIErrorsDoNotLeakTheURI(t *testing.T) {
	for uri, want := range invalidURIs {
		_, err := ParseURI(uri)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error()+Redact(uri), "hunter2") {
			t.Errorf("%s: error %v, shown as %s; want %q", uri, err, Redact(uri), want)
		}
	}
}

func FuzzParseURI(f *testing.F) {
	f.Add("amqps://a:b@[fe80::1%25eth0]:1/%2F?heartbeat=1&certfile=c&password=p&depth=2")
	for uri := range invalidURIs {
		f.Add(uri)
	}
	f.Fuzz(func(t *testing.T, s string) {
		u, err := ParseURI(s)
		if err != nil {
			return
		}
		again, err := ParseURI(u.String())
		if err != nil || again.address() != u.address() || again.VHost() != u.VHost() || again.user != "" || again.password != nil || again.tls.given {
			t.Fatalf("%q is shown as %q, which parses as %v, %v", s, u, again, err)
		}
	})
}
