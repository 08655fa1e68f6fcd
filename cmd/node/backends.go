package node

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/auth/ldap"
	"github.com/warrenmq/warren/broker/auth/oauth2"
	"github.com/warrenmq/warren/broker/auth/remote"
	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/internal/hostaddr"
)

// Backend is a kind of authentication and authorization backend.
type Backend uint8

const (
	Internal Backend = iota // the cluster's users
	OAuth2                  // tokens from an identity provider
	HTTP                    // an HTTP service
	LDAP                    // an LDAP directory
	Cached                  // a cache in front of the backends in Auth.Cache
)

// Step is one entry in the chain of backends. It names a backend for authentication and a backend for authorization.
type Step struct{ Authenticates, Authorizes Backend }

// Cache configures the Cached backend.
type Cache struct {
	Of       Step
	Time     time.Duration // default: 15 s
	Refusals bool
}

// Service configures the connections to an HTTP service.
type Service struct {
	TLS     tlsfiles.Client
	Connect time.Duration // connect timeout; if 0, only the request timeout applies
}

// connectionsMax limits the connections to a service. Further requests wait.
const connectionsMax = 64

func (s *Service) client(use string, o outgoing) (*http.Client, error) {
	secure, err := o.open(use, s.TLS)
	if err != nil {
		return nil, err
	}
	return &http.Client{Transport: auth.WarnOfCleartext(secure.Transport(&http.Transport{
		Proxy: http.ProxyFromEnvironment, ForceAttemptHTTP2: true,
		DialContext: (&hostaddr.Dialer{Timeout: s.Connect}).DialContext, TLSHandshakeTimeout: s.Connect,
		MaxConnsPerHost: connectionsMax, MaxIdleConnsPerHost: connectionsMax, IdleConnTimeout: time.Minute,
	}), o.logger.With("category", "user"))}, nil
}

// providerClient returns an HTTP client for an identity provider.
func (a *Auth) providerClient(name string, o outgoing) (*http.Client, error) {
	return (&Service{TLS: a.ProviderTLS[name]}).client("auth_oauth2", o)
}

// Validate checks the password rules and the settings of the backends in use.
func (a *Auth) Validate() error {
	asked := make(map[Backend]bool)
	for _, step := range slices.Concat(a.Backends, a.APIBackends) {
		asked[step.Authenticates], asked[step.Authorizes] = true, true
	}
	if asked[Cached] {
		asked[a.Cache.Of.Authenticates], asked[a.Cache.Of.Authorizes] = true, true
	}
	if asked[OAuth2] {
		if err := a.OAuth2.Validate(); err != nil {
			return err
		}
	}
	if asked[HTTP] {
		if err := a.HTTP.Validate(); err != nil {
			return err
		}
	}
	if asked[LDAP] {
		if err := a.LDAP.Validate(); err != nil {
			return err
		}
	}
	return a.Passwords.Validate()
}

// backends holds the auth backends created so far, so that all entries in the backend chains share one instance of each backend.
type backends struct {
	outgoing
	auth   *Auth
	made   map[Backend]auth.Backend
	caches map[Backend]auth.Backend // caching wrappers, keyed by the underlying backend
}

// steps creates the backend chains for messaging clients and for the HTTP API.
func (a *Auth) steps(o outgoing) (clients, api []auth.Step, err error) {
	b := &backends{o, a, map[Backend]auth.Backend{Internal: nil}, make(map[Backend]auth.Backend)}
	if clients, err = b.chain(a.Backends); err != nil || a.APIBackends == nil {
		return clients, clients, err
	}
	api, err = b.chain(a.APIBackends)
	return clients, api, err
}

func (b *backends) chain(of []Step) (steps []auth.Step, err error) {
	for _, step := range of {
		who, err := b.get(step.Authenticates, b.auth.Cache.Of.Authenticates)
		if err != nil {
			return nil, err
		}
		what, err := b.get(step.Authorizes, b.auth.Cache.Of.Authorizes)
		if err != nil {
			return nil, err
		}
		made := auth.Step{Authenticates: who}
		if what != who {
			made.Authorizes = []auth.Backend{what}
		}
		steps = append(steps, made)
	}
	return steps, nil
}

// get returns the backend of the given kind, or nil for the internal backend. For the kind Cached, it returns a cache in front of the
// backend named by cached. The internal backend gets no cache, because a direct lookup is cheaper and user changes must apply at once.
func (b *backends) get(which, cached Backend) (auth.Backend, error) {
	if which == Cached && cached == Internal {
		which = Internal
	}
	if which != Cached {
		return b.one(which)
	}
	if cache, made := b.caches[cached]; made {
		return cache, nil
	}
	if cached == Cached {
		return nil, errors.New("auth_cache.cached_backend cannot be cache; use internal, oauth2, http or ldap")
	}
	of, err := b.one(cached)
	if err != nil {
		return nil, err
	}
	b.caches[cached] = &auth.Cache{Of: of, Time: b.auth.Cache.Time, Refusals: b.auth.Cache.Refusals}
	return b.caches[cached], nil
}

func (b *backends) one(which Backend) (made auth.Backend, err error) {
	if made, is := b.made[which]; is {
		return made, nil
	}
	switch which {
	case OAuth2:
		cfg := b.auth.OAuth2
		cfg.Logger = b.logger.With("category", "user")
		cfg.Providers = maps.Clone(cfg.Providers)
		for name, p := range cfg.Providers {
			if p.Client, err = b.auth.providerClient(name, b.outgoing); err != nil {
				return nil, err
			}
			cfg.Providers[name] = p
		}
		made, err = oauth2.New(cfg)
	case HTTP:
		cfg := b.auth.HTTP
		cfg.Logger = b.logger.With("category", "user")
		if cfg.Client, err = b.auth.HTTPService.client("auth_http", b.outgoing); err == nil {
			made, err = remote.New(cfg)
		}
	case LDAP:
		cfg := b.auth.LDAP
		cfg.Logger = b.logger.With("category", "user")
		var secure *tlsfiles.Outgoing
		if secure, err = b.auth.LDAPTLS.Open(b.logger); err == nil {
			if cfg.OverTLS || cfg.StartTLS {
				b.inventory.Add("auth_ldap", secure)
				cfg.TLSFor = secure.ForHost
			}
			made, err = ldap.New(cfg)
		}
	default:
		err = fmt.Errorf("unknown authentication backend %d", which)
	}
	if err != nil {
		return nil, err
	}
	b.made[which] = made
	return made, nil
}

// tokenBackend returns the OAuth 2 backend that the chains share, or nil if none uses it.
func tokenBackend(chains ...[]auth.Step) *oauth2.Backend {
	for _, step := range slices.Concat(chains...) {
		for _, b := range append([]auth.Backend{step.Authenticates}, step.Authorizes...) {
			if cache, ok := b.(*auth.Cache); ok {
				b = cache.Of
			}
			if tokens, ok := b.(*oauth2.Backend); ok {
				return tokens
			}
		}
	}
	return nil
}
