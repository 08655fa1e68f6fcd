package amqpclient

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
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
		{"amqp://host/team@eu", "amqp://host/team@eu", "team@eu", "", "host:5672"},
		{"amqp:///team@eu", "amqp:///team@eu", "team@eu", "", ""},
		{"amqp://127.0.0.1:1/team@eu", "amqp://127.0.0.1:1/team@eu", "team@eu", "", "127.0.0.1:1"},
		{"amqp://ann:hunter2@host:1/team@eu", "amqp://host:1/team@eu", "team@eu", "ann", "host:1"},
		{"amqps://ann:hunter2@host?certfile=/etc/rabbit@host.pem&password=@hunter2", "amqps://host", "/", "ann", "host:5671"},
		{"amqp://user%61:hunter2@ho%61st:10000/v%2fhost", "amqp://hoast:10000/v%2fhost", "v/host", "usera", "hoast:10000"},
		{"amqp://ann:^|hunter2 []{}\"<>\\`é@host", "amqp://host", "/", "ann", "host:5672"},
		{"amqp://:@/", "amqp://", "/", "", ""},
		{"amqp://:hunter2@", "amqp://", "/", "guest", ""},
		{"amqp:///v?heartbeat=5", "amqp:///v", "v", "", ""},
		{"amqp://host:/v#hunter2", "amqp://host/v", "v", "", "host:5672"},
		{"amqp://host/a%2Fb c", "amqp://host/a%2Fb%20c", "a/b c", "", "host:5672"},
		// These are valid, but an unescaped character in a password gives the same text.
		{"amqp://ann:12/hunter2@host", "amqp://(hidden)", "hunter2@host", "", "ann:12"},
		{"amqp://ann:12?hunter2@host", "amqp://(hidden)", "/", "", "ann:12"},
		{"amqp://ann:12?hunter2=a&b@host", "amqp://(hidden)", "/", "", "ann:12"},
		{"amqp://ann:12#hunter2@host", "amqp://(hidden)", "/", "", "ann:12"},
		{"amqp://ann:a@hunter2/b@host", "amqp://(hidden)", "b@host", "ann", "hunter2:5672"},
		{"amqp://corp/ann:hunter2@host", "amqp://(hidden)", "ann:hunter2@host", "", "corp:5672"},
		{"amqps://host?certfile=c&password=a&hunter2=b", "amqps://host", "/", "", "host:5671"},
	} {
		u := mustParse(t, c.uri)
		if u.String() != c.shown || u.VHost() != c.vhost || u.User() != c.user || u.Local() != (c.address == "") || (!u.Local() && u.address() != c.address) {
			t.Errorf("%s: got %v, vhost %q, user %q, address %q", c.uri, u, u.VHost(), u.User(), u.address())
		}
		var shown strings.Builder
		slog.New(slog.NewTextHandler(&shown, nil)).Info("", "uri", u)
		encoded, err := json.Marshal(u)
		fmt.Fprintf(&shown, "%v %+v %#v %q %s %s %s %s", u, &u, u, u, encoded, u.Address(), u.Warnings(), Redact(c.uri))
		if !u.Ambiguous() {
			fmt.Fprintf(&shown, "%+v", struct{ hidden URI }{u})
		}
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
	"amqp://ann:hunter2%zz@host":              "percent-encode",
	"amqp://host:65536":                       "between 1 and 65535",
	"amqp://:5672":                            "need a host",
	"amqps://":                                "need a host",
	"amqp://host/a/b":                         "%2F",
	"amqp://host/" + strings.Repeat("v", 256): "255 bytes",
	"amqp://host?heartbeat=hunter2":           "heartbeat must be",
	"amqp://host?auth_mechanism=hunter2":      "auth_mechanism must be",
	"amqp://host?cacertfile=ca.pem":           "scheme amqps",
	"amqps://host?verify=hunter2":             "verify must be",
	"amqps://host?password=hunter2%":          "percent-encoding",
	"amqp://ann:x/hunter2@host":               "percent-encode",
	"amqp://ann:hunter2@host\n":               "control character",
	"amqp://foo:bar:baz":                      "brackets",
	"amqp://foo[::1]":                         "percent-encode",
	"amqp://[::1]foo":                         "percent-encode",
	"amqp://[]":                               "percent-encode",
	"amqp://foo%1x":                           "percent-encode",
	"amqp://host?heartbeat=-1":                "heartbeat must be",
	"amqp://host?virtual_host=v":              `"virtual_host" cannot be set in the query`,
	"amqp://host?sasl=external":               "use auth_mechanism",
	"amqp://host?ssl=true":                    `"ssl" is not supported`,
	"amqps://host?verfy=hunter2":              `"verfy" is not supported`,
	"amqps://host?Verify=hunter2":             `"Verify" is not supported`,
	"amqps://host?cacretfile=hunter2":         `"cacretfile" is not supported`,
	"amqps://host?detph=1":                    `"detph" is not supported`,
	"amqps://host?crl_check=true":             `"crl_check" is not supported`,
	"amqps://host?auth_mechansim=external":    `"auth_mechansim" is not supported`,
	"amqps://host?password=a&hunter2ssl":      "number 2 is not supported",
	"amqps://host?versions=tlsv1.1":           "must include",
	"amqps://host?customize_hostname_check=x": "must be https",
}

func TestInvalidURIErrorsDoNotLeakTheURI(t *testing.T) {
	for uri, want := range invalidURIs {
		_, err := ParseURI(uri)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error()+Redact(uri), "hunter2") {
			t.Errorf("%s: error %v, shown as %s; want %q", uri, err, Redact(uri), want)
		}
	}
}

func TestIgnoredAndAdjustedParametersCauseWarnings(t *testing.T) {
	for uri, want := range map[string]string{
		"amqps://h?customize_hostname_check=https&auth_mechanism=amqp_auth_mechanisms:external": "",
		"amqp://h?locale=en_US":           `ignoring the URI parameter "locale": it is unknown`,
		"amqp://h?hostname=x":             `"hostname": it is only for AMQP 1.0`,
		"amqp://h?heartbeat":              `"heartbeat": it has no value`,
		"amqp://h?heartbeat=100000":       "using 65535",
		"amqp://h?frame_max=100":          `"frame_max" is outside`,
		"amqp://h?connection_timeout=0":   "0 means the default",
		"amqp://h?verify=verify_none":     "uses no TLS",
		"amqps://h?keyfile=k":             "need certfile",
		"amqp://?auth_mechanism=external": "without a host",
	} {
		u := mustParse(t, uri)
		got := strings.Join(u.Warnings(), "; ")
		if !strings.Contains(got, want) || (got == "") != (want == "") || !u.NewSyntax() {
			t.Errorf("%s: warnings %q, new syntax %v; want %q", uri, got, u.NewSyntax(), want)
		}
	}
}

func TestVersionsParameterLimitsTLS(t *testing.T) {
	u := mustParse(t, "amqps://h?versions=tlsv1.1,tlsv1.3")
	cfg, err := u.tls.config(nil, nil, u.host)
	if err != nil || cfg.MinVersion != tls.VersionTLS13 || cfg.MaxVersion != tls.VersionTLS13 {
		t.Errorf("got %+v, %v", cfg, err)
	}
}

func TestDialErrorsHideAnAmbiguousURI(t *testing.T) {
	for _, cause := range []error{
		&net.OpError{Op: "dial", Err: &net.DNSError{Name: "hunter2", Err: "no such host"}},
		&net.OpError{Op: "dial", Addr: &net.UnixAddr{Name: "hunter2"}, Err: errors.New("connection refused")},
		errors.New("vhost hunter2@host not found"),
	} {
		fail := DialFunc(func(context.Context, string, string) (net.Conn, error) { return nil, cause })
		_, err := Dial(t.Context(), mustParse(t, "amqp://ann:a@hunter2/hunter2@host"), Config{Dialer: fail})
		if !errors.Is(err, cause) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("got %v", err)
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
		if err != nil || u.Ambiguous() {
			return
		}
		again, err := ParseURI(u.String())
		if err != nil || !again.SameTarget(u) || again.user != "" || again.password != nil || again.tls != (tlsOptions{}) {
			t.Fatalf("%q is shown as %q, which parses as %v, %v", s, u, again, err)
		}
	})
}
