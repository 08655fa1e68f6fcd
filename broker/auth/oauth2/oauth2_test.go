package oauth2

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"maps"
	"math/big"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/warrenmq/warren/broker/auth"
)

// provider is a fake identity provider.
type provider struct {
	keys    map[string]crypto.Signer
	fetches atomic.Int64
}

func generateRSAKey() (*rsa.PrivateKey, error) { return rsa.GenerateKey(rand.Reader, 2048) }

// sharedRSAKey returns the same key to every test, because generating one is slow.
var sharedRSAKey = sync.OnceValues(generateRSAKey)

// newProvider returns a provider with the shared RSA key.
func newProvider(t *testing.T) *provider { return providerWith(t, sharedRSAKey) }

// newOtherProvider returns a provider that shares no key with any other.
func newOtherProvider(t *testing.T) *provider { return providerWith(t, generateRSAKey) }

func providerWith(t *testing.T, rsaKey func() (*rsa.PrivateKey, error)) *provider {
	t.Helper()
	r, err := rsaKey()
	if err != nil {
		t.Fatal(err)
	}
	e, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	_, d, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return &provider{keys: map[string]crypto.Signer{"rsa": r, "ec": e, "ed": d}}
}

// RoundTrip serves requests in memory.
func (p *provider) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	if r.URL.Path == "/realm/"+discoveryPath {
		fmt.Fprint(w, `{"jwks_uri":"https://provider/keys"}`)
		return w.Result(), nil
	}
	p.fetches.Add(1)
	text := base64.RawURLEncoding.EncodeToString
	var set struct {
		Keys []map[string]string `json:"keys"`
	}
	for id, key := range p.keys {
		switch public := key.Public().(type) {
		case *rsa.PublicKey:
			set.Keys = append(set.Keys, map[string]string{"kid": id, "kty": "RSA", "n": text(public.N.Bytes()), "e": text(big.NewInt(int64(public.E)).Bytes())})
		case *ecdsa.PublicKey:
			point, err := public.Bytes()
			if err != nil {
				return nil, err
			}
			set.Keys = append(set.Keys, map[string]string{"kid": id, "kty": "EC", "crv": "P-256", "x": text(point[1:33]), "y": text(point[33:])})
		case ed25519.PublicKey:
			set.Keys = append(set.Keys, map[string]string{"kid": id, "kty": "OKP", "crv": "Ed25519", "x": text(public)})
		}
	}
	err := json.NewEncoder(w).Encode(set)
	return w.Result(), err
}

func (p *provider) config() Config {
	return Config{Servers: []Server{{ID: "warren"}}, Providers: map[string]Provider{"": {Issuer: "https://provider/realm", Client: &http.Client{Transport: p}}}}
}

// sign returns a token with default claims, overridden by change. A nil value removes a claim.
func (p *provider) sign(t *testing.T, method jwt.SigningMethod, id string, key any, change jwt.MapClaims) string {
	t.Helper()
	claims := jwt.MapClaims{
		"sub": "anna", "aud": []string{"warren"}, "exp": time.Now().Add(time.Hour).Unix(),
		"scope": "warren.read:%2F/in* warren.write:%2F/*/a.* warren.tag:management other.configure:*/*",
	}
	maps.Copy(claims, change)
	maps.DeleteFunc(claims, func(_ string, v any) bool { return v == nil })
	token := jwt.NewWithClaims(method, claims)
	token.Header["kid"] = id
	text, err := token.SignedString(key)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func backend(t *testing.T, cfg Config) *Backend {
	t.Helper()
	b, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestB11TokenLogin(t *testing.T) {
	p := newProvider(t)
	b := backend(t, p.config())
	for id, method := range map[string]jwt.SigningMethod{"rsa": jwt.SigningMethodRS256, "ec": jwt.SigningMethodES256, "ed": jwt.SigningMethodEdDSA} {
		account, err := b.Authenticate(t.Context(), auth.Credentials{Password: p.sign(t, method, id, p.keys[id], nil)})
		if err != nil || account.User != "anna" || strings.Join(account.Rights.Tags(), " ") != "management" {
			t.Errorf("%s: %+v, %v", id, account, err)
		}
	}
	if n := p.fetches.Load(); n != 1 {
		t.Errorf("keys were fetched %d times", n)
	}
	public := p.keys["rsa"].Public().(*rsa.PublicKey).N.Bytes()
	for name, token := range map[string]string{
		"no token":                      "secret",
		"signed with another key":       p.sign(t, jwt.SigningMethodRS256, "rsa", newOtherProvider(t).keys["rsa"], nil),
		"signed with the public key":    p.sign(t, jwt.SigningMethodHS256, "rsa", public, nil),
		"not signed":                    p.sign(t, jwt.SigningMethodNone, "rsa", jwt.UnsafeAllowNoneSignatureType, nil),
		"for somebody else":             p.sign(t, jwt.SigningMethodRS256, "rsa", p.keys["rsa"], jwt.MapClaims{"aud": "rabbitmq"}),
		"expired":                       p.sign(t, jwt.SigningMethodRS256, "rsa", p.keys["rsa"], jwt.MapClaims{"exp": time.Now().Add(-time.Second).Unix()}),
		"without an expiry time":        p.sign(t, jwt.SigningMethodRS256, "rsa", p.keys["rsa"], jwt.MapClaims{"exp": nil}),
		"signed with an unknown key":    p.sign(t, jwt.SigningMethodRS256, "new", p.keys["rsa"], nil),
		"with more scopes than allowed": p.sign(t, jwt.SigningMethodRS256, "rsa", p.keys["rsa"], jwt.MapClaims{"scope": strings.Repeat("a ", scopesMax+1)}),
	} {
		if account, err := b.Authenticate(t.Context(), auth.Credentials{Password: token}); err == nil || strings.Contains(err.Error(), token) {
			t.Errorf("%s: %+v, %v", name, account, err)
		}
	}
}

func TestB11ScopesGrantPermissions(t *testing.T) {
	p := newProvider(t)
	account, err := backend(t, p.config()).Authenticate(t.Context(), auth.Credentials{Password: p.sign(t, jwt.SigningMethodES256, "ec", p.keys["ec"], nil)})
	if err != nil {
		t.Fatal(err)
	}
	r := account.Rights
	queue := func(vhost, name string) auth.Resource { return auth.Resource{VHost: vhost, Name: name} }
	exchange := auth.Resource{VHost: "/", Name: "x", Exchange: true}
	for _, tt := range []struct {
		name string
		ask  func() (bool, error)
		want bool
	}{
		{"its vhost", func() (bool, error) { return r.MayEnter("/") }, true},
		{"another vhost", func() (bool, error) { return r.MayEnter("v") }, false},
		{"read a matching resource", func() (bool, error) { return r.May(auth.Read, queue("/", "inbox")) }, true},
		{"read a resource that does not match", func() (bool, error) { return r.May(auth.Read, queue("/", "main")) }, false},
		{"write anything", func() (bool, error) { return r.May(auth.Write, queue("/", "main")) }, true},
		{"configure by another server's scope", func() (bool, error) { return r.May(auth.Configure, queue("/", "q")) }, false},
		{"a key that fits", func() (bool, error) { return r.MayRoute(auth.Write, exchange, "a.b") }, true},
		{"a key that does not", func() (bool, error) { return r.MayRoute(auth.Write, exchange, "b.a") }, false},
		{"keys without a pattern for them", func() (bool, error) { return r.MayRoute(auth.Read, exchange, "a.b") }, false},
	} {
		if got, err := tt.ask(); got != tt.want || err != nil {
			t.Errorf("%s: %v, %v", tt.name, got, err)
		}
	}
}

func TestB11StaticSigningKeys(t *testing.T) {
	p := newProvider(t)
	public, err := x509.MarshalPKIXPublicKey(p.keys["ec"].Public())
	if err != nil {
		t.Fatal(err)
	}
	keys := make(map[string]any)
	for id, text := range map[string][]byte{
		"pem": pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public}),
		"oct": []byte(`{"kty":"oct","k":"Z2VoZWlt"}`),
		"mac": []byte(`{"kty":"MAC","alg":"HMACSHA256","value":"geheim"}`),
	} {
		if keys[id], err = ParseKey(text); err != nil {
			t.Errorf("%s: %v", id, err)
		}
	}
	b := backend(t, Config{
		Servers: []Server{{ID: "warren"}}, Providers: map[string]Provider{"": {Keys: keys, DefaultKey: "mac", Algorithms: []string{"ES256", "HS256"}}},
	})
	for _, tt := range []struct {
		name   string
		method jwt.SigningMethod
		id     any
		key    any
		want   bool
	}{
		{"a public key", jwt.SigningMethodES256, "pem", p.keys["ec"], true},
		{"a secret", jwt.SigningMethodHS256, "oct", []byte("geheim"), true},
		{"a secret of UAA's kind", jwt.SigningMethodHS256, "mac", []byte("geheim"), true},
		{"the default key", jwt.SigningMethodHS256, nil, []byte("geheim"), true},
		{"another secret", jwt.SigningMethodHS256, "oct", []byte("falsch"), false},
		{"a public key as a secret", jwt.SigningMethodHS256, "pem", public, false},
		{"a key that was not given", jwt.SigningMethodHS256, "other", []byte("geheim"), false},
		{"an algorithm that is not allowed", jwt.SigningMethodHS512, "oct", []byte("geheim"), false},
	} {
		token := jwt.NewWithClaims(tt.method, jwt.MapClaims{"sub": "anna", "aud": "warren", "exp": time.Now().Add(time.Hour).Unix()})
		if tt.id != nil {
			token.Header["kid"] = tt.id
		}
		text, err := token.SignedString(tt.key)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := b.Authenticate(t.Context(), auth.Credentials{Password: text}); (err == nil) != tt.want {
			t.Errorf("%s: %v", tt.name, err)
		}
	}
	if n := p.fetches.Load(); n != 0 {
		t.Errorf("a provider was asked %d times", n)
	}
	for _, text := range []string{"", "{}", `{"kty":"oct"}`, `{"kty":"MAC"}`, "-----BEGIN EC PRIVATE KEY-----\nAA==\n-----END EC PRIVATE KEY-----", "geheim"} {
		if key, err := ParseKey([]byte(text)); err == nil {
			t.Errorf("%q is %v", text, key)
		}
	}
}

func TestB11AliasesAndVariables(t *testing.T) {
	p := newProvider(t)
	cfg := p.config()
	cfg.Servers[0].Aliases = map[string][]string{"api://own": {"warren.read:{vhost}/{username}-*", "warren.write:%2F/{team}.*", "warren.configure:*/{missing}", "warren.tag:management"}}
	claims := jwt.MapClaims{"sub": "a*", "team": "x/y", "scope": "api://own"}
	account, err := backend(t, cfg).Authenticate(t.Context(), auth.Credentials{Password: p.sign(t, jwt.SigningMethodES256, "ec", p.keys["ec"], claims)})
	if err != nil || strings.Join(account.Rights.Tags(), " ") != "management" {
		t.Fatalf("%+v, %v", account, err)
	}
	for _, tt := range []struct {
		name   string
		access auth.Access
		vhost  string
		queue  string
		want   bool
	}{
		{"its own, in a vhost", auth.Read, "/", "a*-q", true},
		{"its own, in another", auth.Read, "v*", "a*-q", true},
		{"a name is not parsed as a pattern", auth.Read, "/", "ab-q", false},
		{"a claim with a slash", auth.Write, "/", "x/y.q", true},
		{"a claim of another team", auth.Write, "/", "x/z.q", false},
		{"a missing claim expands to its name", auth.Configure, "/", "missing", true},
	} {
		if got, err := account.Rights.May(tt.access, auth.Resource{VHost: tt.vhost, Name: tt.queue}); got != tt.want || err != nil {
			t.Errorf("%s: %v, %v", tt.name, got, err)
		}
	}
}

// The audience selects the resource server, and only that server's provider may sign the token.
func TestB11EachResourceServerHasItsOwnProvider(t *testing.T) {
	here, there := newProvider(t), newOtherProvider(t)
	b := backend(t, Config{
		Servers: []Server{
			{ID: "prod", Provider: "here"}, {ID: "dev", Provider: "there", ScopePrefix: "d:", UsernameClaims: []string{"email"}, ScopesClaim: "roles of.it"},
			{ID: "rest", Provider: "there", AnyAudience: true},
		},
		Providers: map[string]Provider{"here": here.config().Providers[""], "there": there.config().Providers[""]},
	})
	for _, tt := range []struct {
		name   string
		by     *provider
		claims jwt.MapClaims
		tags   string // "" if the login must fail
		user   string
	}{
		{"for one name", here, jwt.MapClaims{"aud": "prod", "scope": "prod.tag:a d:tag:b"}, "a", "anna"},
		{"signed by another server's provider", there, jwt.MapClaims{"aud": "prod", "scope": "prod.tag:a"}, "", ""},
		{"for another name", there, jwt.MapClaims{"aud": []string{"x", "dev"}, "scope": "prod.tag:a d:tag:b", "email": "a@x"}, "b", "a@x"},
		{"with scopes elsewhere", there, jwt.MapClaims{"aud": "dev", "scope": nil, "roles": []string{"d:tag:a"}, "of": []any{map[string]any{"it": "d:tag:b"}, map[string]any{"it": "d:tag:c"}}}, "a b c", "anna"},
		{"with a requesting party's", here, jwt.MapClaims{"aud": "prod", "scope": nil, "authorization": map[string]any{"permissions": []any{map[string]any{"scopes": []string{"prod.tag:a"}}}}}, "a", "anna"},
		{"for two names", here, jwt.MapClaims{"aud": "prod dev", "scope": "prod.tag:a"}, "", ""},
		{"unknown audience", there, jwt.MapClaims{"aud": "x", "scope": "rest.tag:a"}, "a", "anna"},
		{"no audience", there, jwt.MapClaims{"aud": nil, "scope": "rest.tag:a"}, "a", "anna"},
		{"no audience, wrong provider", here, jwt.MapClaims{"aud": nil, "scope": "rest.tag:a"}, "", ""},
	} {
		account, err := b.Authenticate(t.Context(), auth.Credentials{Password: tt.by.sign(t, jwt.SigningMethodES256, "ec", tt.by.keys["ec"], tt.claims)})
		switch {
		case tt.tags == "" && err == nil:
			t.Errorf("%s: %+v", tt.name, account)
		case tt.tags != "" && (err != nil || account.User != tt.user || strings.Join(account.Rights.Tags(), " ") != tt.tags):
			t.Errorf("%s: %+v, %v", tt.name, account, err)
		}
	}
}

func TestB11TokenExpiryCanBeOptional(t *testing.T) {
	p := newProvider(t)
	for _, endless := range []bool{false, true} {
		cfg := p.config()
		cfg.Servers[0].Endless = endless
		account, err := backend(t, cfg).Authenticate(t.Context(), auth.Credentials{Password: p.sign(t, jwt.SigningMethodES256, "ec", p.keys["ec"], jwt.MapClaims{"exp": nil})})
		if (err == nil) != endless {
			t.Errorf("endless %v: %+v, %v", endless, account, err)
		}
		if !endless {
			continue
		}
		if ok, err := account.Rights.MayEnter("/"); !ok || err != nil || !account.Rights.(auth.Expiring).Expires().IsZero() {
			t.Errorf("without an expiry time: %v, %v", ok, err)
		}
		if _, err := backend(t, cfg).Authenticate(t.Context(), auth.Credentials{Password: p.sign(t, jwt.SigningMethodES256, "ec", p.keys["ec"], jwt.MapClaims{"exp": time.Now().Add(-time.Second).Unix()})}); err == nil {
			t.Error("an expired token was accepted")
		}
	}
}

// Rich authorization requests map to the same scopes as in RabbitMQ.
func TestB11RichAuthorizationRequests(t *testing.T) {
	p := newProvider(t)
	cfg := p.config()
	cfg.Servers[0].Type = "broker"
	detail := func(kind string, actions, locations any) any {
		return map[string]any{"type": kind, "actions": actions, "locations": locations}
	}
	account, err := backend(t, cfg).Authenticate(t.Context(), auth.Credentials{Password: p.sign(t, jwt.SigningMethodES256, "ec", p.keys["ec"], jwt.MapClaims{"scope": nil, "authorization_details": []any{
		detail("broker", []string{"read", "management", "rule"}, []string{"cluster:warren/vhost:v/queue:in*", "cluster:other/vhost:w"}),
		detail("broker", "write", "cluster:w*/exchange:x/routing-key:a.*"),
		detail("broker", "configure", []string{"vhost:v", "cluster:warren/queue:a/exchange:b"}),
		detail("other", "administrator", "cluster:warren"),
	}})})
	if err != nil || strings.Join(account.Rights.Tags(), " ") != "management" {
		t.Fatalf("%+v, %v", account, err)
	}
	for _, tt := range []struct {
		name   string
		access auth.Access
		vhost  string
		queue  string
		want   bool
	}{
		{"at its location", auth.Read, "v", "inbox", true}, {"elsewhere", auth.Read, "v", "out", false}, {"of another cluster", auth.Read, "w", "inbox", false},
		{"omitted parts match everything", auth.Write, "any", "x", true}, {"without a cluster", auth.Configure, "v", "q", false}, {"an ambiguous location", auth.Configure, "v", "a", false},
	} {
		if got, err := account.Rights.May(tt.access, auth.Resource{VHost: tt.vhost, Name: tt.queue}); got != tt.want || err != nil {
			t.Errorf("%s: %v, %v", tt.name, got, err)
		}
	}
	if ok, err := account.Rights.MayRoute(auth.Write, auth.Resource{VHost: "v", Name: "x", Exchange: true}, "b.a"); ok || err != nil {
		t.Errorf("a key that does not fit: %v, %v", ok, err)
	}
}

func TestB11RegularExpressionScopes(t *testing.T) {
	p := newProvider(t)
	cfg := p.config()
	cfg.Servers[0].Expressions = true
	claims := jwt.MapClaims{"sub": "a.b", "team": "prod/secret", "scope": `warren.read:{vhost}/(in|out)\d+ warren.read:v.*/{username} warren.write:v/(?i)q warren.write:v/( warren.configure:{team}/.*`}
	account, err := backend(t, cfg).Authenticate(t.Context(), auth.Credentials{Password: p.sign(t, jwt.SigningMethodES256, "ec", p.keys["ec"], claims)})
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		name   string
		access auth.Access
		vhost  string
		queue  string
		want   bool
	}{
		{"the whole name must match", auth.Read, "(x", "in12", true}, {"a part of one", auth.Read, "(x", "in12a", false}, {"a variable is not parsed as an expression", auth.Read, "v1", "a.b", true},
		{"nor matches as one", auth.Read, "v1", "axb", false}, {"inline modifiers grant nothing", auth.Write, "v", "Q", false},
		{"a vhost with a slash", auth.Read, "/", "in12", true}, {"a variable with one", auth.Configure, "prod/secret", "any", true}, {"which is no vhost and a name", auth.Configure, "prod", "secret", false},
	} {
		if got, err := account.Rights.May(tt.access, auth.Resource{VHost: tt.vhost, Name: tt.queue}); got != tt.want || err != nil {
			t.Errorf("%s: %v, %v", tt.name, got, err)
		}
	}
}

func TestProviderMetadataURL(t *testing.T) {
	for _, tt := range []struct {
		p    Provider
		want string
	}{
		{Provider{}, ""}, {Provider{Issuer: "https://a/b/"}, "https://a/b/.well-known/openid-configuration"},
		{Provider{Issuer: "https://a", MetadataPath: "v2/about", MetadataParams: map[string]string{"appid": "x y"}}, "https://a/v2/about?appid=x+y"},
	} {
		if got := tt.p.Metadata(); got != tt.want {
			t.Errorf("%+v: %q, want %q", tt.p, got, tt.want)
		}
	}
}

// Fetches for unknown keys are rate-limited, but a rotated key is still found immediately.
func TestB11KeyFetchesAreRateLimited(t *testing.T) {
	p := newProvider(t)
	synctest.Test(t, func(t *testing.T) {
		b := backend(t, p.config())
		login := func(id string) error {
			_, err := b.Authenticate(t.Context(), auth.Credentials{Password: p.sign(t, jwt.SigningMethodES256, id, p.keys["ec"], nil)})
			return err
		}
		if err := login("ec"); err != nil {
			t.Fatal(err)
		}
		p.keys["rotated"] = p.keys["ec"]
		if err := login("rotated"); err != nil {
			t.Error(err)
		}
		for range 100 {
			if login("made up") == nil {
				t.Error("an unknown key was accepted")
			}
		}
		if n := p.fetches.Load(); n != fetchBurst {
			t.Errorf("keys were fetched %d times", n)
		}
		time.Sleep(fetchPause)
		login("made up")
		if n := p.fetches.Load(); n != fetchBurst+1 {
			t.Errorf("after a while keys were fetched %d times", n)
		}
	})
}

// A verified token is cached, but not beyond its expiry time.
func TestB11VerifiedTokensAreCached(t *testing.T) {
	p := newProvider(t)
	synctest.Test(t, func(t *testing.T) {
		b := backend(t, p.config())
		long, short := p.sign(t, jwt.SigningMethodES256, "ec", p.keys["ec"], nil), p.sign(t, jwt.SigningMethodES256, "ec", p.keys["ec"], jwt.MapClaims{"exp": time.Now().Add(5 * time.Second).Unix()})
		check := func(when string, wantLong, wantShort bool) {
			t.Helper()
			for token, want := range map[string]bool{long: wantLong, short: wantShort} {
				if _, err := b.Authenticate(t.Context(), auth.Credentials{Password: token}); (err == nil) != want {
					t.Errorf("%s: %v", when, err)
				}
			}
		}
		check("at first", true, true)
		check("with the keys that were fetched for it", true, true)
		b.servers["warren"].signer.Algorithms = nil // with no algorithm allowed, verification fails and only cached tokens pass
		check("at once", true, true)
		time.Sleep(5 * time.Second)
		check("after one token expired", true, false)
		time.Sleep(verifiedTime - 5*time.Second)
		check("after a while", false, false)
		b.servers["warren"].signer.Algorithms = methods
		check("again", true, false)
		p.keys["new"] = p.keys["ec"]
		delete(p.keys, "ec")
		if _, err := b.Authenticate(t.Context(), auth.Credentials{Password: p.sign(t, jwt.SigningMethodES256, "new", p.keys["new"], nil)}); err != nil {
			t.Error(err)
		}
		check("once its key is known to be withdrawn", false, false)
	})
}

// Permissions expire with the token unless the same user renews it in time. Key rotation needs no restart.
func TestB19TokensAreRenewed(t *testing.T) {
	p := newProvider(t)
	synctest.Test(t, func(t *testing.T) {
		b := backend(t, p.config())
		account, err := b.Authenticate(t.Context(), auth.Credentials{Password: p.sign(t, jwt.SigningMethodEdDSA, "ed", p.keys["ed"], nil)})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(59 * time.Minute)
		p.keys["rotated"] = p.keys["ec"]
		delete(p.keys, "ed")
		old := account.Rights.(auth.Expiring)
		renewed, err := old.Renew(t.Context(), p.sign(t, jwt.SigningMethodES256, "rotated", p.keys["rotated"], nil))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := old.Renew(t.Context(), p.sign(t, jwt.SigningMethodES256, "rotated", p.keys["ec"], jwt.MapClaims{"sub": "bob"})); err == nil {
			t.Error("a client becomes another")
		}
		time.Sleep(time.Minute)
		if ok, err := account.Rights.MayEnter("/"); ok || err == nil || len(account.Rights.Tags()) > 0 {
			t.Errorf("after expiry: %v, %v", ok, err)
		}
		if ok, err := renewed.MayEnter("/"); !ok || err != nil {
			t.Errorf("renewed: %v, %v", ok, err)
		}
	})
}

func TestWildcardPatternMatching(t *testing.T) {
	for _, tt := range []struct {
		pattern, subject string
		want             bool
	}{
		{"", "", true}, {"", "a", false}, {"*", "", true}, {"*", "abc", true}, {"a*", "abc", true}, {"a*", "ba", false},
		{"*c", "abc", true}, {"*b", "abc", false}, {"a*b*c", "a--b--c", true}, {"a*b*c", "ac", false}, {"ab*ba", "aba", false},
		{"a**b", "ab", true}, {"%2F", "/", true}, {"a%2Ab", "a*b", true}, {"a%2Ab", "axb", false}, {"*a*a*", "a", false},
	} {
		p, ok := parsePattern(tt.pattern)
		if got := p.match(tt.subject); !ok || got != tt.want {
			t.Errorf("%q on %q: %v", tt.pattern, tt.subject, got)
		}
	}
	if _, ok := parsePattern("%zz"); ok {
		t.Error("%zz is a pattern")
	}
}
