//go:build system

package config

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/broker/tlsfiles/tlstest"
)

// The tests in this file hold Warren's security defaults to those of RabbitMQ 4.2.5 on Erlang 27.

// handshake connects a client and a server in memory, and returns an error if either side refuses.
func handshake(server, client *tls.Config) error {
	here, there := net.Pipe()
	client = client.Clone()
	client.ServerName = cmp.Or(server.ServerName, "localhost") // a test server's ServerName is the host that its clients dial
	result := make(chan error)
	go func() {
		_, err := tls.Client(there, client).Read(make([]byte, 1))
		there.Close()
		result <- err
	}()
	_, err := tls.Server(&asyncWriter{Conn: here}, server).Write([]byte{0})
	go io.Copy(io.Discard, here) // the client may still be writing after the server has refused it
	return cmp.Or(<-result, err, here.Close())
}

// asyncWriter lets writes to a pipe return before the peer reads, so that both sides of a handshake can write at once.
type asyncWriter struct {
	net.Conn
	previous chan struct{}
}

func (w *asyncWriter) Write(b []byte) (int, error) {
	previous, done, data := w.previous, make(chan struct{}), string(b)
	w.previous = done
	go func() {
		defer close(done)
		if previous != nil {
			<-previous
		}
		w.Conn.Write([]byte(data)) // fails only if the peer has closed, which the peer reports
	}()
	return len(b), nil
}

// behind returns a certificate with a chain of n intermediate CAs.
func behind(t *testing.T, ca *tlstest.CA, n int) tls.Certificate {
	var chain [][]byte
	for i := range n {
		ca = ca.Sub(t, fmt.Sprint("intermediate ", i))
		chain = append([][]byte{ca.Cert.Raw}, chain...)
	}
	leaf := ca.Sign(t, "leaf")
	leaf.Certificate = append(leaf.Certificate, chain...)
	return leaf
}

// caFile writes certificates to a file, and returns the option that names it.
func caFile(t *testing.T, certs ...*x509.Certificate) string {
	var text []byte
	for _, c := range certs {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	path := filepath.Join(t.TempDir(), "ca")
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return "; cacertfile = " + path
}

// agreeingOn returns a copy of peer that refuses every cipher suite but the given ones.
func agreeingOn(peer *tls.Config, suites ...uint16) *tls.Config {
	peer = peer.Clone()
	peer.VerifyConnection = func(state tls.ConnectionState) error {
		if !slices.Contains(suites, state.CipherSuite) {
			return fmt.Errorf("negotiated %s", tls.CipherSuiteName(state.CipherSuite))
		}
		return nil
	}
	return peer
}

func TestTLSIsAsStrictAsInRabbitMQ(t *testing.T) {
	ca, dir := tlstest.NewCA(t), t.TempDir()
	pem := tlsfiles.Files{Cert: filepath.Join(dir, "cert"), Key: filepath.Join(dir, "key"), CA: filepath.Join(dir, "ca")}
	ca.Write(t, pem, "server", time.Now())
	load := func(t *testing.T, prefix, lines string) *Settings {
		s, err := with(prefix + "." + strings.ReplaceAll(lines, "; ", "\n"+prefix+".")).load()
		if err != nil {
			t.Fatal(err)
		}
		return s
	}

	// Each peer works as a client and as a server.
	peer := func(cert tls.Certificate) *tls.Config {
		return &tls.Config{RootCAs: ca.Roots(), Certificates: []tls.Certificate{cert}}
	}
	valid, tls12, tls11, cbc := peer(ca.Sign(t, "a")), peer(ca.Sign(t, "a")), peer(ca.Sign(t, "a")), peer(ca.Sign(t, "a"))
	tls12.MaxVersion = tls.VersionTLS12
	tls11.MinVersion, tls11.MaxVersion = tls.VersionTLS10, tls.VersionTLS11
	cbc.MaxVersion, cbc.CipherSuites = tls.VersionTLS12, []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA}
	var (
		anonymous      = &tls.Config{RootCAs: ca.Roots()}
		untrusted      = peer(tlstest.NewCA(t).Sign(t, "a"))
		deep, tooDeep  = peer(behind(t, ca, 10)), peer(behind(t, ca, 11))
		misnamed       = peer(ca.Sign(t, "a", func(c *x509.Certificate) { c.DNSNames = []string{"other"} }))
		forEncryption  = peer(ca.Sign(t, "a", func(c *x509.Certificate) { c.KeyUsage = x509.KeyUsageKeyEncipherment }))
		forAnything    = peer(ca.Sign(t, "a", func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageAny} }))
		forServers     = peer(ca.Sign(t, "a", func(c *x509.Certificate) { c.ExtKeyUsage = c.ExtKeyUsage[:1] }))
		withoutPurpose = peer(ca.Sign(t, "a", func(c *x509.Certificate) { c.KeyUsage, c.ExtKeyUsage = x509.KeyUsageKeyEncipherment, nil }))
	)
	sub := ca.Sub(t, "intermediate")
	var (
		belowSub     = peer(sub.Sign(t, "a")) // does not send the intermediate CA
		selfSigned   = peer(new(tlstest.CA).Sign(t, "a"))
		onlySub      = caFile(t, sub.Cert)
		rootAndSub   = caFile(t, ca.Cert, sub.Cert)
		otherAndSub  = caFile(t, tlstest.NewCA(t).Cert, sub.Cert)
		rootAndSelf  = caFile(t, ca.Cert, selfSigned.Certificates[0].Leaf)
		onlyLeaf     = caFile(t, valid.Certificates[0].Leaf)
		wildcard     = peer(ca.Sign(t, "a", func(c *x509.Certificate) { c.DNSNames = []string{"*.example.test"} }))
		alsoExact    = peer(ca.Sign(t, "a", func(c *x509.Certificate) { c.DNSNames = []string{"*.example.test", "A.example.test"} }))
		tls13        = peer(ca.Sign(t, "a"))
		serverUsedAs = func(usage x509.KeyUsage) *tls.Config {
			return peer(ca.Sign(t, "a", func(c *x509.Certificate) { c.KeyUsage, c.ExtKeyUsage = usage, c.ExtKeyUsage[:1] }))
		}
	)
	wildcard.ServerName, alsoExact.ServerName, tls13.MinVersion = "a.example.test", "a.example.test", tls.VersionTLS13
	const aes256, suite12 = "; ciphers.1 = TLS_AES_256_GCM_SHA384", "; ciphers.2 = ECDHE-ECDSA-AES256-GCM-SHA384"
	const listeners, outgoing, both = 1, 2, 3
	const verify = "; verify = verify_peer"
	cases := []struct {
		name     string
		on       int
		lines    string
		peer     *tls.Config
		accepted bool
	}{
		{"no client certificate by default", listeners, "", anonymous, true},
		{"verify_peer requires a certificate", listeners, verify, anonymous, false},
		{"verify_peer accepts a valid certificate", both, verify, valid, true},
		{"optional certificate", listeners, verify + "; fail_if_no_peer_cert = false", anonymous, true},
		{"optional certificate is verified", listeners, verify + "; fail_if_no_peer_cert = false", untrusted, false},
		{"misspelled fail_if_no_peer_cert", listeners, verify + "; fail_if_no_peer_cert = ture", anonymous, false},
		{"fail_if_no_peer_cert alone", listeners, "; fail_if_no_peer_cert = true", anonymous, false},
		{"fail_if_no_peer_cert with verify_none", listeners, "; verify = verify_none; fail_if_no_peer_cert = true", anonymous, false},
		{"verify_none", listeners, "; verify = verify_none; fail_if_no_peer_cert = false", anonymous, true},
		{"certificate for encryption only", both, verify, forEncryption, false},
		{"certificate for any purpose", both, verify, forAnything, false},
		{"certificate for servers only", listeners, verify, forServers, false},
		{"certificate without extended key usage", both, verify, withoutPurpose, true},
		{"key usage check turned off", both, verify + "; check_key_usage = false", forEncryption, true},
		{"untrusted server", outgoing, "", untrusted, false},
		{"wrong host name", outgoing, "", misnamed, false},
		{"10 intermediates", both, verify, deep, true},
		{"11 intermediates", both, verify, tooDeep, false},
		{"raised depth", both, verify + "; depth = 11", tooDeep, true},
		{"lowered depth", both, verify + "; depth = 9", deep, false},
		{"TLS 1.1", both, "", tls11, false},
		{"TLS 1.2", both, "", tls12, true},
		{"TLS 1.3 only", both, "; versions.1 = tlsv1.3", tls12, false},
		{"TLS 1.3 suites only", both, "; ciphers.1 = TLS_AES_256_GCM_SHA384", tls12, false},
		{"all TLS 1.3 suites", both, aes256 + "; ciphers.2 = TLS_AES_128_GCM_SHA256; ciphers.3 = TLS_CHACHA20_POLY1305_SHA256", tls13, true},
		{"one TLS 1.3 suite", listeners, aes256, agreeingOn(valid, tls.TLS_AES_256_GCM_SHA384), true},
		{"server selects an unlisted TLS 1.3 suite", outgoing, aes256, valid, false},
		{"one suite for each version", both, aes256 + suite12,
			agreeingOn(valid, tls.TLS_AES_256_GCM_SHA384, tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384), true},
		{"TLS 1.2 suites only", both, suite12, agreeingOn(valid, tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384), true},
		{"TLS 1.2 suites only, with a TLS 1.3 peer", both, suite12, tls13, false},
		{"TLS 1.2 suites do not restrict TLS 1.3 alone", both, suite12 + "; versions.1 = tlsv1.3", tls13, true},
		{"intermediate CA without its root", both, verify + onlySub, belowSub, false},
		{"intermediate CA with another root", both, verify + otherAndSub, belowSub, false},
		{"intermediate CA completes the chain", both, verify + rootAndSub, belowSub, true},
		{"depth counts the file's intermediate CA", both, verify + rootAndSub + "; depth = 0", belowSub, false},
		{"depth allows the file's intermediate CA", both, verify + rootAndSub + "; depth = 1", belowSub, true},
		{"self-signed peer in the file", both, verify + rootAndSelf, selfSigned, false},
		{"peer in the file without its root", both, verify + onlyLeaf, valid, false},
		{"partial chain allowed", both, verify + onlySub + "; allow_partial_chain = true", belowSub, true},
		{"self-signed peer allowed", both, verify + rootAndSelf + "; allow_partial_chain = true", selfSigned, true},
		{"wildcard", outgoing, "", wildcard, false},
		{"wildcard beside the exact name", outgoing, "", alsoExact, true},
		{"wildcard allowed", outgoing, "; hostname_verification = wildcard", wildcard, true},
		{"server key for signatures", outgoing, "", serverUsedAs(x509.KeyUsageDigitalSignature), true},
		{"server key for encryption", outgoing, "", serverUsedAs(x509.KeyUsageKeyEncipherment), true},
		{"server key for neither", outgoing, "", serverUsedAs(x509.KeyUsageContentCommitment), false},
		{"CBC suite", both, "", cbc, false},
		{"listed CBC suite", both, "; ciphers.1 = ECDHE-ECDSA-AES128-SHA", cbc, true},
	}
	for prefix, files := range map[string]func(*Settings) tlsfiles.Files{
		"ssl_options":                  func(s *Settings) tlsfiles.Files { return s.Node.TLS }, // also STOMP, MQTT and the stream protocol
		"management.ssl":               func(s *Settings) tlsfiles.Files { return s.Node.Management.TLS },
		"management.listener.ssl_opts": func(s *Settings) tlsfiles.Files { return s.Node.Management.TLS },
		"prometheus.ssl":               func(s *Settings) tlsfiles.Files { return s.Node.MetricsFiles },
		"web_stomp.ssl":                func(s *Settings) tlsfiles.Files { return s.Node.Protocols.WebSTOMP.TLS },
		"web_mqtt.ssl":                 func(s *Settings) tlsfiles.Files { return s.Node.Protocols.WebMQTT.TLS },
		"web_amqp.tls":                 func(s *Settings) tlsfiles.Files { return s.Node.Protocols.WebAMQP.TLS },
	} {
		for _, c := range cases {
			if c.on&listeners != 0 {
				if prefix == "management.listener.ssl_opts" && (strings.Contains(c.lines, "check_key_usage") || strings.Contains(c.lines, "partial_chain")) {
					continue // the older prefix has only RabbitMQ's keys
				}
				t.Run(prefix+"/"+c.name, func(t *testing.T) {
					server, err := files(load(t, prefix, "certfile = "+pem.Cert+"; keyfile = "+pem.Key+"; cacertfile = "+pem.CA+c.lines)).Config()
					if err != nil {
						t.Fatal(err)
					}
					if err := handshake(server, c.peer); (err == nil) != c.accepted {
						t.Errorf("want accepted = %t, got error %v", c.accepted, err)
					}
				})
			}
		}
	}
	for prefix, files := range map[string]func(*Settings) tlsfiles.Client{
		"amqp_client.ssl_options":   func(s *Settings) tlsfiles.Client { return s.Node.LinkTLS.AMQP091 },
		"amqp10_client.ssl_options": func(s *Settings) tlsfiles.Client { return s.Node.LinkTLS.AMQP10 },
		"auth_http.ssl_options":     func(s *Settings) tlsfiles.Client { return s.Node.Auth.HTTPService.TLS },
		"auth_ldap.ssl_options":     func(s *Settings) tlsfiles.Client { return s.Node.Auth.LDAPTLS },
		"auth_oauth2.https":         func(s *Settings) tlsfiles.Client { return s.Node.Auth.ProviderTLS[""] },
		"definitions.tls":           func(s *Settings) tlsfiles.Client { return s.definitionsTLS },
		"log.syslog.ssl_options":    func(s *Settings) tlsfiles.Client { return s.syslogTLS },
		"xmpp.ssl_options":          func(s *Settings) tlsfiles.Client { return s.Node.XMPP.TLS },
	} {
		for _, c := range cases {
			if prefix == "xmpp.ssl_options" && c.peer == wildcard {
				continue // RabbitMQ has no XMPP gateway, and Warren's always accepts wildcards
			}
			if c.on&outgoing != 0 {
				t.Run(prefix+"/"+c.name, func(t *testing.T) {
					lines := strings.TrimPrefix(c.lines, verify) // outgoing connections verify by default
					client, err := files(load(t, prefix, "cacertfile = "+pem.CA+lines)).Config()
					if err != nil {
						t.Fatal(err)
					}
					if err := handshake(c.peer, client); (err == nil) != c.accepted {
						t.Errorf("want accepted = %t, got error %v", c.accepted, err)
					}
				})
			}
		}
	}
}

func TestAuthenticationIsAsStrictAsInRabbitMQ(t *testing.T) {
	const provider = "auth_oauth2.oauth_providers.p."
	for _, c := range []struct {
		lines string
		get   func(*Settings) any
		want  string
	}{
		{"", func(s *Settings) any { return s.Node.LoopbackUsers }, "[guest]"},
		{"", func(s *Settings) any { return []any{s.Node.Auth.Cache.Time, s.Node.Auth.Cache.Refusals} }, "[15s false]"},
		{"auth_cache.cache_ttl = 0", func(s *Settings) any { return s.Node.Auth.Cache.Time }, "1ns"},
		{"", func(s *Settings) any { return []any{s.server.AnyAudience, s.server.Endless} }, "[false false]"},
		{"", func(s *Settings) any {
			return []any{s.Node.Protocols.MQTTSettings.CertLogin, s.Node.Protocols.STOMPSettings.SSLCertLogin, s.Node.Auth.Proxy.On}
		}, "[false false false]"},
		{"", func(s *Settings) any { return s.Node.Auth.HTTPService.TLS.Wildcards }, "true"},
		{"auth_http.ssl_options.verify = verify_peer", func(s *Settings) any { return s.Node.Auth.HTTPService.TLS.Wildcards }, "false"},
		{provider + "https.hostname_verification = wildcard", func(s *Settings) any { return s.Node.Auth.ProviderTLS["p"].Wildcards }, "true"},
		{provider + "https.depth = 1", func(s *Settings) any { return *s.Node.Auth.ProviderTLS["p"].Depth }, "1"},
		{provider + "issuer = https://a\nauth_oauth2.https.ciphers.1 = ECDHE-RSA-AES128-SHA",
			func(s *Settings) any { return s.Node.Auth.ProviderTLS["p"].Ciphers }, "ECDHE-RSA-AES128-SHA"},
		{"ssl_options.verify = verify_peer", func(s *Settings) any { return s.Node.ClientCertsImplied }, "true"},
		{"ssl_options.verify = verify_peer\nssl_options.fail_if_no_peer_cert = true", func(s *Settings) any { return s.Node.ClientCertsImplied }, "false"},
	} {
		s, err := with(c.lines).load()
		if err != nil || len(s.Warnings) > 0 {
			t.Errorf("%q: %v, %q", c.lines, err, s.Warnings)
		} else if got := fmt.Sprint(c.get(s)); got != c.want {
			t.Errorf("%q: got %s, want %s", c.lines, got, c.want)
		}
	}
}

func TestCAFileWithoutARootCausesAWarning(t *testing.T) {
	ca := tlstest.NewCA(t)
	sub := ca.Sub(t, "intermediate")
	leaf := new(tlstest.CA).Sign(t, "self-signed", func(c *x509.Certificate) { c.IsCA = false }).Leaf
	for _, prefix := range []string{"ssl_options", "web_mqtt.ssl", "auth_ldap.ssl_options", "auth_oauth2.oauth_providers.p.https"} {
		for lines, want := range map[string]int{
			caFile(t, sub.Cert): 1, caFile(t, leaf): 1, caFile(t, sub.Cert, ca.Cert): 0,
			caFile(t, sub.Cert) + "; allow_partial_chain = true": 0, caFile(t, sub.Cert) + "; verify = verify_none": 0,
		} {
			s, err := with(strings.ReplaceAll("; verify = verify_peer"+lines, "; ", "\n"+prefix+".")).load()
			if err != nil {
				t.Fatal(err)
			}
			s.Warnings = nil
			if err := s.checkSecurity(); err != nil || len(s.Warnings) != want || (want == 1 && !strings.Contains(s.Warnings[0], prefix+".allow_partial_chain")) {
				t.Errorf("%s%s: %q, %v", prefix, lines, s.Warnings, err)
			}
		}
	}
}

func TestNodeDoesNotStartWithLessSecurityThanRabbitMQ(t *testing.T) {
	const (
		oauth2     = "auth_backends.1 = oauth2\nauth_oauth2.resource_server_id = a\n"
		trustStore = "enabled_plugins = rabbitmq_trust_store\nssl_options.certfile = c\nssl_options.keyfile = k\n"
		plainHTTP  = "auth_oauth2.allow_plain_http"
	)
	for lines, want := range map[string]string{
		oauth2 + "auth_oauth2.issuer = http://idp.test":                           plainHTTP,
		oauth2 + "auth_oauth2.jwks_url = HTTP://idp.test/keys":                    plainHTTP,
		oauth2 + "auth_oauth2.oauth_providers.p.jwks_uri = http://idp.test":       plainHTTP,
		oauth2 + "auth_oauth2.issuer = http://idp.test\n" + plainHTTP + " = true": "",
		oauth2 + "auth_oauth2.issuer = http://localhost:8080":                     plainHTTP,
		oauth2 + "auth_oauth2.jwks_uri = http://127.0.0.1/keys":                   plainHTTP,
		oauth2 + "auth_oauth2.issuer = https://idp.test":                          "",
		"auth_oauth2.issuer = http://idp.test":                                    "", // the backend is not in use
		trustStore + "listeners.ssl.1 = 5671":                                     "rabbitmq_trust_store",
		trustStore + "mqtt.listeners.ssl.1 = 8883":                                "rabbitmq_trust_store",
		trustStore + "listeners.ssl.1 = 5671\nssl_options.verify = verify_peer":   "",
		trustStore: "",
		"amqp_client.ssl_options.crl_check = true":   "would weaken security",
		"amqp10_client.ssl_options.crl_check = peer": "would weaken security",
		"log.syslog.ssl_options.crl_check = true":    "would weaken security",
		"auth_ldap.ssl_options.cacerts.1 = x":        "would weaken security",
	} {
		s, err := with(lines).load()
		if err == nil {
			err = s.checkSecurity()
		}
		if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("%q: got %v, want %q", lines, err, want)
		}
	}
}
