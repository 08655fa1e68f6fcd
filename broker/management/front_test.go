package management

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestHandlerAppliesPrefixAndHeaders(t *testing.T) {
	w := newWorld(t)
	w.addUser("m", "management", "/")
	page := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprintf(w, "page %s", r.URL.Path) })
	h := w.server.Handler(Front{Prefix: "/a", Headers: map[string]string{"X-Frame-Options": "DENY", "Cache-Control": "public"}, Origins: []string{"https://x"}, Page: page})
	for _, c := range []struct {
		name, request, origin string
		code                  int
		body, allowed         string
	}{
		{"under the prefix", "GET /a/api/vhosts?columns=name", "", 200, `[{"name":"/"}]`, ""},
		{"an escaped slash stays one", "GET /a/api/exchanges/%2F/amq.topic?", "", 200, `"name":"amq.topic"`, ""},
		{"without it", "GET /api/vhosts", "", 404, objectNotFound, ""},
		{"something like it", "GET /ab/api/vhosts", "", 404, objectNotFound, ""},
		{"a page", "GET /a/", "", 200, "page /", ""},
		{"a page without its last slash", "GET /a", "", 301, `href="/a/"`, ""},
		{"the way back from an identity provider", "GET /a/js/oidc-oauth/login-callback.html?code=a&state=b", "", 302, "", ""},
		{"a known origin", "GET /a/api/vhosts?columns=name", "https://x", 200, `[{"name":"/"}]`, "https://x"},
		{"another origin", "GET /a/api/vhosts?columns=name", "https://y", 200, `[{"name":"/"}]`, ""},
	} {
		method, path, _ := strings.Cut(c.request, " ")
		r := httptest.NewRequest(method, path, nil)
		r.SetBasicAuth("m", "m")
		r.Header.Set("Origin", c.origin)
		got := httptest.NewRecorder()
		h.ServeHTTP(got, r)
		if to := got.Header().Get("Location"); c.code == 302 && to != "../../?code=a&state=b" {
			t.Errorf("%s leads to %s", c.name, to)
		}
		if got.Code != c.code || !strings.Contains(got.Body.String(), c.body) || got.Header().Get("Access-Control-Allow-Origin") != c.allowed {
			t.Errorf("%s: %d %s %v, want %d %s", c.name, got.Code, got.Body, got.Header(), c.code, c.body)
		}
		if got.Header().Get("X-Frame-Options") != "DENY" {
			t.Errorf("%s: a header that was asked for is missing", c.name)
		}
		if strings.Contains(c.request, "/api/") && c.code == 200 && (got.Header().Get("Cache-Control") != "no-cache" || got.Header().Get("Vary") != "accept, accept-encoding, origin") {
			t.Errorf("%s: headers %v", c.name, got.Header())
		}
	}
}

func TestCrossOriginChangesAreRefused(t *testing.T) {
	w := newWorld(t)
	w.addUser("adm", "administrator")
	h := w.server.Handler(Front{Origins: []string{"https://x"}})
	for origin, want := range map[string]bool{"https://x": true, "https://y": false, "": true} {
		r := httptest.NewRequest(http.MethodPut, "/api/vhosts/v", nil)
		r.SetBasicAuth("adm", "adm")
		if origin != "" {
			r.Header.Set("Origin", origin)
			r.Header.Set("Sec-Fetch-Site", "cross-site")
		}
		got := httptest.NewRecorder()
		h.ServeHTTP(got, r)
		if made := got.Code == 201 || got.Code == 204; made != want {
			t.Errorf("from %q: %d %s", origin, got.Code, got.Body)
		}
	}
}

// Browsers submit cross-origin forms with cached credentials and without a CORS preflight. Accepting such forms would allow CSRF.
func TestCrossOriginFormIsRefusedDespiteWildcardOrigin(t *testing.T) {
	w := newWorld(t)
	w.addUser("adm", "administrator")
	h := w.server.Handler(Front{Origins: []string{"*"}})
	for kind, want := range map[string]int{
		"text/plain": 403, "application/x-www-form-urlencoded": 403, "": 403, "text/plain; application/json": 403,
		"application/json": 204, "application/json; charset=utf-8": 204,
	} {
		r := httptest.NewRequest(http.MethodPost, "/api/definitions", strings.NewReader(`{"vhosts":[{"name":"v"}]}`))
		r.SetBasicAuth("adm", "adm")
		r.Header.Set("Origin", "https://y")
		r.Header.Set("Sec-Fetch-Site", "cross-site")
		r.Header.Set("Content-Type", kind)
		got := httptest.NewRecorder()
		h.ServeHTTP(got, r)
		if got.Code != want {
			t.Errorf("%q: %d %s, want %d", kind, got.Code, got.Body, want)
		}
	}
}

func TestCORSPreflight(t *testing.T) {
	w := newWorld(t)
	r := httptest.NewRequest(http.MethodOptions, "/api/vhosts/%2F", nil)
	r.Header.Set("Origin", "https://x")
	r.Header.Set("Access-Control-Request-Headers", "authorization")
	got := httptest.NewRecorder()
	w.server.Handler(Front{Origins: []string{"*"}}).ServeHTTP(got, r)
	for name, want := range map[string]string{
		"Access-Control-Allow-Origin": "*", "Access-Control-Allow-Credentials": "", "Access-Control-Allow-Headers": "authorization",
		"Access-Control-Allow-Methods": "HEAD, GET, PUT, DELETE, OPTIONS", "Access-Control-Max-Age": "1800",
	} {
		if is := got.Header().Get(name); is != want {
			t.Errorf("%s is %q, want %q", name, is, want)
		}
	}
}
