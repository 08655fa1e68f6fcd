package config

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/tlsfiles"
)

func TestTLSVariables(t *testing.T) {
	const (
		files   = "RABBITMQ_SSL_CERTFILE=/cert RABBITMQ_SSL_KEYFILE=/key RABBITMQ_SSL_CACERTFILE=/ca RABBITMQ_SSL_DEPTH=2 "
		peer    = "RABBITMQ_SSL_VERIFY=verify_peer "
		require = "RABBITMQ_SSL_FAIL_IF_NO_PEER_CERT="
	)
	for _, c := range []struct {
		variables, conf, listen string
		certs                   tlsfiles.ClientCerts
	}{
		{"RABBITMQ_SSL_VERIFY=verify_none", "", ":5671", tlsfiles.NoClientCerts},
		{peer + require + "false", "listeners.ssl.1 = 5000", ":5000", tlsfiles.VerifyClientCerts},
		{peer + require + "true", "ssl_options.certfile = /other", ":5671", tlsfiles.RequireClientCerts},
		{peer, "ssl_options.fail_if_no_peer_cert = true", ":5671", tlsfiles.RequireClientCerts},
		{require + "yes", "ssl_options.verify = verify_peer", ":5671", tlsfiles.RequireClientCerts},
	} {
		s, _, err := host{variables: files + c.variables, conf: c.conf}.load(t)
		n := s.Node
		if err != nil || len(s.Warnings) > 0 || n.TLSListen != c.listen || n.TLS.ClientCerts != c.certs || n.TLS.Cert+n.TLS.Key+n.TLS.CA != "/cert/key/ca" {
			t.Errorf("%s with %q: listener %q, %+v, %q, %v", c.variables, c.conf, n.TLSListen, n.TLS, s.Warnings, err)
		}
	}
	for _, variable := range []string{require + "maybe", "RABBITMQ_SSL_VERIFY=all", "RABBITMQ_SSL_DEPTH=deep"} {
		name, _, _ := strings.Cut(variable, "=")
		if _, _, err := (host{variables: files + variable}).load(t); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: %v", variable, err)
		}
	}
}

func TestTLSVariablesDoNotWeakenVerificationSilently(t *testing.T) {
	const (
		files    = "RABBITMQ_SSL_CERTFILE=/cert RABBITMQ_SSL_KEYFILE=/key "
		ca       = "RABBITMQ_SSL_CACERTFILE=/ca "
		mutual   = "ssl_options.cacertfile = /ca\nssl_options.verify = verify_peer\nssl_options.fail_if_no_peer_cert = true"
		optional = "accept clients without a certificate"
	)
	for _, c := range []struct {
		variables, conf, warning string
		certs                    tlsfiles.ClientCerts
	}{
		{"RABBITMQ_SSL_VERIFY=verify_none", mutual, "RABBITMQ_SSL_VERIFY is ignored", tlsfiles.RequireClientCerts},
		{"RABBITMQ_SSL_FAIL_IF_NO_PEER_CERT=no", mutual, "RABBITMQ_SSL_FAIL_IF_NO_PEER_CERT is ignored", tlsfiles.RequireClientCerts},
		{ca + "RABBITMQ_SSL_FAIL_IF_NO_PEER_CERT=no", "ssl_options.verify = verify_peer", "RABBITMQ_SSL_FAIL_IF_NO_PEER_CERT is ignored", tlsfiles.RequireClientCerts},
		{ca, "", optional, tlsfiles.NoClientCerts},
		{ca + "RABBITMQ_SSL_VERIFY=verify_peer", "", "", tlsfiles.RequireClientCerts},
		{"RABBITMQ_SSL_FAIL_IF_NO_PEER_CERT=true", "ssl_options.cacertfile = /ca", "although verify is not verify_peer", tlsfiles.RequireClientCerts},
		{ca + "WARREN_TLS_VERIFY=peer", "", "", tlsfiles.VerifyClientCerts},
		{"", "", "", tlsfiles.NoClientCerts},
	} {
		s, _, err := host{variables: files + c.variables, conf: c.conf}.load(t)
		if err != nil || s.Node.TLS.ClientCerts != c.certs || !mentions(strings.Join(s.Warnings, "\n"), c.warning) {
			t.Errorf("%s with %q: got %v, %q, %v; want %v and the warning %q", c.variables, c.conf, s.Node.TLS.ClientCerts, s.Warnings, err, c.certs, c.warning)
		}
	}
}
