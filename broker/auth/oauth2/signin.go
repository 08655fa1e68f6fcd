package oauth2

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"
)

// SignInConfig says where people log in with a browser, and as what the page is known there.
type SignInConfig struct {
	Server, Label          string // the ID of what their tokens are for, and how people call it; "": the same
	ClientID, ClientSecret string // as the provider knows the page; many want no secret
	Scopes                 string // that are asked for, with spaces between them
	Provider               string // address whose metadata say where people log in, unless
	MetadataURL            string // is where they are

	// What the provider wants to hear besides.
	AuthorizationParams, TokenParams map[string]string
	Client                           *http.Client // http.DefaultClient
}

// SignIn lets people get a token with a browser: they log in at the identity provider, which sends
// them back with a code, and that is good for a token (RFC 6749, 4.1, with the proof of RFC 7636).
type SignIn struct {
	SignInConfig

	mu    sync.Mutex
	known metadata
	since time.Time // when that was asked for
}

// NewSignIn returns a SignIn. The provider is asked when the first browser comes.
func NewSignIn(cfg SignInConfig) *SignIn {
	if cfg.Client == nil {
		cfg.Client = http.DefaultClient
	}
	if cfg.MetadataURL == "" {
		cfg.MetadataURL = (&Provider{Issuer: cfg.Provider}).Metadata()
	}
	return &SignIn{SignInConfig: cfg}
}

// metadata are what a provider says of itself (OpenID Connect Discovery).
type metadata struct {
	Authorization string `json:"authorization_endpoint"`
	Token         string `json:"token_endpoint"`
	Keys          string `json:"jwks_uri"`
}

// provider asks for the metadata, unless it did so a short while ago.
func (s *SignIn) provider(ctx context.Context) (metadata, error) {
	s.mu.Lock()
	known, since := s.known, s.since
	s.mu.Unlock()
	if time.Since(since) < keysAge {
		return known, nil
	}
	if err := getJSON(ctx, s.Client, s.MetadataURL, &known); err != nil {
		return metadata{}, fmt.Errorf("query the identity provider: %w", err)
	}
	if known.Authorization == "" || known.Token == "" {
		return metadata{}, errors.New("the identity provider's discovery document has no login endpoint")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.known, s.since = known, time.Now()
	return known, nil
}

// Address is where a browser goes to log in. It comes back to redirect with state and a code, for who
// knows what challenge was made of.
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

// Token is what a code is good for, and for how long: 0 where the provider does not say.
func (s *SignIn) Token(ctx context.Context, code, verifier, redirect string) (token string, lasts time.Duration, err error) {
	p, err := s.provider(ctx)
	if err != nil {
		return "", 0, err
	}
	params := maps.Clone(s.TokenParams)
	if params == nil {
		params = make(map[string]string)
	}
	maps.Copy(params, map[string]string{
		"grant_type": "authorization_code", "code": code, "redirect_uri": redirect, "client_id": s.ClientID, "code_verifier": verifier,
	})
	if s.ClientSecret != "" {
		params["client_secret"] = s.ClientSecret
	}
	form := make(url.Values)
	set(form, params)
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
	if err := json.NewDecoder(io.LimitReader(resp.Body, answerMax)).Decode(&answer); err != nil {
		return "", 0, fmt.Errorf("invalid response from the identity provider (%s): %w", resp.Status, err)
	}
	if answer.Token == "" {
		return "", 0, fmt.Errorf("the identity provider rejected the authorization code: %s %s %s", resp.Status, answer.Problem, answer.Reason)
	}
	return answer.Token, time.Duration(answer.Lasts) * time.Second, nil
}
