package config

import (
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/cmd/node"
)

// checkSecurity refuses settings with which Warren would admit clients that RabbitMQ keeps out.
func (s *Settings) checkSecurity() error {
	for prefix, c := range map[string]tlsfiles.Client{"amqp_client": s.Node.LinkTLS.AMQP091, "amqp10_client": s.Node.LinkTLS.AMQP10} {
		if c.Unverified {
			s.warn("%s.ssl_options.verify = verify_none lets links accept any server's certificate, unless their URI sets verify", prefix)
		}
	}
	s.warnOfMissingRoots()
	s.checkTrustStore()
	return errors.Join(s.refusals.check(s), s.checkProviderURLs())
}

// warnOfMissingRoots warns about each CA file that cannot verify any peer. This is not an error, because RabbitMQ also starts, and a
// listener can still serve clients without a certificate.
func (s *Settings) warnOfMissingRoots() {
	files := s.peerVerification()
	for _, prefix := range slices.Sorted(maps.Keys(files)) {
		if c := files[prefix]; c.CA != "" && !c.Unverified && !c.PartialChain {
			// An unreadable file is reported by the component that loads it.
			if authorities, err := tlsfiles.ReadAuthorities(c.CA); err == nil && !authorities.HasRoot() {
				s.warn("%scacertfile has no self-signed root CA, so every peer's certificate is refused; "+
					"add the root CA to the file, or set %sallow_partial_chain = true", prefix, prefix)
			}
		}
	}
}

// usesTLS reports whether a listener uses ssl_options.
func (s *Settings) usesTLS() bool {
	p := &s.Node.Protocols
	return s.Node.TLSListen+p.STOMP.TLSListen+p.MQTT.TLSListen+p.Stream.TLSListen != ""
}

// checkTrustStore covers RabbitMQ's trust store plugin, which makes the listeners require client certificates whatever ssl_options says.
// Its keys count too, because RabbitMQ's list of plugins is often part of an image that Warren replaces.
func (s *Settings) checkTrustStore() {
	const (
		plugin  = "rabbitmq_trust_store"
		problem = "is not available, and without it the TLS listeners would accept clients without a certificate"
		remedy  = "put the trusted certificates in ssl_options.cacertfile and set ssl_options.verify = verify_peer"
	)
	switch {
	case !s.usesTLS() || s.Node.TLS.ClientCerts == tlsfiles.RequireClientCerts:
	case slices.Contains(s.pluginNames, plugin):
		s.refusals.add(refusal{s.row("enabled-plugins").source, plugin, problem, remedy})
	case s.trustStore.Name != "":
		s.refusals.add(refusal{s.trustStore.Place(), s.trustStore.Name, problem, remedy})
	}
}

// checkProviderURLs refuses to fetch token signing keys without TLS. RabbitMQ makes no exception for loopback.
func (s *Settings) checkProviderURLs() (errs error) {
	a := &s.Node.Auth
	inUse := slices.ContainsFunc(slices.Concat(a.Backends, a.APIBackends, []node.Step{a.Cache.Of}), func(step node.Step) bool {
		return step.Authenticates == node.OAuth2 || step.Authorizes == node.OAuth2
	})
	if !inUse || s.plainHTTPProviders {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(a.OAuth2.Providers)) {
		p := a.OAuth2.Providers[name]
		for _, setting := range [][2]string{{"issuer", p.Issuer}, {"jwks_uri", p.KeysURL}} {
			if u, err := url.Parse(setting[1]); err == nil && u.Scheme == "http" {
				errs = errors.Join(errs, fmt.Errorf("%s%s must be an https URL; to accept the risk of plain HTTP, set auth_oauth2.allow_plain_http = true",
					providerPrefix(name), setting[0]))
			}
		}
	}
	return errs
}

// warnOfCleartext warns about every remote authentication service configured without TLS.
func (s *Settings) warnOfCleartext() {
	a := &s.Node.Auth
	const keys, logins = "replace the signing keys and log in as any user", "read passwords and log in as any user"
	for _, name := range slices.Sorted(maps.Keys(a.OAuth2.Providers)) {
		prefix := providerPrefix(name)
		s.warnOfPlainHTTP(prefix+"issuer", a.OAuth2.Providers[name].Issuer, keys)
		s.warnOfPlainHTTP(prefix+"jwks_uri", a.OAuth2.Providers[name].KeysURL, keys)
	}
	s.warnOfPlainHTTP("management.oauth_provider_url", s.login.Provider, logins)
	s.warnOfPlainHTTP("management.oauth_metadata_url", s.login.MetadataURL, logins)
	for _, line := range s.logins {
		if key := last(line.Key); key == "oauth_provider_url" || key == "oauth_metadata_url" {
			s.warnOfPlainHTTP(line.Key, line.Value, logins)
		}
	}
	s.warnOfPlainHTTP("auth_http.user_path", a.HTTP.User, logins)
	s.warnOfPlainHTTP("auth_http.vhost_path", a.HTTP.VHost, "grant access to any virtual host")
	s.warnOfPlainHTTP("auth_http.resource_path", a.HTTP.Resource, "grant access to any queue or exchange")
	s.warnOfPlainHTTP("auth_http.topic_path", a.HTTP.Topic, "grant access to any topic")
	for _, server := range a.LDAP.Servers {
		if !a.LDAP.OverTLS && !a.LDAP.StartTLS && !auth.IsLoopbackHost(server) {
			s.warn("INSECURE: auth_ldap.servers uses LDAP without TLS to %s, so an attacker on the network can %s; "+
				"set auth_ldap.use_ssl or auth_ldap.use_starttls to true",
				s.unlessEncrypted(server), logins)
		}
	}
}

// providerPrefix returns the key prefix of an identity provider's settings.
func providerPrefix(name string) string {
	if name == "" {
		return "auth_oauth2."
	}
	return tokenProviders + name + "."
}

// warnOfPlainHTTP warns about a URL without TLS. It prints only the host, because the URL can contain a password.
func (s *Settings) warnOfPlainHTTP(key, address, risk string) {
	if u, err := url.Parse(address); err == nil && auth.IsCleartext(u) {
		s.warn("INSECURE: %s uses plain HTTP to http://%s, so an attacker on the network can %s; use https", key, s.unlessEncrypted(u.Host), risk)
	}
}

// unlessEncrypted masks text if it is part of a decrypted configuration value. Otherwise it returns text unchanged.
func (s *Settings) unlessEncrypted(text string) string {
	if slices.ContainsFunc(s.table, func(row *Setting) bool { return row.encrypted && strings.Contains(row.Value.String(), text) }) {
		return masked
	}
	return text
}
