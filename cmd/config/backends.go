package config

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/cmd/conf"
	"github.com/warrenmq/warren/cmd/node"
)

// backends returns the settings of the authentication backends.
func (s *Settings) backends() []Setting {
	a := &s.Node.Auth
	return []Setting{
		{Keys: "auth_backends.$ auth_backends.$.authn auth_backends.$.authz", Flag: "auth-backends",
			Default: "internal", Read: chain, Value: parsed(&a.Backends, "list", steps),
			Meaning: "Authentication and authorization backends, tried in order: internal (Warren's user database), " +
				"oauth2 (the password is a token), http, ldap or cache (see auth_cache.cached_backend). " +
				"A pair such as http:internal authenticates with the first backend and authorizes with the second."},
		{Keys: "http_dispatch.auth_backends.$ http_dispatch.auth_backends.$.authn http_dispatch.auth_backends.$.authz",
			Flag: "management-backends", Read: chain, Value: parsed(&a.APIBackends, "list", steps),
			Meaning: "Authentication and authorization backends for the HTTP API and the management UI (default: the value of auth_backends)."},
		{Keys: "auth_cache.cached_backend auth_cache.cached_backend.authn auth_cache.cached_backend.authz", Flag: "auth-cache-backend",
			OldFlag: "auth-cache-of", Default: "internal", Read: either, Value: parsed(&a.Cache.Of, "backend", step),
			Meaning: "Backend whose results the cache backend stores. The internal backend is never cached, because a direct lookup is faster."},
		{Keys: "auth_cache.cache_ttl", Flag: "auth-cache-ttl", OldFlag: "auth-cache-time", Default: "15s", Value: positiveDuration(&a.Cache.Time, time.Millisecond),
			Meaning: "How long the cache backend keeps a result. A number without a unit is in milliseconds."},
		{Keys: "auth_cache.cache_refusals", Flag: "auth-cache-refusals", Default: "false", Value: boolean(&a.Cache.Refusals),
			Meaning: "Make the cache backend store refusals as well as successful results."},
	}
}

// httpBackend returns the settings of the http backend.
func (s *Settings) httpBackend() []Setting {
	h, reach := &s.Node.Auth.HTTP, &s.Node.Auth.HTTPService
	const there = "http://localhost:8000/auth/"
	return []Setting{
		{Keys: "auth_http.user_path", Flag: "auth-http-user-path", Default: there + "user",
			Value: text(&h.User), Meaning: "URL that the HTTP backend calls to authenticate a user."},
		{Keys: "auth_http.vhost_path", Flag: "auth-http-vhost-path", Default: there + "vhost", Value: text(&h.VHost),
			Meaning: "URL that the HTTP backend calls to authorize access to a virtual host."},
		{Keys: "auth_http.resource_path", Flag: "auth-http-resource-path", Default: there + "resource", Value: text(&h.Resource),
			Meaning: "URL that the HTTP backend calls to authorize access to an exchange or queue. " +
				"A connection caches granted access for 30 seconds (RabbitMQ caches it until the channel is idle or closed). " +
				"For a shorter time, set auth_backends.1 = cache and lower auth_cache.cache_ttl."},
		{Keys: "auth_http.topic_path", Flag: "auth-http-topic-path", Default: there + "topic", Value: text(&h.Topic),
			Meaning: "URL that the HTTP backend calls to authorize a routing key on a topic exchange."},
		{Keys: "auth_http.http_method", Flag: "auth-http-method", Default: "get", Value: oneOf(&h.Post, choice[bool]{"get", false}, choice[bool]{"post", true}),
			Meaning: "HTTP method for requests to the authentication service. With post, passwords stay out of URLs, which the service may log."},
		{Keys: "auth_http.request_timeout", Flag: "auth-http-timeout", Default: "15s", Value: duration(&h.Timeout, time.Millisecond),
			Meaning: "Time limit for a request to the authentication service. " +
				"The client is refused if the request times out. A number without a unit is in milliseconds."},
		{Keys: "auth_http.connection_timeout", Flag: "auth-http-connection-timeout", Default: "15s", Value: duration(&reach.Connect, time.Millisecond),
			Meaning: "Time limit for connecting to the authentication service. It counts toward the request timeout. A number without a unit is in milliseconds."},
		{Keys: "auth_http.authorization_failure_disclosure", Flag: "auth-http-disclose", Default: "false", Value: boolean(&h.Disclose),
			Meaning: "Tell clients the reason that the authentication service gives for a refusal."},
		{Keys: "auth_http.ssl_options.cacertfile", Flag: "auth-http-ca", Value: text(&reach.TLS.CA),
			Meaning: "PEM file with the CA certificates that verify the authentication service (default: the system's CA certificates)."},
		{Keys: "auth_http.ssl_options.verify", Flag: "auth-http-verify", Default: "verify_peer", Value: unverified(&reach.TLS.Unverified),
			Meaning: "Whether to verify the certificate of the authentication service: verify_peer or verify_none."},
		{Keys: "auth_http.ssl_options.certfile", Flag: "auth-http-cert", Value: text(&reach.TLS.Cert),
			Meaning: "PEM file with the client certificate presented to the authentication service."},
		{Keys: "auth_http.ssl_options.keyfile", Flag: "auth-http-key", Value: text(&reach.TLS.Key),
			Meaning: "PEM file with the private key of the client certificate for the authentication service."},
		{Keys: "auth_http.ssl_options.password", Flag: "auth-http-key-password", Secret: true, Value: text(&reach.TLS.Password),
			Meaning: "Password of the private key in auth_http.ssl_options.keyfile, if the key is encrypted."},
	}
}

func unverified(to *bool) *value[bool] {
	return oneOf(to, choice[bool]{"verify_peer", false}, choice[bool]{"verify_none", true})
}

// backendNames maps RabbitMQ's short names of authentication backends to Warren's backends. RabbitMQ's module names are also accepted.
var backendNames = map[string]node.Backend{"internal": node.Internal, "oauth2": node.OAuth2,
	"oauth": node.OAuth2, "http": node.HTTP, "ldap": node.LDAP, "cache": node.Cached}

func backend(name string) (node.Backend, error) {
	b, ok := backendNames[strings.TrimPrefix(name, "rabbit_auth_backend_")]
	if !ok {
		return 0, fmt.Errorf("unknown authentication backend %q; use one of: internal, oauth2, http, ldap, cache", name)
	}
	return b, nil
}

// step parses one element of the backend chain: either a single backend, or separate backends for authentication and authorization.
func step(s string) (node.Step, error) {
	authn, authz, two := strings.Cut(s, ":")
	if !two {
		authz = authn
	}
	who, err := backend(authn)
	if err != nil {
		return node.Step{}, err
	}
	what, err := backend(authz)
	return node.Step{Authenticates: who, Authorizes: what}, err
}

func steps(s string) (list []node.Step, err error) {
	for _, item := range split(s) {
		one, err := step(item)
		if err != nil {
			return nil, err
		}
		list = append(list, one)
	}
	return list, nil
}

// either combines the keys that name an authentication (authn) and an authorization (authz) backend. If only one key is set, its backend
// serves both roles, as in RabbitMQ.
func either(found []conf.Setting) string {
	if i := slices.IndexFunc(found, func(s conf.Setting) bool { return last(s.Key) != "authn" && last(s.Key) != "authz" }); i >= 0 {
		return found[i].Value
	}
	authn, authz := valueOf(found, "authn"), valueOf(found, "authz")
	if authn == "" || authz == "" {
		return authn + authz
	}
	return authn + ":" + authz
}

// chain combines the numbered auth_backends keys into one list.
func chain(found []conf.Setting) string {
	var numbers []string
	places := make(map[string][]conf.Setting)
	for _, s := range found {
		words := conf.Words(s.Key)
		number := words[slices.Index(words, "auth_backends")+1]
		if places[number] == nil {
			numbers = append(numbers, number)
		}
		places[number] = append(places[number], s)
	}
	slices.SortFunc(numbers, inOrder)
	for i, number := range numbers {
		numbers[i] = either(places[number])
	}
	return strings.Join(numbers, ",")
}
