package config

import (
	"maps"
	"strings"
	"testing"
)

func TestEmptyScopePrefixDoesNotFallBackToDefault(t *testing.T) {
	const servers = "auth_oauth2.resource_server_id = a\nauth_oauth2.resource_servers.b.id = b\n"
	for lines, want := range map[string]map[string]bool{
		"":                              {"a": false, "b": false},
		"auth_oauth2.scope_prefix = ''": {"a": true, "b": true},
		"auth_oauth2.resource_servers.b.scope_prefix = ''":                               {"a": false, "b": true},
		"auth_oauth2.scope_prefix = p\nauth_oauth2.resource_servers.b.scope_prefix = ''": {"a": false, "b": true},
		"auth_oauth2.scope_prefix = ''\nauth_oauth2.resource_servers.b.scope_prefix = p": {"a": true, "b": false},
	} {
		s, err := with(servers + lines).load()
		got := make(map[string]bool)
		for _, server := range s.Node.Auth.OAuth2.Servers {
			got[server.ID] = server.NoScopePrefix && server.ScopePrefix == ""
		}
		if err != nil || !maps.Equal(got, want) {
			t.Errorf("%q: %v, %v; want %v", lines, got, err, want)
		}
	}
}

func TestEmptyConfigValuesAreNeverSilentlyIgnored(t *testing.T) {
	for _, key := range []string{"default_pass", "default_permissions.configure", "default_permissions.write", "default_permissions.read"} {
		if s, err := with(key + " = ''").load(); err != nil || !s.Node.First.KeepEmpty {
			t.Errorf("%s: %+v, %v", key, s.Node.First, err)
		}
	}
	for _, key := range []string{"default_pass", "default_user", "default_vhost", "product.name", "product.version", "cluster_name", "auth_ldap.user_dn_pattern"} {
		if s, err := with(key + " = ''").load(); err != nil || len(s.Warnings) != 1 || !strings.Contains(s.Warnings[0], key) {
			t.Errorf("%s: %q, %v", key, s.Warnings, err)
		}
	}
}
