package link

import (
	"context"
	"crypto/tls"
	"encoding/pem"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/warrenmq/warren/internal/dryrun"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
)

// The tests with timeouts are in package roles, which runs this package in virtual time.

func testServer(t *testing.T, settings *tls.Config) (*httptest.Server, string) {
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		request, _ := io.ReadAll(r.Body)
		respond := func(code int, text string) { w.WriteHeader(code); _, _ = io.WriteString(w, text) }
		_, password, _ := r.BasicAuth()
		switch prefix, _, _ := strings.Cut(r.URL.Path, standby.LinkPath); {
		case password != "secret":
			respond(401, `{"error":"not_authorized","reason":"Login failed"}`)
		case prefix == "/warren":
			w.Header().Set("Content-Type", standby.MediaType)
			respond(200, string(request))
		case prefix == "/untagged":
			respond(401, `{"error":"not_authorised","reason":"needs the tag"}`)
		case prefix == "/other":
			respond(409, `{"error":"conflict","reason":"not\u001b paired"}`)
		case prefix == "/busy":
			respond(503, `{"error":"service_unavailable","reason":"no majority"}`)
		case prefix == "/old":
			respond(404, `{"error":"Object Not Found","reason":"Not Found"}`)
		case prefix == "/moved":
			http.Redirect(w, r, "/warren"+standby.LinkPath+"pair", http.StatusTemporaryRedirect)
		default:
			respond(200, "<html>secret")
		}
	}))
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	t.Cleanup(s.Close)
	if s.TLS = settings; settings == nil {
		s.Start()
		return s, ""
	}
	s.StartTLS()
	return s, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}))
}

const deadHost = "dead.invalid"

func testCaller(t *testing.T, dials *atomic.Int32) *Caller {
	c := NewCaller(Config{Dial: func(ctx context.Context, addr string) (net.Conn, error) {
		if dials.Add(1); strings.HasPrefix(addr, deadHost) {
			return nil, errors.New("connection refused")
		}
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	}})
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func TestCallsKeepTheWorkingURLAndItsConnection(t *testing.T) {
	s, ca := testServer(t, new(tls.Config))
	var dials atomic.Int32
	c := testCaller(t, &dials)
	peer := pair.Peer{URLs: []string{"https://" + deadHost, s.URL + "/warren/"}, User: "u", Password: "secret", CACert: ca}
	for range 3 {
		body, err := c.Call(t.Context(), peer, standby.CallRound, []byte("request"))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(body); errors.Join(err, body.Close()) != nil || string(got) != "request" {
			t.Fatalf("response %q, %v", got, err)
		}
	}
	if n := dials.Load(); n != 2 {
		t.Errorf("%d dials, want one for each URL", n)
	}
}

func TestErrorsNameTheCauseAndTheRemedy(t *testing.T) {
	secure, ca := testServer(t, new(tls.Config))
	mutual, _ := testServer(t, &tls.Config{ClientAuth: tls.RequireAnyClientCert, MaxVersion: tls.VersionTLS12})
	plain, _ := testServer(t, nil)
	for _, c := range []struct {
		url, password, ca, want string
		kind                    error
	}{
		{"https://" + deadHost, "secret", "", "is unreachable", nil},
		{secure.URL, "secret", "", "--own-cacert", standby.ErrInvalid},
		{secure.URL, "secret", "text", "PEM format", standby.ErrInvalid},
		{mutual.URL, "secret", ca, "client certificate", standby.ErrInvalid},
		{strings.Replace(plain.URL, "http", "https", 1), "secret", ca, "does not use TLS", standby.ErrInvalid},
		{strings.Replace(secure.URL, "https", "http", 1), "secret", ca, "scheme|change the URL to https", nil}, // it may reset first
		{secure.URL, "secret2", ca, "check the user name and the password", standby.ErrInvalid},
		{secure.URL + "/untagged", "secret", ca, "needs the tag", standby.ErrInvalid},
		{secure.URL + "/other", "secret", ca, `not\\x1b paired`, standby.ErrConflict},
		{secure.URL + "/busy", "secret", ca, "no majority", nil},
		{secure.URL + "/old", "secret", ca, "has no standby routes", standby.ErrInvalid},
		{secure.URL + "/moved", "secret", ca, "redirects", standby.ErrInvalid},
		{secure.URL, "secret", ca, "is not the HTTP API of Warren", standby.ErrInvalid},
	} {
		peer := pair.Peer{URLs: []string{c.url}, User: "u", Password: c.password, CACert: c.ca}
		_, err := testCaller(t, new(atomic.Int32)).Call(t.Context(), peer, standby.CallPair, []byte("{}"))
		if err == nil || !regexp.MustCompile(c.want).MatchString(err.Error()) || strings.Contains(err.Error(), "secret") ||
			(c.kind != nil && !errors.Is(err, c.kind)) {
			t.Errorf("%s: %v, want %q of kind %v", c.url, err, c.want, c.kind)
		}
	}
}

func TestAProxysRefusalIsNotCalledAWrongPort(t *testing.T) {
	for _, c := range []struct {
		code       int
		body, want string
		temporary  bool
	}{
		{401, "", "Authorization header", false},
		{403, "<html>", "403 (Forbidden), probably at a proxy", false},
		{407, "", "log in to a proxy", false},
		{408, "", "timeout", true},
		{413, "", "size of requests", false},
		{413, `{"error":"too_large","reason":"the node's own limit"}`, "Too Large): the node's own limit", false},
		{417, "", "100-continue", false},
		{429, `{"message":"slow down"}`, "rate limit", true},
	} {
		proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			w.WriteHeader(c.code)
			_, _ = io.WriteString(w, c.body)
		}))
		t.Cleanup(proxy.Close)
		_, err := testCaller(t, new(atomic.Int32)).Call(t.Context(), pair.Peer{URLs: []string{proxy.URL}}, standby.CallPair, []byte("{}"))
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "check the port") ||
			errors.Is(err, standby.ErrInvalid) == c.temporary {
			t.Errorf("status %d: %v, want %q (temporary: %t)", c.code, err, c.want, c.temporary)
		}
	}
}

// Such a primary serves the real path, and would accept the standby there.
func TestADryRunDoesNotReachThePairRouteOfAnOlderPrimary(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, standby.LinkPath) {
			t.Errorf("a dry run has called %s", r.URL)
		}
		http.Error(w, `{"error":"Object Not Found","reason":"Not Found"}`, http.StatusNotFound)
	}))
	defer s.Close()
	ctx := dryrun.Begin(httptest.NewRecorder(), httptest.NewRequest(http.MethodPut, dryrun.Path("/api/standby"), nil)).Context()
	_, err := testCaller(t, new(atomic.Int32)).Call(ctx, pair.Peer{URLs: []string{s.URL}}, standby.CallPair, nil)
	if !errors.Is(err, standby.ErrUnknownCall) {
		t.Errorf("got %v, want ErrUnknownCall", err)
	}
}
