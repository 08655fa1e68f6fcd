package oauth2

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// SignInConfig configures browser login to the management UI through an identity provider.
type SignInConfig struct {
	Server, Label          string // resource server ID and display name; Label defaults to Server
	ClientID, ClientSecret string // the UI's client credentials; many providers need no secret
	Scopes                 string // space-separated scopes to request
	Provider               string // issuer URL for metadata discovery
	MetadataURL            string // overrides the discovery URL derived from Provider

	// Additional parameters for the authorization and token requests.
	AuthorizationParams, TokenParams map[string]string
	Client                           *http.Client // default http.DefaultClient
}

// SignIn implements the authorization code flow (RFC 6749, section 4.1) with PKCE (RFC 7636). The user logs in at the identity provider,
// and the provider redirects the browser back with a code. SignIn exchanges the code for a token.
type SignIn struct {
	SignInConfig

	discovery document[metadata]
}

// NewSignIn returns a SignIn. The provider's metadata is fetched on first use.
func NewSignIn(cfg SignInConfig) *SignIn {
	cfg.Client = cmp.Or(cfg.Client, http.DefaultClient)
	if cfg.MetadataURL == "" {
		cfg.MetadataURL = (&Provider{Issuer: cfg.Provider}).Metadata()
	}
	return &SignIn{SignInConfig: cfg}
}

// metadata is a provider's OpenID Connect Discovery document.
type metadata struct {
	Authorization string `json:"authorization_endpoint"`
	Token         string `json:"token_endpoint"`
	Keys          string `json:"jwks_uri"`
}

// provider returns the provider's metadata. It waits only if none is cached. Metadata older than keysAge is refreshed in the background.
func (s *SignIn) provider(ctx context.Context) (metadata, error) {
	last := s.discovery.cached()
	if last.value == (metadata{}) {
		done, _ := s.discovery.refresh(ctx, s.discover, nil)
		return s.discovery.await(ctx, done)
	}
	if time.Since(last.at) >= keysAge || last.err != nil {
		s.discovery.refresh(ctx, s.discover, nil)
	}
	return last.value, nil
}

func (s *SignIn) discover(ctx context.Context) (metadata, error) {
	var known metadata
	if err := getJSON(ctx, s.Client, s.MetadataURL, &known); err != nil {
		return metadata{}, fmt.Errorf("query the identity provider: %w", err)
	}
	if known.Authorization == "" || known.Token == "" {
		return metadata{}, errors.New("the identity provider's discovery document has no login endpoint")
	}
	return known, nil
}

// Address returns the provider's login URL. After login, the browser is sent to the redirect URL with state and an
// authorization code. Redeeming the code requires the PKCE verifier that matches challenge.
func (s *SignIn) Address(ctx context.Context, redirect, state, challenge string) (string, error) {
	p, err := s.provider(ctx)
	if err != nil {
		return "", err
	}
	u, err := url.Parse(p.Authorization)
	if err != nil {
		return "", fmt.Errorf("query the identity provider: %w", err)
	}
	q := u.Query()
	set(q, s.AuthorizationParams)
	set(q, map[string]string{
		"response_type": "code", "client_id": s.ClientID, "scope": s.Scopes, "redirect_uri": redirect, "state": state,
		"code_challenge": challenge, "code_challenge_method": "S256",
	})
	u.RawQuery = q.Encode()
	return u.String(), nil
}

func set(q url.Values, params map[string]string) {
	for name, value := range params {
		q.Set(name, value)
	}
}

// Token exchanges an authorization code for a token. The returned lifetime is 0 if the provider omits it.
func (s *SignIn) Token(ctx context.Context, code, verifier, redirect string) (token string, lasts time.Duration, err error) {
	p, err := s.provider(ctx)
	if err != nil {
		return "", 0, err
	}
	form := make(url.Values)
	set(form, s.TokenParams)
	set(form, map[string]string{
		"grant_type": "authorization_code", "code": code, "redirect_uri": redirect, "client_id": s.ClientID, "code_verifier": verifier,
	})
	if s.ClientSecret != "" {
		form.Set("client_secret", s.ClientSecret)
	}
	ctx, cancel := context.WithTimeout(ctx, fetchTime)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, p.Token, strings.NewReader(form.Encode()))
	if err != nil {
		return "", 0, err
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	req.Header.Set("Accept", "application/json")
	resp, err := s.Client.Do(req)
	if err != nil {
		return "", 0, err
	}
	defer resp.Body.Close()
	var answer struct {
		Token   string `json:"access_token"`
		Lasts   int64  `json:"expires_in"` // seconds
		Problem string `json:"error"`
		Reason  string `json:"error_description"`
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, responseMax)).Decode(&answer); err != nil {
		return "", 0, fmt.Errorf("invalid response from the identity provider (%s): %w", resp.Status, err)
	}
	if answer.Token == "" {
		return "", 0, fmt.Errorf("the identity provider rejected the authorization code: %s %s %s", resp.Status, answer.Problem, answer.Reason)
	}
	return answer.Token, time.Duration(answer.Lasts) * time.Second, nil
}
