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
		{"", "", ":5671", tlsfiles.NoClientCerts},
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
