package node

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/auth/ldap"
	"github.com/warrenmq/warren/broker/auth/oauth2"
	"github.com/warrenmq/warren/broker/auth/remote"
	"github.com/warrenmq/warren/broker/tlsfiles"
)

// Backend knows clients.
type Backend uint8

const (
	Internal Backend = iota // the cluster's users
	OAuth2                  // whoever has a token of an identity provider
	HTTP                    // whom a service knows that is asked over HTTP
	LDAP                    // whom a directory knows
	Cached                  // what Cache says, kept for a while
)

// Step is one place in the chain of backends: who says who a client is, and who says what it
// may do.
type Step struct{ Authenticates, Authorizes Backend }

// Cache is what the backend Cached keeps.
type Cache struct {
	Of       Step
	Time     time.Duration // 0: 15 s
	Refusals bool
}

// Service is how a node reaches one over HTTP.
type Service struct {
	TLS     tlsfiles.Client
	Connect time.Duration // until it is connected; 0: as long as an answer may take
}

// connectionsMax bounds the connections to a service: what is more waits for its turn.
const connectionsMax = 64

func (s *Service) client(logger *slog.Logger) (*http.Client, error) {
	secure, err := s.TLS.Config()
	if err != nil {
		return nil, err
	}
	return &http.Client{Transport: auth.WarnOfCleartext(&http.Transport{
		Proxy: http.ProxyFromEnvironment, TLSClientConfig: secure, ForceAttemptHTTP2: true,
		DialContext: (&net.Dialer{Timeout: s.Connect}).DialContext, TLSHandshakeTimeout: s.Connect,
		MaxConnsPerHost: connectionsMax, MaxIdleConnsPerHost: connectionsMax, IdleConnTimeout: time.Minute,
	}, logger.With("category", "user"))}, nil
}

// providerClient reaches an identity provider.
func (a *Auth) providerClient(name string, logger *slog.Logger) (*http.Client, error) {
	return (&Service{TLS: a.ProviderTLS[name]}).client(logger)
}

// Validate says what a backend lacks that is asked.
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

// backends makes each backend once, whatever the places where it is named.
type backends struct {
	auth   *Auth
	logger *slog.Logger
	made   map[Backend]auth.Backend
	caches map[Backend]auth.Backend // by what they keep
}

// steps makes the chains for clients of AMQP, and for those of the HTTP API.
func (a *Auth) steps(logger *slog.Logger) (clients, api []auth.Step, err error) {
	b := &backends{a, logger, map[Backend]auth.Backend{Internal: nil}, make(map[Backend]auth.Backend)}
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

// get is a backend; cached is what it keeps if it is a cache. The cluster's users are nil, and never cached: to ask
// them costs less, and a change of them counts at once.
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
			if p.Client, err = b.auth.providerClient(name, b.logger); err != nil {
				return nil, err
			}
			cfg.Providers[name] = p
		}
		made, err = oauth2.New(cfg)
	case HTTP:
		cfg := b.auth.HTTP
		cfg.Logger = b.logger.With("category", "user")
		if cfg.Client, err = b.auth.HTTPService.client(b.logger); err == nil {
			made, err = remote.New(cfg)
		}
	case LDAP:
		cfg := b.auth.LDAP
		cfg.Logger = b.logger.With("category", "user")
		if cfg.TLS, err = b.auth.LDAPTLS.Config(); err == nil {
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
