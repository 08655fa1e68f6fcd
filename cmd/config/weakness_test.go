package config

import (
	"strings"
	"testing"
)

func TestRemoteAuthBackendWithoutTLSCausesAWarning(t *testing.T) {
	for _, key := range []string{
		"auth_oauth2.issuer", "auth_oauth2.jwks_uri", "auth_oauth2.oauth_providers.a.issuer", "auth_oauth2.oauth_providers.a.jwks_uri",
		"management.oauth_provider_url", "management.oauth_metadata_url", "management.oauth_resource_servers.a.oauth_provider_url",
		"auth_http.user_path", "auth_http.vhost_path", "auth_http.resource_path", "auth_http.topic_path",
	} {
		for address, want := range map[string]int{"http://u:hunter2@idp.test/x": 1, "https://idp.test": 0, "http://localhost:8080": 0, "http://[::1]/": 0} {
			s, err := with(key + " = " + address).load()
			if err != nil || len(s.Warnings) != want || (want == 1 && (!strings.Contains(s.Warnings[0], key+" uses plain HTTP") || strings.Contains(s.Warnings[0], "hunter2"))) {
				t.Errorf("%s = %s: %q, %v", key, address, s.Warnings, err)
			}
		}
	}
	for lines, want := range map[string]int{
		"ldap.test": 1, "127.0.0.1": 0, "ldap.test\nauth_ldap.use_ssl = true": 0, "ldap.test\nauth_ldap.use_starttls = true": 0,
	} {
		if s, err := with("auth_ldap.servers.1 = " + lines).load(); err != nil || len(s.Warnings) != want {
			t.Errorf("%s: %q, %v", lines, s.Warnings, err)
		}
	}
}

func TestIssuerVerificationAppliesToAllResourceServers(t *testing.T) {
	s, err := with("auth_oauth2.verify_issuer = true", "auth_oauth2.resource_server_id = a", "auth_oauth2.resource_servers.b.id = b").load()
	if servers := s.Node.Auth.OAuth2.Servers; err != nil || len(servers) != 2 || !servers[0].VerifyIssuer || !servers[1].VerifyIssuer {
		t.Errorf("%+v, %v", servers, err)
	}
}
