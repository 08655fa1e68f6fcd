// Package oauth2 is an authentication and authorization backend for OAuth 2 tokens. A client gets a token (a JWT) from an identity provider
// and sends it as the password. The token's scopes use RabbitMQ's syntax, and grant permissions until the token expires.
//
// A token must be signed with one of the provider's current keys, and must be issued for this resource server. It must also have an expiry
// time, unless the configuration makes that optional.
package oauth2

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/warrenmq/warren/broker/auth"
)

// Config lists the resource servers and the identity providers that they trust.
type Config struct {
	// Servers are the resource servers. A token's audience (aud) claim selects one of them.
	Servers []Server
	// Providers are the token issuers, keyed by the name used in Server.Provider.
	Providers map[string]Provider
	Logger    *slog.Logger // default slog.Default()
}

// Server is an OAuth 2 resource server: a name that tokens use for this broker in their audience, plus the rules for those tokens.
type Server struct {
	ID          string
	Type        string              // the "type" that rich authorization requests (RFC 9396) must have; if "", they are all ignored
	Provider    string              // key in Config.Providers; "" is a valid key
	Aliases     map[string][]string // scope aliases and their expansions
	ScopePrefix string              // prefix of this broker's scopes; defaults to ID and a dot
	// NoScopePrefix disables the default for an empty ScopePrefix, so that scopes need no prefix.
	NoScopePrefix bool
	VerifyIssuer  bool // refuse tokens whose iss claim is not the provider's Issuer
	AnyAudience   bool // also accept tokens whose audience matches no Server
	Endless       bool // accept tokens without an expiry time
	Expressions   bool // scopes use Perl regular expressions instead of wildcards
	// ScopesClaim lists the claims to search for scopes, in addition to the "scope" claim. Spaces separate the names, and dots select
	// nested claims.
	ScopesClaim string
	// UsernameClaims are tried in order for the user name, before "sub" and "client_id".
	UsernameClaims []string
}

// Provider configures how an identity provider's tokens are verified.
type Provider struct {
	Issuer string // base URL for metadata discovery
	// MetadataPath is the path of the discovery request, relative to Issuer. It defaults to the OpenID Connect path. MetadataParams holds
	// the request's query parameters.
	MetadataPath   string
	MetadataParams map[string]string
	KeysURL        string // JWKS URL; discovered if ""
	// Keys are static signing keys from ParseKey, by key ID.
	Keys       map[string]any
	DefaultKey string // key ID for tokens without a kid header
	// Algorithms lists the allowed signing algorithms. nil allows any algorithm that fits the key.
	Algorithms []string
	Client     *http.Client // default http.DefaultClient
}

// Metadata returns the provider's discovery URL, or "" if it has no Issuer.
func (p *Provider) Metadata() string {
	if p.Issuer == "" {
		return ""
	}
	at := strings.TrimSuffix(p.Issuer, "/") + "/" + strings.TrimPrefix(cmp.Or(p.MetadataPath, discoveryPath), "/")
	if len(p.MetadataParams) > 0 {
		q := make(url.Values)
		set(q, p.MetadataParams)
		at += "?" + q.Encode()
	}
	return at
}

// Validate reports missing settings.
func (c Config) Validate() error {
	if len(c.Servers) == 0 {
		return errNoID
	}
	for _, s := range c.Servers {
		p, known := c.Providers[s.Provider]
		switch {
		case s.ID == "":
			return errNoID
		case !known:
			return fmt.Errorf("OAuth 2: provider %q of resource server %q is not configured; add it under auth_oauth2.oauth_providers", s.Provider, s.ID)
		case p.Issuer == "" && p.KeysURL == "" && len(p.Keys) == 0:
			return fmt.Errorf("OAuth 2: resource server %q has no signing keys; set auth_oauth2.issuer, auth_oauth2.jwks_uri or auth_oauth2.signing_keys", s.ID)
		case s.VerifyIssuer && p.Issuer == "":
			return fmt.Errorf("OAuth 2: auth_oauth2.verify_issuer is set for %q, but its provider has no issuer; set auth_oauth2.issuer", s.ID)
		}
		for _, name := range p.Algorithms {
			if !slices.Contains(methods, name) {
				return fmt.Errorf("OAuth 2: unknown signing algorithm %q; choose from %v", name, methods)
			}
		}
	}
	return nil
}

var errNoID = errors.New("OAuth 2: the resource server ID is missing; set auth_oauth2.resource_server_id")

const (
	scopesMax    = 2048 // per token
	verifiedTime = 15 * time.Second
	verifiedMax  = 10_000 // cached tokens
	// clockSkew is the tolerance for a provider's clock running ahead. It applies to a token's "not before" (nbf) time.
	clockSkew = time.Minute
)

// methods lists the supported signing algorithms.
var methods = []string{"HS256", "HS384", "HS512", "RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512", "EdDSA"}

// Backend authenticates and authorizes clients from the contents of a JWT.
type Backend struct {
	servers  map[string]*server // by their IDs
	open     []*server          // servers with AnyAudience
	parser   *jwt.Parser
	logger   *slog.Logger
	verified auth.Memory[[sha256.Size]byte, *token] // recently verified tokens
}

type server struct {
	Server
	signer *signer
	syntax *syntax

	issuerWarned atomic.Pointer[time.Time] // when an issuer mismatch was last logged
}

// New returns a Backend. Signing keys are fetched on first use.
func New(cfg Config) (*Backend, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	signers := make(map[string]*signer)
	for name, p := range cfg.Providers {
		signers[name] = newSigner(p)
	}
	b := &Backend{
		servers: make(map[string]*server), logger: cmp.Or(cfg.Logger, slog.Default()),
		parser: jwt.NewParser(jwt.WithValidMethods(methods), jwt.WithLeeway(clockSkew)),
	}
	b.verified.Max = verifiedMax
	for _, s := range cfg.Servers {
		if s.ScopePrefix == "" && !s.NoScopePrefix {
			s.ScopePrefix = s.ID + "."
		}
		one := &server{Server: s, signer: signers[s.Provider], syntax: wildcards}
		if s.Expressions {
			one.syntax = expressions
		}
		b.servers[s.ID] = one
		if s.AnyAudience {
			b.open = append(b.open, one)
		}
	}
	return b, nil
}

// Run refreshes the signing keys until ctx ends, so that a withdrawn key stops working although no login with a cached key waits for the
// provider. Without Run, logins refresh old keys. A fetch in progress is left to its own timeout.
func (b *Backend) Run(ctx context.Context) error {
	var refreshing sync.WaitGroup
	started := make(map[*signer]bool) // resource servers can share a provider
	for _, s := range b.servers {
		if !started[s.signer] {
			started[s.signer] = true
			refreshing.Go(func() { s.signer.keys.keepFresh(ctx, b.logger) })
		}
	}
	refreshing.Wait()
	return nil
}

// Name returns RabbitMQ's name for the backend.
func (b *Backend) Name() string { return "rabbit_auth_backend_oauth2" }

// Authenticate treats the password as a token. It takes the user name from the token and ignores the user name that
// the client sent.
func (b *Backend) Authenticate(ctx context.Context, c auth.Credentials) (auth.Account, error) {
	t, err := b.token(ctx, c.Password)
	if err != nil {
		return auth.Account{}, fmt.Errorf("authentication using an OAuth 2/JWT token failed: %w", err)
	}
	return auth.Account{User: t.user, Rights: t}, nil
}

// Authorize calls Authenticate, because all permissions come from the token.
func (b *Backend) Authorize(ctx context.Context, c auth.Credentials) (auth.Account, error) {
	return b.Authenticate(ctx, c)
}

// serverFor returns the resource server named in a token's audience. If the audience names none, and exactly one server has AnyAudience
// set, serverFor returns that server, as RabbitMQ does.
func (b *Backend) serverFor(claims jwt.MapClaims) (s *server, err error) {
	for _, name := range words(claims["aud"]) {
		named := b.servers[name]
		if s != nil && named != nil && named != s {
			return nil, fmt.Errorf("%w: the token names two resource servers, %q and %q", jwt.ErrTokenInvalidAudience, s.ID, named.ID)
		}
		s = cmp.Or(named, s)
	}
	switch {
	case s != nil:
		return s, nil
	case len(b.open) == 1:
		return b.open[0], nil
	case len(b.open) > 1:
		return nil, fmt.Errorf("%w: the token names no resource server, and more than one has verify_aud disabled", jwt.ErrTokenInvalidAudience)
	}
	return nil, jwt.ErrTokenInvalidAudience
}

// token verifies a token and returns its permissions. Signature checks are expensive, so results are cached briefly. The cache helps
// reconnecting clients and the management UI, which present the same token repeatedly.
func (b *Backend) token(ctx context.Context, text string) (*token, error) {
	digest := sha256.Sum256([]byte(text))
	if t, ok := b.verified.Find(digest); ok && t.keys.fetchedAt().Equal(t.keysFetched) { // a cached result is valid only until the next key fetch, which may show that the token's key was revoked
		return t, nil
	}
	t, err := b.read(ctx, text)
	if err == nil {
		b.verified.Keep(digest, t, verifiedTime, t.expires)
	}
	return t, err
}

// read verifies a token and parses its permissions.
func (b *Backend) read(ctx context.Context, text string) (*token, error) {
	claims := jwt.MapClaims{}
	var s *server
	var keysFetched time.Time
	_, err := b.parser.ParseWithClaims(text, claims, func(t *jwt.Token) (key any, err error) {
		if s, err = b.serverFor(claims); err != nil { // the claims are not verified yet, so use them only to select the key
			return nil, err
		}
		keysFetched = s.signer.keys.fetchedAt()
		return s.signer.key(ctx, t)
	})
	if errors.Is(err, jwt.ErrTokenMalformed) {
		return nil, jwt.ErrTokenMalformed // drop the details: they quote parts of the text, which may be a password for another backend
	}
	if err != nil {
		return nil, err
	}
	t := &token{b: b, syntax: s.syntax, keys: s.signer.keys, keysFetched: keysFetched, user: s.username(claims)}
	end, err := claims.GetExpirationTime()
	switch {
	case err != nil:
		return nil, err
	case end != nil && !time.Now().Before(end.Time): // the parser accepts tokens that expired up to clockSkew ago, so reject those here
		return nil, fmt.Errorf("%w: %w", jwt.ErrTokenInvalidClaims, jwt.ErrTokenExpired)
	case end != nil:
		t.expires = end.Time
	case !s.Endless:
		return nil, fmt.Errorf("%w: exp", jwt.ErrTokenRequiredClaimMissing)
	}
	if err := b.checkIssuer(s, claims); err != nil {
		return nil, err
	}
	scopes := s.scopes(claims)
	for _, alias := range scopes {
		scopes = append(scopes, s.Aliases[alias]...)
		if len(scopes) > scopesMax {
			break
		}
	}
	scopes = append(scopes, s.details(claims)...)
	if len(scopes) > scopesMax {
		return nil, fmt.Errorf("the token has %d scopes; the maximum is %d", len(scopes), scopesMax)
	}
	for _, text := range scopes {
		if text, ours := strings.CutPrefix(text, s.ScopePrefix); ours {
			t.add(text, claims)
		}
	}
	return t, nil
}

// add parses a scope and adds the tag or permission that it grants to t. The caller has already removed Server.ScopePrefix.
func (t *token) add(text string, claims jwt.MapClaims) {
	if tag, is := strings.CutPrefix(text, "tag:"); is {
		t.tags = append(t.tags, tag)
		return
	}
	text = t.syntax.expand(text, func(name string) (string, bool) {
		if value, ok := claims[name].(string); ok || name != "username" {
			return value, ok
		}
		return t.user, true
	})
	if strings.Contains(text, vhostVariable) {
		t.open = append(t.open, text)
	} else if s, ok := t.syntax.scope(text); ok {
		t.scopes = append(t.scopes, s)
	}
}

func (s *server) username(claims jwt.MapClaims) string {
	for _, claim := range slices.Concat(s.UsernameClaims, []string{"sub", "client_id"}) {
		if name, ok := claims[claim].(string); ok && name != "" {
			return name
		}
	}
	return "unknown"
}

// requestingPartyClaim is the path of the scopes claim in a Keycloak Requesting Party Token (RPT).
const requestingPartyClaim = "authorization.permissions.scopes"

// scopes collects a token's scopes from all relevant claims.
func (s *server) scopes(claims jwt.MapClaims) []string {
	scopes := words(claims["scope"])
	for _, path := range append(strings.Fields(s.ScopesClaim), requestingPartyClaim) {
		scopes = append(scopes, s.scopesAt(map[string]any(claims), strings.Split(path, "."))...)
	}
	return scopes
}

// scopesAt follows path through nested claims and returns the scopes at its end. For a list along the way, it follows every item. An object
// at the end of the path is read as a map from resource server ID to unprefixed scopes.
func (s *server) scopesAt(claim any, path []string) (scopes []string) {
	switch claim := claim.(type) {
	case []any:
		if len(path) == 0 {
			return words(claim)
		}
		for _, item := range claim {
			if next, ok := item.(map[string]any); ok {
				scopes = append(scopes, s.scopesAt(next, path)...)
			}
		}
	case map[string]any:
		if len(path) > 0 {
			return s.scopesAt(claim[path[0]], path[1:])
		}
		for _, scope := range words(claim[s.ID]) {
			scopes = append(scopes, s.ID+"."+scope)
		}
	case string:
		if len(path) == 0 {
			return words(claim)
		}
	}
	return scopes
}

// words returns the strings in a claim. The claim may be a list or a space-separated string.
func words(claim any) (list []string) {
	switch claim := claim.(type) {
	case string:
		return strings.Fields(claim)
	case []any:
		for _, item := range claim {
			if text, ok := item.(string); ok {
				list = append(list, text)
			}
		}
	}
	return list
}

// token holds the permissions of a verified token.
type token struct {
	b           *Backend
	syntax      *syntax
	keys        *keys     // the key set that verified the token
	keysFetched time.Time // fetch time of the key set that verified the token
	user        string
	tags        []string
	scopes      []scope
	open        []string  // unparsed scopes that contain {vhost}, which is known only when a permission is checked
	expires     time.Time // zero: never
}

var _ auth.Expiring = (*token)(nil)

func (t *token) Tags() []string {
	if t.expired() != nil {
		return nil
	}
	return t.tags
}

func (t *token) expired() error {
	if now := time.Now(); !t.expires.IsZero() && !now.Before(t.expires) {
		return fmt.Errorf("the token expired at %v", t.expires)
	}
	return nil
}

func (t *token) MayEnter(vhost string) (bool, error) {
	return t.any(vhost, func(*scope) bool { return true })
}

func (t *token) May(a auth.Access, r auth.Resource) (bool, error) {
	return t.any(r.VHost, func(s *scope) bool { return s.access == a && s.name.match(r.PermissionName()) })
}

func (t *token) MayRoute(a auth.Access, exchange auth.Resource, routingKey string) (bool, error) {
	return t.any(exchange.VHost, func(s *scope) bool {
		return s.hasKey && s.access == a && s.name.match(exchange.Name) && s.key.match(routingKey)
	})
}

// any reports whether one of the token's scopes for vhost satisfies the predicate.
func (t *token) any(vhost string, grants func(*scope) bool) (bool, error) {
	if err := t.expired(); err != nil {
		return false, err
	}
	for i := range t.scopes {
		if s := &t.scopes[i]; s.vhost.match(vhost) && grants(s) {
			return true, nil
		}
	}
	for _, text := range t.open {
		s, ok := t.syntax.scope(strings.ReplaceAll(text, vhostVariable, t.syntax.literal(vhost)))
		if ok && s.vhost.match(vhost) && grants(&s) {
			return true, nil
		}
	}
	return false, nil
}

// Expires returns the token's expiry time, or zero if it has none.
func (t *token) Expires() time.Time { return t.expires }

// Renew verifies a replacement token, which must be for the same user.
func (t *token) Renew(ctx context.Context, secret string) (auth.Permissions, error) {
	next, err := t.b.token(ctx, secret)
	if err != nil {
		return nil, err
	}
	if next.user != t.user {
		return nil, errors.New("not allowed to change username on refreshed token")
	}
	return next, nil
}
