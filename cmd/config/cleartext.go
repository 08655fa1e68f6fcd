package config

import (
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/auth"
)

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
