// Package idp is an OAuth 2.0 identity provider for tests. Every login succeeds as the user anna.
package idp

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

// Audience is the default audience claim in tokens.
const Audience = "warren"

// Provider is an identity provider with one signing key at a time.
type Provider struct {
	*httptest.Server
	Audience string // audience claim; set it before the first token is issued
	t        testing.TB

	mu    sync.Mutex
	id    string
	key   *ecdsa.PrivateKey
	codes map[string]url.Values // authorization request parameters, by code
}

// New starts a provider that runs until the test ends. It serves HTTPS if secure is set.
func New(t testing.TB, secure bool) *Provider {
	t.Helper()
	p := &Provider{Audience: Audience, t: t, codes: make(map[string]url.Values)}
	p.Rotate("first")
	if secure {
		p.Server = httptest.NewTLSServer(p)
	} else {
		p.Server = httptest.NewServer(p)
	}
	t.Cleanup(p.Close)
	return p
}

// Rotate switches to a new signing key with the given ID.
func (p *Provider) Rotate(id string) {
	p.t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		p.t.Fatal(err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.id, p.key = id, key
}

func (p *Provider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var answer any
	switch r.URL.Path {
	case "/.well-known/openid-configuration":
		answer = map[string]string{"issuer": p.URL, "jwks_uri": p.URL + "/keys", "authorization_endpoint": p.URL + "/authorize?of=tests", "token_endpoint": p.URL + "/token"}
	case "/authorize":
		p.authorize(w, r)
		return
	case "/token":
		answer = p.trade(r)
	default:
		answer = p.keys()
	}
	if err := json.NewEncoder(w).Encode(answer); err != nil {
		p.t.Errorf("%s: %v", r.URL, err)
	}
}

func (p *Provider) keys() any {
	p.mu.Lock()
	defer p.mu.Unlock()
	point, err := p.key.PublicKey.Bytes()
	if err != nil {
		p.t.Error(err)
		return nil
	}
	text := base64.RawURLEncoding.EncodeToString
	return map[string]any{"keys": []any{
		map[string]string{"kid": p.id, "kty": "EC", "crv": "P-256", "use": "sig", "x": text(point[1:33]), "y": text(point[33:])},
	}}
}

// authorize immediately redirects the browser back with an authorization code.
func (p *Provider) authorize(w http.ResponseWriter, r *http.Request) {
	asked, code := r.URL.Query(), rand.Text()
	p.mu.Lock()
	p.codes[code] = asked
	p.mu.Unlock()
	http.Redirect(w, r, asked.Get("redirect_uri")+"?"+url.Values{"code": {code}, "state": {asked.Get("state")}}.Encode(), http.StatusFound)
}

// trade exchanges an authorization code for a token. A code is single-use and valid only for the requesting client.
func (p *Provider) trade(r *http.Request) any {
	p.mu.Lock()
	asked := p.codes[r.PostFormValue("code")]
	delete(p.codes, r.PostFormValue("code"))
	p.mu.Unlock()
	proof := sha256.Sum256([]byte(r.PostFormValue("code_verifier")))
	for _, name := range []string{"client_id", "redirect_uri"} {
		if asked == nil || asked.Get(name) != r.PostFormValue(name) {
			return map[string]string{"error": "invalid_grant", "error_description": "another " + name}
		}
	}
	if asked.Get("code_challenge") != base64.RawURLEncoding.EncodeToString(proof[:]) {
		return map[string]string{"error": "invalid_grant", "error_description": "no proof"}
	}
	return map[string]any{"access_token": p.Token(time.Hour), "token_type": "Bearer", "expires_in": 3600}
}

// Token returns a token for anna, signed with the current key.
func (p *Provider) Token(lasts time.Duration) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	token := jwt.NewWithClaims(jwt.SigningMethodES256, jwt.MapClaims{
		"sub": "anna", "aud": p.Audience, "exp": time.Now().Add(lasts).Unix(),
		"scope": strings.ReplaceAll("warren.configure:*/{username}-* warren.write:*/* warren.read:*/* warren.tag:management", Audience+".", p.Audience+"."),
	})
	token.Header["kid"] = p.id
	text, err := token.SignedString(p.key)
	if err != nil {
		p.t.Error(err)
	}
	return text
}
