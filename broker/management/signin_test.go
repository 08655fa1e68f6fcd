package management

import (
	"crypto/tls"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/auth/oauth2"
)

// answering is an HTTP transport that fakes an identity provider.
type answering func(*http.Request) string

func (a answering) RoundTrip(r *http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(a(r)))}, nil
}

// provider returns an HTTP client connected to a fake identity provider. The provider issues the token "t" for any authorization code. The
// callback receives each token request.
func provider(traded func(*http.Request)) *http.Client {
	return &http.Client{Transport: answering(func(r *http.Request) string {
		if r.Method == http.MethodPost {
			traded(r)
			return `{"access_token":"t"}`
		}
		return `{"authorization_endpoint":"https://idp/in","token_endpoint":"https://idp/token"}`
	})}
}

// Forging the page URL and the Host header must not yield an authorization code or make the server use its OAuth 2 client secret.
func TestOAuthRedirectLeadsOnlyToThisUI(t *testing.T) {
	for _, c := range []struct {
		name, page, host string
		secret           bool
		configured       string
		want             string // the redirect URI; "" if the provider must not be contacted
	}{
		{"the page", "https://warren.example/", "warren.example", false, "", "https://warren.example/"},
		{"behind a prefix", "https://warren.example:15671/a/", "warren.example:15671", false, "", "https://warren.example:15671/a/"},
		{"another page", "https://evil.example/", "warren.example", false, "", ""},
		{"one that looks like it", "https://warren.example@evil.example/", "warren.example", false, "", ""},
		{"a path", "/js/", "warren.example", false, "", ""},
		{"the page without TLS", "http://warren.example/", "warren.example", false, "", ""},
		{"on the browser's own machine", "http://localhost:15672/", "localhost:15672", true, "", "http://localhost:15672/"},
		{"the same by its address", "http://[::1]:15672/", "[::1]:15672", true, "", "http://[::1]:15672/"},
		{"a script", "javascript://localhost/", "localhost", false, "", ""},
		{"a made-up Host, and a secret", "https://evil.example/", "evil.example", true, "", ""},
		{"a Host that the node has a certificate for", "https://warren.example/", "warren.example", true, "", "https://warren.example/"},
		{"configured URL", "https://evil.example/", "evil.example", true, "https://public.example/warren", "https://public.example/warren/"},
	} {
		w, traded := newWorld(t), ""
		client := provider(func(r *http.Request) { traded = r.FormValue("redirect_uri") })
		in := oauth2.SignInConfig{Server: "warren", ClientID: "page", Provider: "https://idp", Client: client}
		if c.secret {
			in.ClientSecret = "geheim"
		}
		w.server.cfg.Login = Login{At: []*oauth2.SignIn{oauth2.NewSignIn(in)}, Page: c.configured, Certified: func(host string) bool { return host == "warren.example" }}
		w.rewire()
		front := w.server.Handler(Front{Page: http.NotFoundHandler()})
		ask := func(method, path string, form url.Values) *httptest.ResponseRecorder {
			r := httptest.NewRequest(method, path, strings.NewReader(form.Encode()))
			r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
			r.Host, r.TLS = c.host, &tls.ConnectionState{ServerName: c.host}
			got := httptest.NewRecorder()
			front.ServeHTTP(got, r)
			return got
		}
		want := c.want
		if want != "" {
			want += callback
		}
		sent := ask(http.MethodGet, "/login?"+url.Values{"resource": {"warren"}, "page_url": {c.page}, "state": {"s"}}.Encode(), nil)
		to, err := url.Parse(sent.Header().Get("Location"))
		if err != nil || to.Query().Get("redirect_uri") != want || (want == "") != (sent.Code == http.StatusBadRequest) || (want != "" && to.Host != "idp") {
			t.Errorf("%s: a browser is sent to %v: %d %s", c.name, to, sent.Code, sent.Body)
		}
		got := ask(http.MethodPost, "/api/login", url.Values{"resource": {"warren"}, "page_url": {c.page}, "code": {"c"}, "code_verifier": {"v"}})
		if traded != want || (want == "") != (got.Code == http.StatusBadRequest) {
			t.Errorf("%s: a code of %q is traded: %d %s", c.name, traded, got.Code, got.Body)
		}
	}
}

func TestLoginMethodsAreListed(t *testing.T) {
	w := newWorld(t)
	for _, id := range []string{"prod", "dev"} {
		w.server.cfg.Login.At = append(w.server.cfg.Login.At, oauth2.NewSignIn(oauth2.SignInConfig{Server: id, Label: "the " + id, ClientID: "page", ClientSecret: "geheim", Provider: "https://" + id}))
		w.rewire()
	}
	const ways = `{"passwords":false,"providers":[{"resource":"prod","label":"the prod"},{"resource":"dev","label":"the dev"}]}`
	front := w.server.Handler(Front{Page: http.NotFoundHandler()})
	for path, want := range map[string]string{"/login.json": ways, "/login?resource=other&page_url=https://x/": objectNotFound} {
		got := httptest.NewRecorder()
		front.ServeHTTP(got, httptest.NewRequest(http.MethodGet, path, nil))
		if !strings.Contains(got.Body.String(), want) {
			t.Errorf("unauthenticated GET %s: %s, want %s", path, got.Body, want)
		}
	}
	w.steps([]step{
		{"GET /api/auth", 200, `"dev":{"id":"dev","label":"the dev","index":2,"oauth_provider_url":"https://dev","oauth_metadata_url":"https://dev/.well-known/openid-configuration","oauth_client_id":"page","oauth_scopes":""}`},
	})
}
